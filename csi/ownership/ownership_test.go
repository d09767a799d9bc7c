package ownership

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestDetached(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		t.Fatal(err)
	}
	nodeWith := func(volume corev1.UniqueVolumeName) *corev1.Node {
		attached := []corev1.AttachedVolume{{Name: "kubernetes.io/csi/csi.cask.storage^" + volume}}
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n"}, Status: corev1.NodeStatus{VolumesAttached: attached}}
	}
	free := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
	attached, withdrawn, shared := free.DeepCopy(), free.DeepCopy(), free.DeepCopy()
	shared.Spec.Readers = []v1alpha1.VolumeAttachment{{Node: "other"}, {Node: "n"}}
	left := shared.DeepCopy()
	left.Spec.Readers = left.Spec.Readers[:1]
	attached.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "n"}
	withdrawn.Annotations = map[string]string{v1alpha1.AnnotationFenced: "{}"}
	superseded := free.DeepCopy()
	superseded.Labels = map[string]string{v1alpha1.LabelStandby: v1alpha1.PhaseSuperseded}
	for name, c := range map[string]struct {
		objects []client.Object
		want    bool
	}{
		"detached":                {[]client.Object{free, nodeWith("other-v")}, true},
		"deleted":                 {[]client.Object{nodeWith("other-v")}, true},
		"attached, not yet noted": {[]client.Object{attached, nodeWith("other-v")}, false},
		"reader, Node is new":     {[]client.Object{shared, nodeWith("other-v")}, false},
		"only other readers":      {[]client.Object{left, nodeWith("other-v")}, true},
		"withdrawn":               {[]client.Object{withdrawn, nodeWith("other-v")}, false},
		"superseded":              {[]client.Object{superseded, nodeWith("v")}, true},
		"attachment edited away":  {[]client.Object{free, nodeWith("v")}, false},
		"Volume object lost":      {[]client.Object{nodeWith("v")}, false},
		"Node object lost":        {[]client.Object{free}, false},
	} {
		r := Reader{Client: fake.NewClientBuilder().WithScheme(scheme).WithObjects(c.objects...).Build()}
		if got, err := r.Detached(t.Context(), "n", "v"); got != c.want {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
