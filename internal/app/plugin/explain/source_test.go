package explain

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestDamagedSourceIsExplained(t *testing.T) {
	v := healthy().volume
	v.Spec.Source, v.Status.Source = &v1alpha1.VolumeSource{Snapshot: "s"}, &v1alpha1.VolumeSourceStatus{Volume: "first"}
	v.Status.Conditions = append(v.Status.Conditions,
		metav1.Condition{Type: v1alpha1.ConditionSource, Status: metav1.ConditionFalse, Reason: "SourceDamaged", Message: "[65536+65536]"})
	all := Findings(&Facts{Volume: v, Now: now})
	if !slices.ContainsFunc(all, func(f Finding) bool { return strings.Contains(f.Problem, "SourceDamaged: [65536+65536]") }) {
		t.Errorf("findings: %+v", all)
	}
}

func TestRestoreFromBackupIsExplained(t *testing.T) {
	const id = "backup:vault/old/point"
	v := healthy().volume
	v.Spec.Source = &v1alpha1.VolumeSource{Snapshot: id, Size: resource.MustParse("1Gi")}
	v.Status.Source = &v1alpha1.VolumeSourceStatus{Volume: id, Remaining: new(resource.MustParse("512Mi"))}
	v.Status.Conditions = append(v.Status.Conditions,
		metav1.Condition{Type: v1alpha1.ConditionSource, Status: metav1.ConditionFalse, Reason: "SourceUnreachable", Message: "no mover"})
	mover := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "pvc-src-x", Labels: map[string]string{v1alpha1.LabelRole: v1alpha1.RoleMover}},
		Status: corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: "Unschedulable", Message: "Insufficient memory"}}}}
	var out strings.Builder
	if err := Write(&out, &Facts{Volume: v, Pods: []corev1.Pod{mover}, Now: now}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"restored from " + id, "512 MiB of 1.0 GiB are still read from " + id, "docs/restore.md", "The mover pvc-src-x", "Insufficient memory"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing:\n%s", want, &out)
		}
	}
}
