package explain

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/rules/attachments"
)

// reportOf is the report of a node that has pvc-1 in user space.
func reportOf(node, attachment string) *corev1.Event {
	return attachments.Report{Node: node, Attachments: []attachments.Attachment{
		{Volume: "pvc-0", HostNQN: publishcontext.HostNQN(node, attachment), Path: "kernel-nvme-tcp", Why: "of another volume"},
		{Volume: "pvc-1", HostNQN: publishcontext.HostNQN(node, attachment), Path: "user-space", Why: "user space was asked for"},
	}}.Event(v1alpha1.Namespace, now)
}

func explanationOf(t *testing.T, objects ...client.Object) string {
	t.Helper()
	facts, err := Gather(t.Context(), fakeClient(t, objects...), Name{Name: "pvc-1", System: v1alpha1.Namespace})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := Write(&out, facts); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestPaths(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*world)
		want   string
	}{
		"reported":              {func(*world) {}, "path on node n1: user-space (user space was asked for)\n"},
		"no report":             {func(w *world) { w.events = nil }, "path on node n1: not reported\n"},
		"an earlier attachment": {func(w *world) { w.volume.Spec.Attachment.ID = "a2" }, "path on node n1: not reported\n"},
		"readers": {func(w *world) {
			w.volume.Spec.Attachment, w.volume.Spec.Readers = nil, []v1alpha1.VolumeAttachment{{Node: "n2", ID: "b"}, {Node: "n3", ID: "c"}}
			w.events = append(w.events, reportOf("n3", "c"))
		}, "path on node n2: not reported\n  path on node n3: user-space"},
	} {
		w := healthy()
		c.change(w)
		if got := explanationOf(t, w.objects()...); !strings.Contains(got, c.want) {
			t.Errorf("%s: no %q in:\n%s", name, c.want, got)
		}
	}
}

func TestRetiredAttachPod(t *testing.T) {
	retired := func(name, volumes string) *corev1.Pod {
		return &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: name,
				Labels: map[string]string{attachments.LabelRetired: name}, Annotations: map[string]string{attachments.AnnotationVolumes: volumes}},
			Spec: corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Image: "cask-csi:v0.2.0"}}},
		}
	}
	got := explanationOf(t, append(healthy().objects(), retired("cask-attach-a", "pvc-0,pvc-1"), retired("cask-attach-b", "pvc-10"))...)
	if !strings.Contains(got, "outdated attach pod cask-attach-a (cask-csi:v0.2.0)") || strings.Contains(got, "cask-attach-b") {
		t.Errorf("want only the pod that serves the volume:\n%s", got)
	}
}
