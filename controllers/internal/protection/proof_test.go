package protection

import (
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestProof(t *testing.T) {
	damaged := v1alpha1.ProofStatus{Claims: []v1alpha1.ClaimProof{{Name: "a", Damaged: 1, NewestDamaged: true}}}
	sleeps := func(f *state) { unusedA(-time.Hour, time.Hour)(f); f.claims = f.claims[:1] }
	for name, c := range map[string]struct {
		proof  v1alpha1.ProofStatus
		change func(*state)
		want   string // taken, deleted, the reason of Protected
	}{
		"the newest is damaged":       {damaged, func(*state) {}, "[] [] BackupDamaged"},
		"... of another policy":       {damaged, func(f *state) { f.snapshots[0].inStore = false }, "[] [] OnSchedule"},
		"... and the volume sleeps":   {damaged, sleeps, "[[a]] [] BackupDamaged"},
		"an older one, and it sleeps": {v1alpha1.ProofStatus{Claims: []v1alpha1.ClaimProof{{Name: "a", Damaged: 1}}}, sleeps, "[] [] OnSchedule"},
		"a drill has failed":          {v1alpha1.ProofStatus{Claims: []v1alpha1.ClaimProof{{Name: "b", Failure: "x"}}}, func(*state) {}, "[] [] DrillFailed"},
		"a drill restores an old one": {v1alpha1.ProofStatus{Running: &v1alpha1.DrillRun{Members: []v1alpha1.DrillMember{{Keeps: "a10"}}}},
			func(f *state) { f.policy.Spec.Keep.Last = 2 }, "[] [b10] OnSchedule"},
	} {
		f := hourly()
		for i := range f.snapshots {
			f.snapshots[i].inStore = true
		}
		f.policy.Status.Proof = &c.proof
		c.change(&f)
		p := decide(f)
		if got := fmt.Sprintf("%v %v %s", p.take, p.delete, meta.FindStatusCondition(p.status.Conditions, v1alpha1.ConditionProtected).Reason); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
