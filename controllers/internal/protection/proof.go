package protection

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// This file has what the policy takes from status.proof, which package drill writes.

// SelectorOf leaves the temporary claims of drills out of a policy's selector.
func SelectorOf(p *v1alpha1.ProtectionPolicy) *metav1.LabelSelector {
	s := p.Spec.Selector.DeepCopy()
	s.MatchExpressions = append(s.MatchExpressions, metav1.LabelSelectorRequirement{Key: v1alpha1.LabelDrill, Operator: metav1.LabelSelectorOpDoesNotExist})
	return s
}

// ParseSchedule returns a function that gives the first scheduled time after another time.
func ParseSchedule(spec v1alpha1.ProtectionPolicySpec, now time.Time) (after func(time.Time) time.Time, err error) {
	s, err := parseSchedule(spec, now)
	return s.after, err
}

// reportProof: a claim is not protected by a backup that is known to be unusable.
func (p *pass) reportProof() {
	for _, c := range p.claims {
		switch e := p.status.Proof.Of(c.name); {
		case p.needsNewBackup(c):
			p.addCondition(v1alpha1.ConditionProtected, metav1.ConditionFalse, v1alpha1.ReasonBackupDamaged,
				"the newest backup of claim "+c.name+" is damaged; the next one sends again what the volume still has")
		case e != nil && e.Failure != "":
			p.addCondition(v1alpha1.ConditionProtected, metav1.ConditionFalse, v1alpha1.ReasonDrillFailed, "a drill of claim "+c.name+" has failed: "+e.Failure)
		}
	}
}

// needsNewBackup reports whether the policy takes backups of a claim whose newest one is damaged.
// It then gets the next one even if its volume sleeps.
func (p *pass) needsNewBackup(c claim) bool {
	e, last := p.status.Proof.Of(c.name), p.lastGood(c.name)
	return e != nil && e.NewestDamaged && last != nil && last.inStore
}

// isDrilled reports whether a drill restores a snapshot. Its deletion then waits.
func (p *pass) isDrilled(snapshot string) bool {
	proof := p.status.Proof
	return proof != nil && proof.Running != nil && slices.ContainsFunc(proof.Running.Members, func(m v1alpha1.DrillMember) bool { return m.Keeps == snapshot })
}

// proofChanged starts a pass when reportProof would say something else.
var proofChanged = predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
	return !slices.Equal(listProblems(e.ObjectOld.(*v1alpha1.ProtectionPolicy)), listProblems(e.ObjectNew.(*v1alpha1.ProtectionPolicy)))
}}

func listProblems(p *v1alpha1.ProtectionPolicy) (all []v1alpha1.ClaimProof) {
	if p.Status.Proof == nil {
		return nil
	}
	for _, e := range p.Status.Proof.Claims {
		if e.NewestDamaged || e.Failure != "" {
			all = append(all, v1alpha1.ClaimProof{Name: e.Name, NewestDamaged: e.NewestDamaged, Failure: e.Failure})
		}
	}
	return all
}
