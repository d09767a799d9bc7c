package volume

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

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
