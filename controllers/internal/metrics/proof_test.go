package metrics

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func unixTime(seconds int64) *metav1.Time { return &metav1.Time{Time: time.Unix(seconds, 0)} }

// TestVerification: a claim that was created again has two series, and one set of metrics.
func TestVerification(t *testing.T) {
	stored := func(series string, takenAt int64, intact metav1.ConditionStatus) *v1alpha1.Backup {
		b := &v1alpha1.Backup{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("b", takenAt)}, Spec: v1alpha1.BackupSpec{Store: "s3", Series: series,
			Source: &v1alpha1.BackupSource{TakenAt: *unixTime(takenAt), Claim: v1alpha1.BackupClaim{Namespace: "shop", Name: "data"}}}}
		b.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: "True"}, {Type: v1alpha1.ConditionIntact, Status: intact}}
		return b
	}
	old, newest, pending := stored("a", 100, "False"), stored("b", 200, "True"), stored("b", 300, "")
	old.Status.Verification = &v1alpha1.SeriesVerification{DueAt: unixTime(700), CoveredAt: unixTime(110)}
	pending.Status = v1alpha1.BackupStatus{Verification: &v1alpha1.SeriesVerification{DueAt: unixTime(900), CoveredAt: unixTime(250)}}
	got := scrape(t, old, newest, pending, &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "s3"}})
	for name, value := range map[string]int{"last_seconds": 200, "damaged": 1, "newest_damaged": 0, "verified_seconds": 250, "verification_due_seconds": 700} {
		expect(t, got, "cask_backup_"+name, fmt.Sprintf(`cask_backup_%s{claim_namespace="shop",persistentvolumeclaim="data",store="s3"} %d`, name, value))
	}
	expect(t, got, "cask_backup_store_ready", `cask_backup_store_ready{store="s3"} 0`)
}

func TestDrills(t *testing.T) {
	p := &v1alpha1.ProtectionPolicy{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "p"}, Spec: v1alpha1.ProtectionPolicySpec{Drill: &v1alpha1.Drill{}}}
	steps := []v1alpha1.DrillStep{{Name: "Restore", Seconds: 7}}
	p.Status = v1alpha1.ProtectionPolicyStatus{
		Conditions: []metav1.Condition{{Type: "Proven", Status: "False", Reason: "DrillFailed"}, {Type: "Verified", Status: "True"}},
		Claims:     []v1alpha1.ProtectedClaim{{Name: "a", Next: unixTime(500)}, {Name: "b", Next: unixTime(400), WhyNot: "it is being uploaded"}},
		Proof: &v1alpha1.ProofStatus{Claims: []v1alpha1.ClaimProof{
			{Name: "a", ProvenBackupAt: unixTime(100), OverdueAt: unixTime(900), LastDrill: &v1alpha1.DrillResult{Outcome: v1alpha1.DrillPassed, Steps: steps}},
			{Name: "b", Failure: "x", LastDrill: &v1alpha1.DrillResult{Outcome: v1alpha1.DrillNotRun, Steps: steps}},
		}},
	}
	got := scrape(t, p)
	const a, b = `{claim_namespace="shop",persistentvolumeclaim="a",policy="p"`, `{claim_namespace="shop",persistentvolumeclaim="b",policy="p"`
	expect(t, got, "cask_drill_", "cask_drill_failed"+a+"} 0", "cask_drill_failed"+b+"} 1", "cask_drill_overdue_seconds"+a+"} 900",
		"cask_drill_proven_backup_seconds"+a+"} 100", "cask_drill_step_seconds"+a+`,step="Restore"} 7`)
	expect(t, got, "cask_protection_next", "cask_protection_next_seconds"+a+"} 500")
	expect(t, got, "cask_protection_problem", `cask_protection_problem{claim_namespace="shop",condition="Proven",policy="p",reason="DrillFailed"} 1`)
}
