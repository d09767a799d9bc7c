package metrics

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestBackups(t *testing.T) {
	backup := func(name, reason string, at int64) *v1alpha1.Backup {
		b := &v1alpha1.Backup{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.BackupSpec{Store: "s", Source: &v1alpha1.BackupSource{Volume: "v", TakenAt: metav1.Unix(at, 0)}}}
		b.Status = v1alpha1.BackupStatus{SentBytes: at, Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason}}}
		if reason == v1alpha1.ReasonStored {
			b.Status.Conditions[0].Status = metav1.ConditionTrue
		}
		return b
	}
	imported := backup("e", v1alpha1.ReasonStored, 50)
	imported.Spec.Source = nil
	got := scrape(t, backup("a", v1alpha1.ReasonStored, 20), backup("b", v1alpha1.ReasonStored, 10), backup("c", v1alpha1.ReasonQueued, 40), backup("d", "StoreFull", 30), imported)
	for _, want := range []string{
		`cask_backups{state="Stored",store="s"} 2`, `cask_backups{state="Failing",store="s"} 1`, `cask_backups{state="Pending",store="s"} 1`,
		`cask_backup_pending_since_seconds{store="s",volume="v"} 30`, `cask_backup_last_sent_bytes{store="s",volume="v"} 20`,
	} {
		if !slices.Contains(got, want) {
			t.Errorf("%s is not among %q", want, got)
		}
	}
}
