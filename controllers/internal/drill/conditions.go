package drill

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/conditions"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// finding is what one claim says about a condition. The one with the lowest rank is reported.
type finding struct {
	rank            int
	status          metav1.ConditionStatus
	reason, message string
}

func found(rank int, status metav1.ConditionStatus, reason, format string, args ...any) finding {
	return finding{rank, status, reason, fmt.Sprintf(format, args...)}
}

func (p *pass) setCondition(typ string, all []finding) {
	f := slices.MinFunc(all, func(a, b finding) int { return cmp.Compare(a.rank, b.rank) })
	set := conditions.New()
	set.Add(metav1.Condition{Type: typ, Status: f.status, Reason: f.reason, Message: f.message})
	changed := len(set.Apply(&p.status.Conditions, p.policy.Generation)) > 0
	told := slices.ContainsFunc(p.events, func(e event) bool { return e.reason == f.reason })
	if changed && !told && f.status == metav1.ConditionFalse {
		p.events = append(p.events, event{corev1.EventTypeWarning, f.reason, f.message})
	}
}

func (p *pass) reportVerified() {
	var all []finding
	for _, c := range p.claims {
		if c.backups.Newest != nil {
			all = append(all, p.judgeBackups(c))
			p.wakeAt(c.backups.DueAt.Add(proof.Slack))
		}
	}
	if len(all) == 0 {
		p.removeCondition(v1alpha1.ConditionVerified)
		return
	}
	p.setCondition(v1alpha1.ConditionVerified, all)
}

func (p *pass) judgeBackups(c claim) finding {
	switch s := c.backups; {
	case s.NewestDamaged():
		return found(0, metav1.ConditionFalse, v1alpha1.ReasonBackupDamaged,
			"the newest backup of claim %s, taken at %s, is damaged; the next backup sends again what the volume still has", c.name, format(proof.TakenAt(s.Newest).Time))
	case len(s.Damaged) > 0:
		return found(1, metav1.ConditionFalse, "OlderBackupDamaged", "damaged backups of claim %s: %d, taken from %s to %s; later ones have no known damage",
			c.name, len(s.Damaged), format(proof.TakenAt(s.Damaged[len(s.Damaged)-1]).Time), format(proof.TakenAt(s.Damaged[0]).Time))
	case s.Late(p.now):
		return found(2, metav1.ConditionFalse, "VerificationLate", "the backups of claim %s should have been read by %s: %s",
			c.name, format(s.DueAt), cmp.Or(s.Problem, "see the mover pods in Cask's namespace"))
	case s.DueAt.IsZero():
		return found(3, metav1.ConditionUnknown, "VerificationOff", "the backups of claim %s have no schedule of verification; see verifyEvery of their BackupStore", c.name)
	case !s.Read:
		return found(4, metav1.ConditionUnknown, "NotVerifiedYet", "verification has not read the backups of claim %s yet", c.name)
	}
	return found(5, metav1.ConditionTrue, "Verified", "verification is on time, and has found no damage")
}

func (p *pass) reportProven() {
	if p.policy.Spec.Drill == nil {
		p.removeCondition(v1alpha1.ConditionProven)
		return
	}
	var all []finding
	if p.invalid != nil {
		all = append(all, found(1, metav1.ConditionFalse, "InvalidDrill", "%v", p.invalid))
	}
	for _, e := range p.proof.Claims {
		all = append(all, p.judgeDrills(e))
		for _, t := range []*metav1.Time{e.NextDrill, e.OverdueAt} {
			if t != nil {
				p.wakeAt(t.Time)
			}
		}
	}
	if len(all) == 0 {
		all = append(all, found(4, metav1.ConditionUnknown, "NotDrilledYet", "the policy has no claim of Cask"))
	}
	p.setCondition(v1alpha1.ConditionProven, all)
}

func (p *pass) judgeDrills(e v1alpha1.ClaimProof) finding {
	switch {
	case e.Failure != "":
		return found(0, metav1.ConditionFalse, v1alpha1.ReasonDrillFailed, "a drill of claim %s has failed: %s", e.Name, e.Failure)
	case e.LastDrill != nil && e.LastDrill.Outcome == v1alpha1.DrillNotRun:
		return found(2, metav1.ConditionFalse, reasonNotRun, "the drill of claim %s could not run: %s", e.Name, e.LastDrill.Message)
	case e.OverdueAt != nil && !p.now.Before(e.OverdueAt.Time):
		return found(3, metav1.ConditionFalse, "DrillOverdue", "claim %s should have passed a drill by %s; see status.proof, and whether it has a backup", e.Name, format(e.OverdueAt.Time))
	case e.LastDrill == nil:
		return found(4, metav1.ConditionUnknown, "NotDrilledYet", "claim %s has had no drill yet", e.Name)
	}
	return found(5, metav1.ConditionTrue, reasonPassed, "the last drill of each claim has passed")
}

const (
	reasonPassed = "DrillPassed"
	reasonNotRun = "DrillNotRun"
)

func format(t time.Time) string { return t.UTC().Format(time.RFC3339) }
