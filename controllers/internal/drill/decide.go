package drill

import (
	"cmp"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/protection"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/rules/settings"
)

const (
	pollInterval   = 5 * time.Second // during a drill: Jobs are not watched
	turnInterval   = 30 * time.Second
	retryInterval  = time.Hour // after a drill that has not begun to restore
	defaultTimeout = 6 * time.Hour
	maxTimeout     = 7 * 24 * time.Hour
)

// rules are a valid spec.drill.
type rules struct {
	after   func(time.Time) time.Time
	timeout time.Duration
}

// parseRules returns nil for a policy without drills.
func parseRules(policy *v1alpha1.ProtectionPolicy, now time.Time) (r *rules, err error) {
	spec := policy.Spec
	if spec.Drill == nil {
		return nil, nil
	}
	r, spec.Schedule = new(rules), spec.Drill.Schedule
	if r.after, err = protection.ParseSchedule(spec, now); err != nil {
		return nil, fmt.Errorf("spec.drill: %w", err)
	}
	if r.timeout, err = settings.ParseDays(cmp.Or(spec.Drill.Timeout, defaultTimeout.String())); err != nil {
		return nil, fmt.Errorf("spec.drill.timeout: %w", err)
	}
	if r.timeout < time.Minute || r.timeout > maxTimeout {
		return nil, fmt.Errorf("spec.drill.timeout: %q is not between 1m and 7d", spec.Drill.Timeout)
	}
	return r, nil
}

// overdueAt is the time by which a drill must pass, if the last one has at t.
func (r *rules) overdueAt(t time.Time) *metav1.Time {
	return &metav1.Time{Time: r.after(r.after(t)).Add(r.timeout).Truncate(time.Second)}
}

type pass struct {
	state
	plan
	proof   *v1alpha1.ProofStatus // a part of status
	rules   *rules
	invalid error // of spec.drill
}

// decide is the whole reconciler; see the package's doc. Pure.
func decide(s state) plan {
	p := &pass{state: s, proof: new(v1alpha1.ProofStatus)}
	if s.policy == nil {
		p.planObjects()
		return p.plan
	}
	p.status = *s.policy.Status.DeepCopy()
	p.proof = cmp.Or(p.status.Proof, p.proof)
	p.rules, p.invalid = parseRules(s.policy, s.now)
	p.listClaims()
	if p.proof.Running != nil {
		p.advance()
	} else {
		p.startIfDue()
	}
	p.planObjects()
	p.reportVerified()
	p.reportProven()
	if p.status.Proof = p.proof; len(p.proof.Claims) == 0 && p.proof.Running == nil {
		p.status.Proof = nil
	}
	return p.plan
}

// listClaims keeps the results of each claim that still has its volume.
func (p *pass) listClaims() {
	scheduled, schedule := p.rules != nil && !p.policy.Spec.Paused, ""
	if scheduled {
		schedule = p.policy.Spec.Drill.Schedule + " " + cmp.Or(p.policy.Spec.TimeZone, "UTC")
	}
	var entries []v1alpha1.ClaimProof
	for _, c := range p.claims {
		if c.backups.Newest == nil && p.policy.Spec.Drill == nil {
			continue
		}
		e := v1alpha1.ClaimProof{Name: c.name, Volume: c.volume}
		if old := p.proof.Of(c.name); old != nil && old.Volume == c.volume {
			e = *old
		}
		e.LastBackupAt, e.VerifiedAt = proof.TakenAt(c.backups.Newest), c.backups.CoveredAt
		e.Damaged, e.NewestDamaged = int32(len(c.backups.Damaged)), c.backups.NewestDamaged()
		if p.policy.Spec.Drill == nil {
			e.LastDrill, e.Failure = nil, ""
		}
		if !scheduled {
			e.NextDrill, e.OverdueAt = nil, nil
		} else if e.NextDrill == nil || schedule != p.proof.Schedule {
			e.NextDrill, e.OverdueAt = &metav1.Time{Time: p.rules.after(p.now)}, p.rules.overdueAt(p.now)
		}
		entries = append(entries, e)
	}
	p.proof.Claims, p.proof.Schedule = entries, schedule
}

// wakeAt asks for a pass at a time in the future.
func (p *pass) wakeAt(t time.Time) {
	if d := t.Sub(p.now); d > 0 && (p.requeueAfter == 0 || d < p.requeueAfter) {
		p.requeueAfter = d
	}
}

func (p *pass) removeCondition(typ string) { meta.RemoveStatusCondition(&p.status.Conditions, typ) }
