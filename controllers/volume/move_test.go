package volume

import (
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// withDisks gives each node two disks, named like node0a. Those with a have more room.
func (b *bench) withDisks() *v1alpha1.StoragePool {
	pool := &b.s.Pools[0]
	pool.Spec.Devices = &v1alpha1.PoolDevices{}
	for i, n := range pool.Status.Nodes {
		pool.Status.Nodes[i].Disks = &[]v1alpha1.PoolDisk{
			{ID: n.Name + "a", State: v1alpha1.DiskReady, Available: resource.MustParse("3Gi")},
			{ID: n.Name + "b", State: v1alpha1.DiskReady, Available: resource.MustParse("2Gi")},
		}
	}
	return pool
}

func (b *bench) wantDisks(want string) {
	b.Helper()
	var all []string
	for _, r := range b.s.Volume.Status.Replicas {
		all = append(all, r.Disk)
	}
	if slices.Sort(all); strings.Join(all, " ") != want {
		b.Fatalf("the replicas are on %q, want %q", all, want)
	}
}

func TestPlaceOnDisks(t *testing.T) {
	b := newBench(t)
	b.withDisks().Status.Nodes[1].AllDisks()[0].Reason = "WornOut"
	b.s.Volume.Spec.Size = resource.MustParse("3Gi") // fits into the sum of two disks
	b.settle()
	b.condition(v1alpha1.ConditionPlaced, ReasonInsufficientCapacity)
	b.s.Volume.Spec.Size = resource.MustParse("1Gi")
	b.settle()
	b.wantDisks("node0a node1b node2a")
}

func TestDiskLost(t *testing.T) {
	for wait, after := range map[time.Duration]*metav1.Duration{10 * time.Minute: nil, time.Hour: {Duration: time.Hour}} {
		b := newBench(t)
		d := &b.withDisks().Status.Nodes[0].AllDisks()[0]
		b.s.Volume.Spec.ReplaceAfter = after
		b.serve()
		d.State, d.Since = v1alpha1.DiskMissing, &metav1.Time{Time: b.s.Now.Add(time.Second - wait)}
		if plan, _ := b.pass(); plan.Again != time.Second {
			t.Errorf("looks again after %v", plan.Again)
		}
		b.wantIDs("r0 r1 r2", "")
		b.s.Now = b.s.Now.Add(time.Second)
		b.settle()
		b.wantIDs("r1 r2 r3", "r0")
		b.wantDisks("node0a node0b node1a node2a")
	}
}

// TestMove: one replica at a time, and it leaves only when the volume is complete without it.
func TestMove(t *testing.T) {
	for name, ask := range map[string]func(*bench){
		"disks": func(b *bench) { b.s.Pools[0].Spec.Evacuate = &[]string{"node0a", "NODE1A", " node2a"} },
		"pool": func(b *bench) {
			b.s.Pools = append(b.s.Pools, *b.s.Pools[0].DeepCopy())
			b.s.Pools[1].Name, b.s.Volume.Spec.Pool = "other", "other"
			b.settle()
			b.wantIDs("r0 r1 r2", "")
			b.s.Volume.Spec.MoveToPool = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.withDisks()
			b.serve()
			ask(b)
			for _, want := range [][2]string{{"r0 r1 r2 r3", ""}, {"r1 r2 r3", "r0"}, {"r1 r2 r3 r4", "r0"}, {"r2 r3 r4", "r0 r1"},
				{"r2 r3 r4 r5", "r0 r1"}, {"r3 r4 r5", "r0 r1 r2"}, {"r3 r4 r5", "r0 r1 r2"}} {
				b.settle()
				b.wantIDs(want[0], want[1])
				b.target()
			}
		})
	}
}

// TestMoveCalledOff: no two replicas stay on one node.
func TestMoveCalledOff(t *testing.T) {
	b := newBench(t)
	pool := b.withDisks()
	b.serve()
	pool.Spec.Evacuate = &[]string{"node0"}
	b.settle()
	b.condition(v1alpha1.ConditionPlaced, ReasonMoreReplicasThanNodes)
	b.wantIDs("r0 r1 r2", "")
	pool.Spec.Evacuate = &[]string{"node0a"}
	b.settle()
	b.target()
	pool.Spec.Evacuate = nil
	b.settle()
	b.wantIDs("r0 r1 r2", "r3")
}
