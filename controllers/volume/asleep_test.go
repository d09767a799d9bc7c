package volume

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// A stopped Deployment stays until its pod is gone, and no other pod starts meanwhile.
func TestDrainDoesNotHoldPodThatSleepStops(t *testing.T) {
	b := idleBench(t, func(b *bench) { b.s.Volume.Spec.Replicas = 1 })
	b.settle()
	b.collect(func(string) bool { return true }) // the target
	b.settle()
	node := b.s.Volume.Status.Replicas[0].Node
	b.cordon(node, 0)
	b.settle()
	b.wantPhase(v1alpha1.PhaseWaking, "*")
	if held := b.s.Pods[0].Finalizers; len(held) > 0 || !b.guarded(node) {
		t.Errorf("the stopped pod has the finalizers %v; the node is guarded: %v", held, b.guarded(node))
	}
}

// No replica starts on a node with such a taint, but one that runs stays.
func TestSleepAndTaints(t *testing.T) {
	taint := func(b *bench, node string) {
		b.node(node).Spec.Taints = []corev1.Taint{{Key: "dedicated", Effect: corev1.TaintEffectNoSchedule}}
	}
	b := idleBench(t, nil)
	taint(b, "node1")
	b.pass()
	b.wantPhase(v1alpha1.PhaseAwake, "NotHealthy")

	b = sleepingBench(t, nil)
	taint(b, "node1")
	b.settle()
	b.condition(v1alpha1.ConditionHealthy, "ReplicaOffline")
	b.cordon("node2", 0)
	b.settle()
	b.wantGuards("node0", "node1", "node2")

	b = sleepingBench(t, func(b *bench) {
		b.settings.VolumeTolerations = &[]v1alpha1.Toleration{{Key: "dedicated", Operator: "Exists"}}
		taint(b, "node1")
	})
	b.cordon("node2", 0)
	b.settle()
	b.condition(v1alpha1.ConditionHealthy, "AllInSync")
	b.wantGuards("node0", "node1")
}

func TestSleepingReplicaOnDiskThatIsGivenUp(t *testing.T) {
	b := sleepingBench(t, func(b *bench) { b.withDisks() })
	pool := &b.s.Pools[0]
	pool.Annotations = map[string]string{v1alpha1.AnnotationReplaceDisk: "node0a,node0b"}
	pool.Status.Nodes[0].Disks = &[]v1alpha1.PoolDisk{} // and there is no place for another replica
	b.settle()
	b.condition(v1alpha1.ConditionHealthy, "ReplicaOffline")
}

func TestSleepingVolumeThatCannotWakeIsDown(t *testing.T) {
	b := sleepingBench(t, nil)
	for _, c := range []struct {
		node   int
		ready  corev1.ConditionStatus
		reason string
	}{{0, corev1.ConditionUnknown, reasonAsleep}, {1, corev1.ConditionUnknown, "CannotWake"}, {0, corev1.ConditionTrue, reasonAsleep}} {
		b.s.Nodes[c.node] = testNode(b.s.Nodes[c.node].Name, c.ready)
		b.settle()
		b.wantPhase(v1alpha1.PhaseAsleep, "")
		b.condition(v1alpha1.ConditionServing, c.reason)
	}
}

// The replicas that a backup names may have been replaced since.
func TestRestoredSleeperAllowsNoDrain(t *testing.T) {
	b := sleepingBench(t, nil)
	after(time.Hour)(b)
	b.s.Volume.CreationTimestamp.Time = b.s.Now
	b.takeTurns(repairsPerNode)
	b.cordon("node2", 0)
	b.settle()
	b.wantPhase(v1alpha1.PhaseAsleep, "Restored")
	b.wantGuards("node0", "node1", "node2")
}

// takeTurns has n other volumes awake for a task on node1.
func (b *bench) takeTurns(n int) {
	other := &v1alpha1.Volume{Status: v1alpha1.VolumeStatus{
		Replicas: []v1alpha1.VolumeReplica{{Node: "node1"}}, Sleep: &v1alpha1.VolumeSleep{Task: v1alpha1.TaskRepair}}}
	other.Status.Sleep.Since.Time, b.s.neighbors.tasks = b.s.Now, nil
	for range n {
		b.s.neighbors.tasks = append(b.s.neighbors.tasks, other)
	}
}

func TestAwakeUntilTheFarFuture(t *testing.T) {
	b := idleBench(t, nil)
	b.annotate(v1alpha1.AnnotationAwakeUntil, "9999-12-31T23:59:59Z")
	b.pass()
	b.wantPhase(v1alpha1.PhaseAwake, "KeptAwake")
}

// A volume that stayed awake for sleepAfter would keep its turn from repairs and drains.
func TestChangeOfSleepingVolumeIsNoUse(t *testing.T) {
	b := sleepingBench(t, nil)
	v := b.s.Volume
	v.Status.Level, v.Spec.Consistency = "quorum", "all"
	v.Generation++
	b.settle()
	b.wantPhase(v1alpha1.PhaseWaking, "LevelChanges")
	v.Status.Level = "all"
	b.serve()
	after(minAwake)(b)
	b.pass()
	b.wantPhase(v1alpha1.PhaseFallingAsleep, "")
}

// The deletion of a namespace would otherwise wake all its volumes at once.
func TestSnapshotIsDroppedInTurn(t *testing.T) {
	b := sleepingBench(t, nil)
	takenSnapshot(func(x *v1alpha1.Snapshot) { x.Status.Releasing = true })(b)
	b.takeTurns(checksPerNode)
	b.settle()
	b.wantPhase(v1alpha1.PhaseAsleep, "Snapshot")
	b.s.Volume.Spec.Replicas = 2 // a repair does not wait behind it
	b.pass()
	b.wantPhase(v1alpha1.PhaseWaking, "ReplicaLeaves")
}

// Without the drained replica the check cannot end, and the volume cannot sleep again.
func TestCheckWaitsForDrainedNode(t *testing.T) {
	b := sleepingBench(t, nil)
	b.cordon("node2", 0)
	after(compareEvery + time.Hour)(b)
	b.settle()
	b.wantPhase(v1alpha1.PhaseAsleep, "")
	after(maxCheckDelay)(b)
	b.pass()
	b.wantPhase(v1alpha1.PhaseWaking, "Comparison")
}
