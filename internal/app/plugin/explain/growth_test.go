package explain

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
)

func TestGrowth(t *testing.T) {
	for want, change := range map[string]func(*world){
		"grows by 20% when its file system is 90% full, up to 50Gi": func(w *world) { w.pvc.Annotations = map[string]string{v1alpha1.AnnotationGrowTo: "50 GiB"} },
		"it is less than 50% full":                                  func(*world) {},
		"has not reported the volume":                               func(w *world) { w.events = nil },
		"while the volume is not attached":                          func(w *world) { w.volume.Spec.Attachment = nil },
		"raw block or read-only":                                    func(w *world) { w.pvc.Spec.VolumeMode = new(corev1.PersistentVolumeBlock) },
		"71% of the space and 3% of the inodes": func(w *world) {
			report, _ := attachments.Decode(w.events[0])
			report.Attachments[1].Fullness = attachments.Fullness{BytesPercent: 71, InodesPercent: 3}
			w.events[0] = report.Event(v1alpha1.Namespace, now)
		},
	} {
		w := healthy()
		w.volume.Spec.VolumeGrowth = v1alpha1.VolumeGrowth{GrowAt: "90%", GrowTo: "1Ti"}
		w.pvc.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
		change(w)
		if got := explanationOf(t, w.objects()...); !strings.Contains(got, want) || strings.Contains(got, "growTo") {
			t.Errorf("want %q, and not the settings that a claim can override:\n%s", want, got)
		}
	}
}

func TestGrowthFindings(t *testing.T) {
	for _, c := range []struct {
		status metav1.ConditionStatus
		since  time.Duration
		want   int
	}{{"True", time.Hour, 0}, {"False", 0, 1}, {"Unknown", time.Minute, 0}, {"Unknown", time.Hour, 1}} {
		v := &v1alpha1.Volume{Status: v1alpha1.VolumeStatus{Conditions: []metav1.Condition{
			{Type: v1alpha1.ConditionGrowable, Status: c.status, LastTransitionTime: ago(c.since)}}}}
		if got := Findings(&Facts{Now: now, Volume: v}); len(got) != c.want {
			t.Errorf("%s for %v: %+v", c.status, c.since, got)
		}
	}
}
