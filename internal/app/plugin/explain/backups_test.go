package explain

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestUploadFindings(t *testing.T) {
	now := time.Unix(2e9, 0)
	backup := func(name, reason string, lost int64) (b v1alpha1.Backup) {
		b.Name, b.Spec, b.Status.LostBytes = name, v1alpha1.BackupSpec{Store: "s", Source: &v1alpha1.BackupSource{TakenAt: metav1.NewTime(now.Add(-time.Hour))}}, lost
		b.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason, Message: "why"}}
		if reason == v1alpha1.ReasonStored {
			b.Status.Conditions[0].Status = metav1.ConditionTrue
		}
		return b
	}
	for want, newestFirst := range map[string][]v1alpha1.Backup{
		"": {backup("c", v1alpha1.ReasonUploading, 0), backup("b", v1alpha1.ReasonStored, 0), backup("a", v1alpha1.ReasonStored, 4096)},
		"Backup a has waited 60m for its upload: StoreFull: why": {backup("b", "StoreFull", 0), backup("a", "StoreFull", 0)},
		"Its newest backup lacks":                                {backup("a", v1alpha1.ReasonStored, 4096)},
	} {
		found := uploadFindings(&Facts{Now: now, VolumeBackups: newestFirst})
		if len(found) != min(len(want), 1) || want != "" && !strings.HasPrefix(found[0].Problem, want) {
			t.Errorf("%v, want %q", found, want)
		}
	}
}
