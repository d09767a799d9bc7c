package volume

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func (a affected) String() string { return strings.Join(slices.Concat(a.concerns, a.names), " ") }

func TestAffectedByNode(t *testing.T) {
	const all = "node/a room"
	for name, c := range map[string]struct {
		edit func(*corev1.Node)
		want string
	}{
		"heartbeat":  {func(n *corev1.Node) { n.Status.Conditions[0].LastHeartbeatTime = metav1.Now() }, ""},
		"attachment": {func(n *corev1.Node) { n.Status.VolumesInUse = []corev1.UniqueVolumeName{"v"} }, ""},
		"lost":       {func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown }, all},
		"back again": {func(n *corev1.Node) { n.Status.Conditions[0].LastTransitionTime = metav1.Now() }, all},
		"cordon":     {func(n *corev1.Node) { n.Spec.Unschedulable = true }, all},
		"zone":       {func(n *corev1.Node) { n.Labels = map[string]string{corev1.LabelTopologyZone: "z"} }, all},
		"maxPods":    {func(n *corev1.Node) { n.Status.Allocatable = corev1.ResourceList{"pods": resource.MustParse("250")} }, all},
		"deletion":   {func(n *corev1.Node) { n.DeletionTimestamp = new(metav1.Now()) }, all},
	} {
		before := testNode("a", corev1.ConditionTrue)
		after := before.DeepCopy()
		if c.edit(after); findAffectedByNode(&before, after).String() != c.want {
			t.Errorf("%s: %q, want %q", name, findAffectedByNode(&before, after), c.want)
		}
	}
}

func TestAffectedByPool(t *testing.T) {
	q := resource.MustParse
	type pool = v1alpha1.StoragePool
	type report = v1alpha1.PoolNode
	before := &pool{ObjectMeta: metav1.ObjectMeta{Name: "p"}}
	for _, name := range []string{"a", "b"} {
		before.Status.Nodes = append(before.Status.Nodes, report{Name: name, Ready: true, Capacity: q("100Gi"), Free: q("50Gi"), Available: q("40Gi"),
			Search: &v1alpha1.ExtentSearch{}, Disks: &[]v1alpha1.PoolDisk{{ID: "d", State: v1alpha1.DiskReady, Capacity: q("100Gi"), Free: q("50Gi")}}})
	}
	for name, c := range map[string]struct {
		edit func(*pool, *report)
		want string
	}{
		"totals":           {func(p *pool, _ *report) { p.Status.Replicas++ }, ""},
		"data is written":  {func(_ *pool, e *report) { e.Free, (*e.Disks)[0].Free = q("20Gi"), q("20Gi") }, ""},
		"a new extent":     {func(_ *pool, e *report) { e.Extents, e.Promised, e.Available = 1, q("2Gi"), q("38Gi") }, "search"},
		"more space":       {func(_ *pool, e *report) { e.Available = q("41Gi") }, "room"},
		"more on one disk": {func(_ *pool, e *report) { (*e.Disks)[0].Available = q("1Gi") }, "room"},
		"searched":         {func(_ *pool, e *report) { e.Search.Volumes = []string{"key"} }, "search"},
		"found":            {func(_ *pool, e *report) { e.Search.Unlisted = []v1alpha1.UnlistedExtent{{Volume: "v"}} }, "node/b room v"},
		"full":             {func(_ *pool, e *report) { e.Free = q("0") }, "node/b room"},
		"a full disk":      {func(_ *pool, e *report) { (*e.Disks)[0].Free = q("0") }, "node/b room"},
		"a lost disk":      {func(_ *pool, e *report) { (*e.Disks)[0].State = v1alpha1.DiskFailed }, "node/b room"},
		"no report":        {func(p *pool, _ *report) { p.Status.Nodes = p.Status.Nodes[:1] }, "node/b room"},
		"evacuation":       {func(p *pool, _ *report) { p.Spec.Evacuate = &[]string{"a"} }, "pool/p room"},
		"a disk given up":  {func(p *pool, _ *report) { p.Annotations = map[string]string{v1alpha1.AnnotationReplaceDisk: "d"} }, "pool/p room"},
	} {
		after := before.DeepCopy()
		if c.edit(after, &after.Status.Nodes[1]); findAffectedByPool(before, after).String() != c.want {
			t.Errorf("%s: %q, want %q", name, findAffectedByPool(before, after), c.want)
		}
	}
}

func TestConcerns(t *testing.T) {
	b := newBench(t)
	want := func(concern string, has bool) {
		t.Helper()
		if all := listConcerns(b.s.Volume); slices.Contains(all, concern) != has {
			t.Errorf("%v, want %s: %v", all, concern, has)
		}
	}
	want(concernRoom, true)
	want(concernUnplaced, true)
	b.serve()
	want(concernRoom, false)
	want(concernUnplaced, false)
	want(concernNode("node2"), true)
	b.s.Nodes = b.s.Nodes[:2] // its replica stays in the status until there is a place for another one
	b.settle()
	want(concernRoom, true)
}
