package volume

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// TestCopiesConsume: a drain does not take a detached volume for idle while a copy reads from it.
func TestCopiesConsume(t *testing.T) {
	for _, copied := range []bool{false, true} {
		clone := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "clone"}}
		clone.Spec.Source, clone.Spec.Attachment = &v1alpha1.VolumeSource{}, &v1alpha1.VolumeAttachment{}
		clone.Status.Source = &v1alpha1.VolumeSourceStatus{Volume: "first", Copied: copied}
		s := &Snapshot{Nodes: []corev1.Node{{Spec: corev1.NodeSpec{Unschedulable: true}}},
			Volume: &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "first"}, Status: v1alpha1.VolumeStatus{Replicas: []v1alpha1.VolumeReplica{{}}}}}
		g := gatherer{cache: fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(clone).Build()}
		if err := g.consumers(t.Context(), s); err != nil || s.Consumed == copied {
			t.Errorf("copied %v: consumed %v, %v", copied, s.Consumed, err)
		}
	}
}
