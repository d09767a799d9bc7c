package explain

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestProof(t *testing.T) {
	now := time.Date(2026, 3, 31, 12, 0, 0, 0, time.UTC)
	ago := func(hours int) *metav1.Time { return &metav1.Time{Time: now.Add(-time.Duration(hours) * time.Hour)} }
	damage := func(b *v1alpha1.Backup) {
		b.Status.Conditions = append(b.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionIntact, Status: metav1.ConditionFalse, Message: "a part"})
	}
	drill := func(e v1alpha1.ClaimProof) func(*Facts) {
		return func(f *Facts) {
			e.Name = "data"
			f.Drills = []v1alpha1.ProtectionPolicy{{ObjectMeta: metav1.ObjectMeta{Name: "p"}, Status: v1alpha1.ProtectionPolicyStatus{Proof: &v1alpha1.ProofStatus{Claims: []v1alpha1.ClaimProof{e}}}}}
		}
	}
	passed := &v1alpha1.DrillResult{Outcome: v1alpha1.DrillPassed, Message: "restored", Steps: []v1alpha1.DrillStep{{Name: "Restore", Seconds: 90}}}
	for _, c := range []struct {
		change        func(*Facts)
		text, finding string
	}{
		{func(*Facts) {}, "not read everything yet", ""},
		{func(*Facts) {}, "No ProtectionPolicy", ""},
		{func(f *Facts) { f.VolumeBackups[0].Status.Verification.CoveredAt = ago(5) }, "stored more than 5h", ""},
		{func(f *Facts) { f.VolumeBackups[0].Status.Verification.DueAt = nil }, "is off", ""},
		{func(f *Facts) { f.VolumeBackups[0].Status.Verification.DueAt = ago(30) }, "", "late: denied"},
		{func(f *Facts) { damage(&f.VolumeBackups[0]) }, "Damaged backups: 1", "newest backup is damaged: a part"},
		{func(f *Facts) { damage(&f.VolumeBackups[1]) }, "Damaged backups: 1", "Older backups are damaged"},
		{drill(v1alpha1.ClaimProof{ProvenBackupAt: ago(7), LastDrill: passed}), "restored: Restore 1m30s", ""},
		{drill(v1alpha1.ClaimProof{ProvenBackupAt: ago(7), Failure: "fsck"}), "policy p is 7h", "has failed: fsck"},
		{drill(v1alpha1.ClaimProof{LastDrill: &v1alpha1.DrillResult{Outcome: v1alpha1.DrillNotRun, Message: "quota"}}), "No backup has passed", "could not run: quota"},
	} {
		f := &Facts{Now: now, Claim: &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data"}}}
		for hours := range 2 {
			f.VolumeBackups = append(f.VolumeBackups, v1alpha1.Backup{Spec: v1alpha1.BackupSpec{Source: &v1alpha1.BackupSource{TakenAt: *ago(hours)}},
				Status: v1alpha1.BackupStatus{Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}}})
		}
		f.VolumeBackups[0].Status.Verification = &v1alpha1.SeriesVerification{DueAt: ago(-9), Problem: "denied"}
		c.change(f)
		var out strings.Builder
		(&printer{w: &out}).proof(f)
		found := proofFindings(f)
		if !strings.Contains(out.String(), c.text) || !strings.Contains(fmt.Sprint(found), c.finding) || (len(found) == 0) != (c.finding == "") {
			t.Errorf("want %q and %q, got %v and %s", c.text, c.finding, found, &out)
		}
	}
}
