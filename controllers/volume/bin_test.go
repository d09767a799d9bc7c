package volume

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// binBench has a volume without sleepAfter that has just come into the bin for an hour. skew is the
// error of the CSI controller's clock.
func binBench(t *testing.T, skew time.Duration) *bench {
	b := idleBench(t, func(b *bench) {
		b.s.Volume.Spec.SleepAfter, b.s.Volume.Spec.KeepDeleted = nil, &metav1.Duration{Duration: time.Hour}
	})
	bin.Put(b.s.Volume, nil, b.s.Now.Add(skew))
	b.settle()
	b.s.Now = b.s.Now.Add(minAwake)
	b.settleStops()
	return b
}

func namePurges(plan Plan) string {
	var names []string
	for _, x := range plan.purges {
		names = append(names, x.volume.Name)
	}
	return strings.Join(names, " ")
}

func TestBinSleepsAndComesBack(t *testing.T) {
	b := binBench(t, 0)
	b.wantPhase(v1alpha1.PhaseAsleep, "")
	b.condition(v1alpha1.ConditionDeleting, v1alpha1.ReasonInRecycleBin)
	if plan, busy := b.pass(); busy || len(b.s.Deployments) > 0 || plan.Again != time.Hour-minAwake {
		t.Errorf("busy %v, Deployments %v, next pass in %v", busy, b.deploymentNames(), plan.Again)
	}
	bin.TakeOut(b.s.Volume, "shop/data")
	b.s.Now = b.s.Now.Add(2 * time.Hour)
	b.s.expiry.serverTime = b.s.Now
	if plan, _ := b.pass(); len(plan.purges) > 0 || bin.Condition(&b.s.Volume.Status) != nil {
		t.Errorf("after an undelete: purges %q, conditions %v", namePurges(plan), b.s.Volume.Status.Conditions)
	}
	b.wantPhase(v1alpha1.PhaseWaking, "SleepOff")
}

// TestBinKeepsWhatLooksAbandoned: the operator has missed the short time in which the claim was bound.
func TestBinKeepsWhatLooksAbandoned(t *testing.T) {
	b := binBench(t, 0)
	b.s.Volume.Status.Provisioning, b.s.ClaimGone = string(b.s.Volume.UID), true
	if plan, _ := b.pass(); len(plan.Delete) > 0 || b.s.Volume.Status.Provisioning != "" {
		t.Errorf("it deletes %v; status.provisioning is %q", plan.Delete, b.s.Volume.Status.Provisioning)
	}
}

func TestBinExpiry(t *testing.T) {
	for name, c := range map[string]struct {
		skew, after time.Duration
		change      func(*bench)
		kept        string // in the message; empty: purged
	}{
		"in time":                    {after: time.Hour},
		"too early":                  {after: 59 * time.Minute, kept: "needs its space"},
		"the CSI clock is behind":    {skew: -48 * time.Hour, after: 59 * time.Minute, kept: "needs its space"},
		"... and the time is over":   {skew: -48 * time.Hour, after: time.Hour},
		"the operator's clock jumps": {after: time.Hour, change: func(b *bench) { b.s.expiry.serverTime = b.s.Now.Add(-time.Hour) }, kept: "clock of the API server"},
		"extended":                   {after: time.Hour, change: func(b *bench) { b.s.Volume.Spec.KeepDeleted.Duration *= 2 }, kept: "needs its space"},
		"a downgrade":                {after: time.Hour, change: func(b *bench) { b.s.Volume.Spec.KeepDeleted = nil }, kept: "by hand"},
		"restored from a backup":     {after: time.Hour, change: func(b *bench) { b.s.Volume.UID = "other" }, kept: "by hand"},
		"marked by hand":             {after: time.Hour, change: func(b *bench) { b.annotate(v1alpha1.AnnotationDeleted, "yes") }, kept: "by hand"},
		"a PersistentVolume by hand": {after: time.Hour, kept: "PersistentVolume rescue", change: func(b *bench) {
			b.s.expiry.pv = &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "rescue"}, Status: corev1.PersistentVolumeStatus{Phase: corev1.VolumeBound}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := binBench(t, c.skew)
			b.s.Now = b.s.Now.Add(c.after)
			b.s.expiry.serverTime = b.s.Now
			if c.change != nil {
				c.change(b)
			}
			plan, _ := b.pass()
			if message := bin.Condition(&b.s.Volume.Status).Message; (len(plan.purges) > 0) != (c.kept == "") || !strings.Contains(message, c.kept) {
				t.Errorf("purges %q, and says %q; want it kept %q", namePurges(plan), message, c.kept)
			}
		})
	}
}

// fullBench has a new volume of 1Gi, and pools that have 1Mi left.
func fullBench(t *testing.T) *bench {
	b := newBench(t)
	b.s.Now, b.s.Volume.Finalizers = time.Unix(1e9, 0), []string{v1alpha1.FinalizerData}
	for i := range b.s.Pools[0].Status.Nodes {
		b.s.Pools[0].Status.Nodes[i].Available = resource.MustParse("1Mi")
	}
	return b
}

// addToBin adds a sleeping volume that is newer than all before it.
func (b *bench) addToBin(name, size string, nodes ...int) *v1alpha1.Volume {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}}
	v.Spec.Size, v.Spec.KeepDeleted = resource.MustParse(size), &metav1.Duration{Duration: time.Hour}
	for i, n := range nodes {
		v.Status.Replicas = append(v.Status.Replicas, v1alpha1.VolumeReplica{ID: fmt.Sprint("r", i), Node: fmt.Sprint("node", n), Pool: "pool"})
	}
	v.Status.Sleep = &v1alpha1.VolumeSleep{Phase: v1alpha1.PhaseAsleep}
	v.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDeleting, Reason: v1alpha1.ReasonInRecycleBin}}
	bin.Put(v, nil, b.s.Now.Add(time.Duration(len(b.s.reclaimable.volumes)-100)*time.Second))
	b.s.reclaimable.volumes = append([]*v1alpha1.Volume{v}, b.s.reclaimable.volumes...)
	return v
}

func TestReclaim(t *testing.T) {
	for name, c := range map[string]struct {
		set   func(*bench)
		purge string
		waits bool
	}{
		"the oldest": {purge: "z", set: func(b *bench) { b.addToBin("z", "1Gi", 0, 1, 2); b.addToBin("a", "1Gi", 0, 1, 2) }},
		"several": {purge: "a b", set: func(b *bench) {
			b.addToBin("a", "1Gi", 0, 1)
			b.addToBin("b", "1Gi", 2)
			b.addToBin("c", "1Gi", 0, 1, 2)
		}},
		"not an older one that does not help": {purge: "b", set: func(b *bench) { b.addToBin("a", "1Gi", 0); b.addToBin("b", "1Gi", 0, 1, 2) }},
		"too small":                           {set: func(b *bench) { b.addToBin("a", "1Mi", 0, 1, 2) }},
		"on too few nodes":                    {set: func(b *bench) { b.addToBin("a", "9Gi", 0, 1) }},
		"in another pool":                     {set: func(b *bench) { b.addToBin("a", "1Gi", 0, 1, 2).Status.Replicas[0].Pool = "other" }},
		"without a declared time":             {set: func(b *bench) { b.addToBin("a", "1Gi", 0, 1, 2).Spec.KeepDeleted = nil }},
		"a pool has reserved too much": {set: func(b *bench) {
			b.addToBin("a", "1Gi", 0, 1, 2)
			b.s.Pools[0].Status.Nodes[0].Available = resource.Quantity{}
		}},
		"for a temporary claim": {set: func(b *bench) { b.addToBin("a", "1Gi", 0, 1, 2); b.s.reclaimable.forbidden = true }},
		"no Service addresses":  {set: func(b *bench) { b.addToBin("a", "1Gi", 0, 1, 2); b.s.Room.Addresses = new(int64) }},
		"a purge is running": {waits: true, set: func(b *bench) {
			b.addToBin("a", "1Gi", 0, 1, 2)
			b.addToBin("b", "1Gi", 0, 1, 2).DeletionTimestamp = new(metav1.NewTime(b.s.Now))
		}},
		"the pools have not reported it": {waits: true, set: func(b *bench) {
			b.addToBin("a", "1Gi", 0, 1, 2)
			b.s.reclaimable.released = map[Location]time.Time{}
			for i, n := range b.s.Pools[0].Status.Nodes {
				b.s.Pools[0].Status.Nodes[i].Promised = resource.MustParse("2Gi")
				b.s.reclaimable.released[Location{Node: n.Name, Pool: "pool"}] = b.s.Now
			}
		}},
		"its deletion would not end": {set: func(b *bench) {
			b.s.Nodes = append(b.s.Nodes, testNode("node3", corev1.ConditionUnknown))
			b.addToBin("a", "1Gi", 0, 1, 2, 3).Status.Sleep = nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := fullBench(t)
			c.set(b)
			plan, _ := b.pass()
			if got := namePurges(plan); got != c.purge {
				t.Errorf("purges %q, want %q", got, c.purge)
			}
			words := "add space"
			if c.waits || c.purge != "" {
				words = "waits for the space of deleted volumes"
			}
			b.wantPlaced(0, ReasonInsufficientCapacity, words)
		})
	}
}

// TestReclaimStaysInItsNamespace: a quota does not count deleted claims, so creating and deleting
// small ones would empty the whole bin.
func TestReclaimStaysInItsNamespace(t *testing.T) {
	b := fullBench(t)
	b.s.Volume.Spec.Claim = "shop/data"
	b.addToBin("older", "1Gi", 0, 1, 2).Spec.Claim = "shop-2/data"
	if plan, _ := b.pass(); len(plan.purges) > 0 {
		t.Errorf("it purges %q of another namespace", namePurges(plan))
	}
	b.wantPlaced(0, ReasonInsufficientCapacity, "kubectl cask purge")
	b.addToBin("own", "1Gi", 0, 1, 2).Spec.Claim = "shop/log"
	if plan, _ := b.pass(); namePurges(plan) != "own" {
		t.Errorf("it purges %q, want its own", namePurges(plan))
	}
}

func TestReclaimForAMissingReplica(t *testing.T) {
	addReplica := func(b *bench) { b.s.Volume.Spec.Replicas++ }
	loseNode := func(b *bench) { b.s.Nodes = b.s.Nodes[1:] }
	for name, c := range map[string]struct {
		change       func(*bench)
		claim, purge string // of the volume in the bin
	}{
		"one more":                       {addReplica, "shop/log", "a"},
		"one more, from others":          {addReplica, "other/log", ""},
		"a lost one, from others":        {loseNode, "other/log", "a"},
		"a lost one of a deleted volume": {func(b *bench) { loseNode(b); bin.Put(b.s.Volume, nil, b.s.Now) }, "shop/log", ""},
	} {
		b := idleBench(t, func(b *bench) { b.s.Volume.Spec.Claim = "shop/data" })
		b.grow("node3")
		b.s.Pools[0].Status.Nodes[3].Available = resource.MustParse("1Mi")
		b.addToBin("a", "1Gi", 3).Spec.Claim = c.claim
		c.change(b)
		if plan, _ := b.pass(); namePurges(plan) != c.purge {
			t.Errorf("%s: it purges %q, want %q", name, namePurges(plan), c.purge)
		}
	}
}

// TestReclaimPurgesOnlyWhatMakesRoom compares with the placement itself, on pools that have got the space.
func TestReclaimPurgesOnlyWhatMakesRoom(t *testing.T) {
	rng := rand.New(rand.NewPCG(seedtest.Choose(t), 0))
	for range 300 {
		b := fullBench(t)
		b.s.Volume.Spec.Replicas, b.s.Volume.Spec.Size = 1+rng.Int32N(3), resource.MustParse(fmt.Sprint(1+rng.IntN(6), "Gi"))
		for i := range rng.IntN(7) {
			b.addToBin(fmt.Sprint("v", i), fmt.Sprint(1+rng.IntN(3), "Gi"), rng.Perm(3)[:1+rng.IntN(3)]...)
		}
		fitsWithout := func(gone []*v1alpha1.Volume) bool {
			after := fullBench(t)
			after.s.Volume.Spec = b.s.Volume.Spec
			for _, v := range gone {
				for _, r := range v.Status.Replicas {
					after.s.Pools[0].Status.Nodes[r.Node[4]-'0'].Available.Add(*resource.NewQuantity(placement.BaseExtent(v), resource.BinarySI))
				}
			}
			after.pass()
			return len(after.s.Volume.Status.Replicas) > 0
		}
		var purged []*v1alpha1.Volume
		plan, _ := b.pass()
		for _, x := range plan.purges {
			purged = append(purged, x.volume)
		}
		if possible := fitsWithout(b.s.reclaimable.volumes); fitsWithout(purged) != possible || !possible && len(purged) > 0 {
			t.Fatalf("it can fit: %v; purges %q", possible, namePurges(plan))
		}
		for i, v := range purged {
			if fitsWithout(slices.Delete(slices.Clone(purged), i, i+1)) {
				t.Fatalf("purges %q, but could do without %s", namePurges(plan), v.Name)
			}
		}
	}
}
