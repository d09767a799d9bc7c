package moves

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/placement"
)

const gib = 1 << 30

// world is a Cluster with one pool, whose nodes report what the volumes reserve.
type world struct {
	Cluster
	totals []int64 // by node
}

func newWorld() *world {
	return &world{Cluster: Cluster{Now: time.Unix(1e9, 0), Pools: []v1alpha1.StoragePool{{ObjectMeta: metav1.ObjectMeta{Name: "pool"}}}}}
}

func nodeName(i int) string { return fmt.Sprintf("n%d", i) }

func (w *world) addNode(zone string, total int64) {
	name := nodeName(len(w.Nodes))
	w.Nodes = append(w.Nodes, corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelTopologyZone: zone}}})
	w.totals = append(w.totals, total)
}

func (w *world) zoneOf(node string) string {
	return w.Nodes[slices.IndexFunc(w.Nodes, func(n corev1.Node) bool { return n.Name == node })].Labels[corev1.LabelTopologyZone]
}

func (w *world) addVolume(size int64, nodes ...int) *v1alpha1.Volume {
	v := v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("v%d", len(w.Volumes))}}
	v.Spec.Size, v.Spec.Replicas, v.Status.State = *resource.NewQuantity(size, resource.BinarySI), int32(len(nodes)), v1alpha1.VolumeHealthy
	for _, n := range nodes {
		v.Status.Voters = append(v.Status.Voters, w.addReplica(&v, nodeName(n), v1alpha1.ReplicaInSync))
	}
	w.Volumes = append(w.Volumes, v)
	return &w.Volumes[len(w.Volumes)-1]
}

func (w *world) addReplica(v *v1alpha1.Volume, node, state string) string {
	id := fmt.Sprintf("r%d", v.Status.NextReplica)
	v.Status.NextReplica++
	v.Status.Replicas = append(v.Status.Replicas, v1alpha1.VolumeReplica{ID: id, Node: node, Pool: "pool", Zone: w.zoneOf(node), State: state})
	return id
}

func (w *world) volume(name string) *v1alpha1.Volume {
	return &w.Volumes[slices.IndexFunc(w.Volumes, func(v v1alpha1.Volume) bool { return v.Name == name })]
}

func (w *world) attach(v *v1alpha1.Volume, node int, ago time.Duration) {
	v.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: nodeName(node), ID: "id"}
	v.Status.Locality = &v1alpha1.VolumeLocality{Node: nodeName(node), Attachment: "id", Since: metav1.NewTime(w.Now.Add(-ago))}
}

func (w *world) reserved() map[string]int64 {
	sums := map[string]int64{}
	for i := range w.Volumes {
		for _, r := range w.Volumes[i].Status.Replicas {
			sums[r.Node] += placement.BaseExtent(&w.Volumes[i])
		}
	}
	return sums
}

// report does what the IO containers do.
func (w *world) report() *Cluster {
	reserved := w.reserved()
	w.Pools[0].Status.Nodes = nil
	for i, n := range w.Nodes {
		w.Pools[0].Status.Nodes = append(w.Pools[0].Status.Nodes, v1alpha1.PoolNode{Name: n.Name, Ready: true,
			Promised:  *resource.NewQuantity(reserved[n.Name], resource.BinarySI),
			Available: *resource.NewQuantity(max(0, w.totals[i]-reserved[n.Name]), resource.BinarySI)})
	}
	return &w.Cluster
}

// advance does the operator's next step of a volume's move.
func (w *world) advance(v *v1alpha1.Volume) {
	st, m := &v.Status, v.Status.Move
	if m.Replacement == "" {
		m.Replacement, st.State = w.addReplica(v, m.Node, v1alpha1.ReplicaRebuilding), v1alpha1.VolumeDegraded
		return
	}
	st.Replicas[len(st.Replicas)-1].State, st.State, m.Ended = v1alpha1.ReplicaInSync, v1alpha1.VolumeHealthy, new(metav1.NewTime(w.Now))
	st.Replicas = slices.DeleteFunc(st.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.ID == m.Replica })
	st.Voters[slices.Index(st.Voters, m.Replica)] = m.Replacement
}

// grown has four volumes on three nodes, at 40% of each, and a new fourth node.
func grown() *world {
	w := newWorld()
	for range 4 {
		w.addNode("", 10*placement.Extent(gib))
	}
	for range 4 {
		w.addVolume(gib, 0, 1, 2)
	}
	return w
}

func (w *world) each(change func(v *v1alpha1.Volume)) {
	for i := range w.Volumes {
		change(&w.Volumes[i])
	}
}

func (w *world) setZones(zones ...string) {
	for i, zone := range zones {
		w.Nodes[i].Labels[corev1.LabelTopologyZone] = zone
	}
	w.each(func(v *v1alpha1.Volume) {
		for i, r := range v.Status.Replicas {
			v.Status.Replicas[i].Zone = w.zoneOf(r.Node)
		}
	})
}

func describe(all []Move) string {
	var texts []string
	for _, m := range all {
		texts = append(texts, m.Volume+":"+m.From+">"+m.To)
	}
	return strings.Join(texts, " ")
}

func TestRebalance(t *testing.T) {
	const even = "v0:n2>n3 v1:n1>n3 v2:n0>n3"
	for name, c := range map[string]struct {
		change func(*world)
		want   string
	}{
		"a new node":        {func(*world) {}, even},
		"asleep is healthy": {func(w *world) { w.each(func(v *v1alpha1.Volume) { v.Status.State = "Asleep" }) }, even},
		"within tolerance":  {func(w *world) { w.totals = []int64{1000 * gib, 1000 * gib, 1000 * gib, 1000 * gib} }, ""},
		"no room":           {func(w *world) { w.totals[3] = gib / 2 }, ""},
		"evacuated":         {func(w *world) { w.Pools[0].Spec.Evacuate = &[]string{"n3"} }, ""},
		"cordoned": {func(w *world) {
			w.Pools[0].Status.Closed = []v1alpha1.ClosedNode{{Name: "n3", Reason: v1alpha1.ClosedCordoned}}
		}, ""},
		"each zone keeps a replica": {func(w *world) { w.setZones("a", "b", "c", "a") }, "v0:n0>n3 v1:n0>n3"},
		"zones of the quorum stay": {func(w *world) {
			w.setZones("a", "a", "b", "c")
			w.each(func(v *v1alpha1.Volume) { v.Spec.Zones = "local" })
		}, ""},
		"asleep with a replica that cannot start": {func(w *world) {
			w.Pools[0].Status.Closed = []v1alpha1.ClosedNode{{Name: "n0", Reason: v1alpha1.ClosedCordoned}}
			w.each(func(v *v1alpha1.Volume) { v.Status.State = v1alpha1.VolumeAsleep })
		}, ""},
		"next to the pod": {func(w *world) { w.each(func(v *v1alpha1.Volume) { w.attach(v, 2, 0) }) }, "v0:n1>n3 v1:n0>n3"},
		"strict":          {func(w *world) { w.each(func(v *v1alpha1.Volume) { v.Spec.Locality = v1alpha1.LocalityStrict }) }, ""},
		"another pool":    {func(w *world) { w.each(func(v *v1alpha1.Volume) { v.Spec.Pool = "other" }) }, ""},
		"a move has failed there": {func(w *world) {
			w.Volumes[3].Status.Move = &v1alpha1.VolumeMove{Node: "n3", Pool: "pool", Failed: "full", Ended: new(metav1.NewTime(w.Now))}
		}, ""},
		"that was long ago": {func(w *world) {
			w.Volumes[3].Status.Move = &v1alpha1.VolumeMove{Node: "n3", Pool: "pool", Failed: "full", Ended: new(metav1.NewTime(w.Now.Add(-retryAfter)))}
		}, even},
		"a move is requested": {func(w *world) {
			w.Volumes[0].Status.Move = &v1alpha1.VolumeMove{Replica: "r2", Node: "n3", Pool: "pool"}
		}, "v1:n1>n3 v2:n0>n3"},
	} {
		w := grown()
		c.change(w)
		if got := describe(Rebalance(w.report(), "pool", 15).Moves); got != c.want {
			t.Errorf("%s: moves %q, want %q", name, got, c.want)
		}
	}
}

// A replica fits on one disk, not into the sum of several.
func TestRebalanceDisks(t *testing.T) {
	for available, want := range map[string]int{"900Mi": 0, "2Gi": 2} {
		w := grown()
		pool := &w.report().Pools[0]
		pool.Spec.Devices = &v1alpha1.PoolDevices{}
		for i, n := range pool.Status.Nodes[:3] {
			pool.Status.Nodes[i].Disks = &[]v1alpha1.PoolDisk{{ID: "d", State: v1alpha1.DiskReady, Promised: n.Promised}}
		}
		w.each(func(v *v1alpha1.Volume) {
			for i := range v.Status.Replicas {
				v.Status.Replicas[i].Disk = "d"
			}
		})
		pool.Status.Nodes[3].Disks = &[]v1alpha1.PoolDisk{
			{ID: "a", State: v1alpha1.DiskReady, Available: resource.MustParse(available)},
			{ID: "b", State: v1alpha1.DiskReady, Available: resource.MustParse(available)},
			{ID: "c", State: v1alpha1.DiskFailed, Available: resource.MustParse("1Ti")},
		}
		if got := Rebalance(&w.Cluster, "pool", 10).Moves; len(got) != want {
			t.Errorf("two disks of %s get %q, want %d moves", available, describe(got), want)
		}
	}
}

func TestDue(t *testing.T) {
	follows := func(w *world) {
		w.Pools[0].Spec.Rebalance = nil
		w.Volumes[1].Spec.Locality = v1alpha1.LocalityReplica
		w.attach(&w.Volumes[1], 3, FollowAfter)
	}
	for name, c := range map[string]struct {
		change    func(*world)
		want, why string
	}{
		"two at once":   {func(*world) {}, "v0:n2>n3 v1:n1>n3", ""},
		"not automatic": {func(w *world) { w.Pools[0].Spec.Rebalance.Automatic = false }, "", ""},
		"one is being copied": {func(w *world) {
			w.Volumes[0].Status.Move = &v1alpha1.VolumeMove{Replica: "r2", Node: "n3", Pool: "pool"}
			w.advance(&w.Volumes[0])
		}, "v1:n1>n3", ""},
		"degraded":  {func(w *world) { w.Volumes[3].Status.State = v1alpha1.VolumeDegraded }, "", ""},
		"suspended": {func(w *world) { w.Volumes[3].Status.State = v1alpha1.VolumeSuspended }, "", ""},
		"asleep on a lost node": {func(w *world) {
			w.addNode("", gib)
			w.addVolume(gib, 4).Status.State = "Asleep"
			w.Pools[0].Status.Closed = []v1alpha1.ClosedNode{{Name: "n4", Reason: v1alpha1.ClosedNotReady}}
		}, "", ""},
		"asleep on a lost disk": {func(w *world) {
			st := &w.Volumes[3].Status
			st.State, st.Replicas[0].State = v1alpha1.VolumeAsleep, v1alpha1.ReplicaOffline
		}, "", ""},
		"asleep until its turn to copy": {func(w *world) {
			st := &w.Volumes[0].Status
			st.Move = &v1alpha1.VolumeMove{Replica: "r2", Node: "n3", Pool: "pool"}
			w.advance(&w.Volumes[0])
			st.State = v1alpha1.VolumeAsleep
		}, "v1:n1>n3", ""},
		"asleep with too few replicas": {func(w *world) {
			w.Volumes[3].Status.State, w.Volumes[3].Spec.Replicas = v1alpha1.VolumeAsleep, 4
		}, "", ""},
		"follows":            {follows, "v1:n0>n3", "its turn"},
		"from the same zone": {func(w *world) { follows(w); w.setZones("a", "b", "c", "b") }, "v1:n1>n3", "its turn"},
		"too early":          {func(w *world) { follows(w); w.Now = w.Now.Add(-time.Second) }, "", "10 minutes"},
		"attached again":     {func(w *world) { follows(w); w.Volumes[1].Spec.Attachment.ID = "next" }, "", "10 minutes"},
		"no room":            {func(w *world) { follows(w); w.totals[3] = gib / 2 }, "", "no room"},
		"not healthy":        {func(w *world) { follows(w); w.Volumes[1].Status.State = v1alpha1.VolumeDegraded }, "", "not healthy"},
		"a zone needs it": {func(w *world) {
			follows(w)
			w.setZones("a", "b", "c", "d")
			w.Volumes[1].Spec.Zones = "each"
		}, "", "zone"},
	} {
		w := grown()
		w.Pools[0].Spec.Rebalance = &v1alpha1.PoolRebalance{Automatic: true}
		c.change(w)
		if got := describe(Due(w.report())); got != c.want || got != "" && !Wanted(&w.Cluster) {
			t.Errorf("%s: moves %q, want %q", name, got, c.want)
		}
		if c.why == "" {
			continue
		}
		if got := WhyNotLocal(&w.Cluster, &w.Volumes[1]); !strings.Contains(got, c.why) {
			t.Errorf("%s: the reason is %q, want %q in it", name, got, c.why)
		}
	}
}

func TestContinue(t *testing.T) {
	w := grown()
	w.attach(&w.Volumes[2], 0, 0)
	var plan []Move
	for _, v := range []string{"v0", "v0", "gone", "v2", "v1", "v3"} {
		plan = append(plan, Move{Volume: v, Replica: "r0"})
	}
	summary := func() string {
		p := Continue(w.report(), "pool", plan)
		return strings.ReplaceAll(describe(p.Start)+"|"+describe(p.Later)+"|"+describe(p.Obsolete), ":>", "")
	}
	if got, want := summary(), "v0 v1|v0 v3|gone v2"; got != want {
		t.Errorf("start|later|obsolete is %q, want %q", got, want)
	}
	w.Volumes[3].Status.State = v1alpha1.VolumeDegraded
	if got, want := summary(), "|v0 v0 v1 v3|gone v2"; got != want {
		t.Errorf("with a degraded volume, start|later|obsolete is %q, want %q", got, want)
	}
}
