package volume

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func (b *bench) findPod(name string) *corev1.Pod {
	if i := slices.IndexFunc(b.s.Pods, func(p corev1.Pod) bool { return p.Name == name }); i >= 0 {
		return &b.s.Pods[i]
	}
	return nil
}

// TestTolerationsOfTemplateAreNoReadmission: the pool no longer tolerates a cordon, but the Deployment
// is not updated yet. Each next pod would start on the node and be deleted too.
func TestTolerationsOfTemplateAreNoReadmission(t *testing.T) {
	b := newServing(t, 3)
	b.findPod("rep-r1").Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	b.cordon("node1", time.Hour)
	b.settle()
	if b.findPod("rep-r1") == nil {
		t.Fatal("a pod that was never readmitted is deleted")
	}
	b.wantGuards("node0", "node2")
}

func (b *bench) cordonForLong(node string) { b.cordon(node, time.Hour) }

// newReadmitted begins to empty nodes, and has the pods nextN readmitted to them, but not yet scheduled.
func newReadmitted(t *testing.T, begin func(b *bench, node string), nodes ...string) *bench {
	b := newServing(t, 3)
	for _, i := range nodes {
		begin(b, "node"+i)
		b.dropPod("rep-r" + i)
		b.pod("next"+i, "", v1alpha1.RoleReplica, "r"+i)
	}
	b.s.Volume.Status.State = v1alpha1.VolumeSuspended
	b.settle()
	return b
}

// TestGuardOfPendingReadmittedReplica: the volume serves before the second pod is scheduled. That
// pod could start and vote at any time after the guard is gone.
func TestGuardOfPendingReadmittedReplica(t *testing.T) {
	b := newReadmitted(t, (*bench).cordonForLong, "1", "2")
	pending := b.findPod("next2").DeepCopy()
	b.findPod("next1").Spec.NodeName = "node1"
	b.s.Volume.Status.State, b.s.Volume.Status.Replicas[2].State = v1alpha1.VolumeDegraded, v1alpha1.ReplicaOffline
	b.settle()
	if b.findPod("next2") != nil {
		t.Fatal("r2 can still start on its node")
	}
	b.wantGuards("node0", "node1")
	b.s.Pods = append(b.s.Pods, *pending)
	b.wantGuards("node0", "node1", "node2")
	if got := (guardReconciler{}).listAffectedNodes(t.Context(), pending); !slices.Equal(got, []string{"node2"}) {
		t.Errorf("the deletion of the pod wakes the guards of %v, want node2", got)
	}
}

// TestGuardOfTerminatingReadmittedReplica: a deleted pod votes until its kubelet has stopped it, and
// the drain does not wait for a pod that it has not listed.
func TestGuardOfTerminatingReadmittedReplica(t *testing.T) {
	b := newReadmitted(t, (*bench).cordonForLong, "1", "2")
	b.findPod("next1").Spec.NodeName, b.findPod("next2").Spec.NodeName = "node1", "node2"
	terminating := b.findPod("next1").DeepCopy()
	terminating.DeletionTimestamp = new(metav1.NewTime(b.s.Now))
	b.s.Volume.Status.State = v1alpha1.VolumeHealthy
	b.settle()
	b.wantGuards("node0", "node2")
	b.s.Pods = append(b.s.Pods, *terminating)
	b.pod("third1", "", v1alpha1.RoleReplica, "r1")
	b.settle()
	b.wantGuards("node0", "node1", "node2")
	b.node("node1").Status.Conditions[0].Status = corev1.ConditionUnknown // no kubelet will end the pod
	b.wantGuards("node0", "node2")
}
