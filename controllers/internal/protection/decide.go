package protection

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/conditions"
)

const (
	readyTimeout        = 15 * time.Minute // with a snapshot that is not ready
	pollInterval        = time.Minute      // claims and snapshots are not watched
	pendingPollInterval = 5 * time.Second  // in the first minute of a snapshot
)

// claim is one that the policy selects.
type claim struct {
	name    string
	volume  string // empty until it is bound
	created time.Time
	unfit   string // why it can have no snapshot
	short   string // a pool of its volume that runs short of space
	// The latest period in which its volume was unused for long enough to sleep; zero if there was none.
	unusedSince, unusedUntil time.Time
}

// snapshot is a VolumeSnapshot or a VolumeGroupSnapshot of the policy.
type snapshot struct {
	name    string
	claims  []string
	volumes []string // one for each claim; none in a snapshot of v0.2.0
	at      time.Time
	ready   bool
	problem string

	uid, class string
	inStore    bool // it is a backup, and takes no space in a pool
	uploading  bool // its upload is worth waiting for
	incomplete bool // it lacks blocks that no replica could read
}

// state is everything that a decision depends on.
type state struct {
	now       time.Time
	policy    *v1alpha1.ProtectionPolicy
	claims    []claim
	snapshots []snapshot // newest first
	problem   error      // why claims or snapshots cannot be listed
}

// plan is what one pass does.
type plan struct {
	take              [][]string // the claims of each new snapshot
	delete            []string
	early             string // tells of a deletion for space
	status            v1alpha1.ProtectionPolicyStatus
	changedConditions []metav1.Condition
	requeueAfter      time.Duration
}

type pass struct {
	state
	plan
	schedule schedule
	findings *conditions.Set
}

// decide is the whole policy; see the package's doc. Pure.
func decide(f state) plan {
	p := &pass{state: f, plan: plan{status: *f.policy.Status.DeepCopy(), requeueAfter: pollInterval}, findings: conditions.New()}
	p.status.Claims, p.snapshots = nil, separateVolumes(f.snapshots, f.claims)
	var err error
	p.schedule, err = parseSchedule(f.policy.Spec, f.now)
	switch {
	case err != nil:
		p.reportIdle("InvalidSchedule", err.Error())
	case f.policy.Spec.Paused:
		p.reportIdle("Paused", "the policy is paused")
	case f.problem != nil:
		p.reportIdle("CannotList", f.problem.Error())
	case len(f.claims) == 0:
		p.reportIdle("NoClaims", "the selector matches no claim in this namespace; label the claims or correct it")
	default:
		p.protectClaims()
	}
	p.delete = slices.DeleteFunc(p.delete, p.isDrilled)
	p.changedConditions = p.findings.Apply(&p.status.Conditions, f.policy.Generation)
	return p.plan
}

func (p *pass) addCondition(typ string, status metav1.ConditionStatus, reason, message string) {
	p.findings.Add(metav1.Condition{Type: typ, Status: status, Reason: reason, Message: message})
}

// reportIdle sets the status of a policy that does nothing.
func (p *pass) reportIdle(reason, message string) {
	p.addCondition(v1alpha1.ConditionProtected, metav1.ConditionFalse, reason, message)
	for _, c := range p.claims {
		st := p.buildClaimStatus(c, message)
		st.Late = !p.policy.Spec.Paused
		p.status.Claims = append(p.status.Claims, st)
	}
}

func (p *pass) buildClaimStatus(c claim, whyNot string) v1alpha1.ProtectedClaim {
	st := v1alpha1.ProtectedClaim{Name: c.name, WhyNot: whyNot}
	if x := p.lastGood(c.name); x != nil {
		st.LastGood, st.LastGoodAt = x.name, &metav1.Time{Time: x.at}
	}
	return st
}

func (p *pass) lastGood(claim string) *snapshot {
	if i := slices.IndexFunc(p.snapshots, func(x snapshot) bool { return x.ready && !x.incomplete && slices.Contains(x.claims, claim) }); i >= 0 {
		return &p.snapshots[i]
	}
	return nil
}

// isSuperseded reports whether every claim of a good snapshot has a newer one.
func (p *pass) isSuperseded(x snapshot) bool {
	return x.ready && !slices.ContainsFunc(x.claims, func(c string) bool {
		last := p.lastGood(c)
		return last == nil || last.name == x.name
	})
}

func (p *pass) protectClaims() {
	p.reportProof()
	if p.policy.Spec.Together {
		p.planSeries(p.claims, p.snapshots)
	} else {
		of := map[string][]snapshot{}
		for _, x := range p.snapshots {
			of[x.claims[0]] = append(of[x.claims[0]], x)
		}
		for _, c := range p.claims {
			p.planSeries([]claim{c}, of[c.name])
		}
	}
	p.addCondition(v1alpha1.ConditionProtected, metav1.ConditionTrue, "OnSchedule", "no claim is late")
	p.freePoolSpace()
}

func (p *pass) planSeries(claims []claim, shots []snapshot) {
	next, whyNot := p.requestIfDue(claims, shots)
	if whyNot == "" && len(shots) > 0 && shots[0].incomplete {
		whyNot = shots[0].name + " lacks blocks that no replica could read; repair the volume"
	}
	good := slices.DeleteFunc(slices.Clone(shots), func(x snapshot) bool { return !x.ready })
	kept := p.schedule.selectRetained(good, p.policy.Spec.Keep)
	for _, x := range good {
		if !kept[x.name] && p.isSuperseded(x) {
			p.delete = append(p.delete, x.name)
		}
	}
	for _, c := range claims {
		st, since := p.buildClaimStatus(c, whyNot), p.protectedSince(c)
		if st.LastGoodAt != nil {
			since = st.LastGoodAt.Time
		}
		if until := p.unchangedUntil(c); until.After(since) {
			since = until
		}
		if st.Late = p.now.After(p.schedule.after(p.schedule.after(since))); !next.IsZero() {
			st.Next = &metav1.Time{Time: next}
		}
		if st.Late {
			p.addCondition(v1alpha1.ConditionProtected, metav1.ConditionFalse, "Late",
				fmt.Sprintf("claim %s has had no good snapshot since %s: %s", c.name, since.UTC().Format(time.RFC3339), cmp.Or(whyNot, "one is requested")))
		}
		p.status.Claims = append(p.status.Claims, st)
	}
}

// protectedSince returns the time from which a claim should have snapshots.
func (p *pass) protectedSince(c claim) time.Time {
	return slices.MaxFunc([]time.Time{c.created, p.policy.CreationTimestamp.Time}, time.Time.Compare)
}

// clockMargin covers the difference between the clocks of the operator and the API server.
const clockMargin = time.Minute

// unchangedUntil returns the time up to which a claim is known to have had the content of its last
// good snapshot, or zero.
func (p *pass) unchangedUntil(c claim) time.Time {
	if x := p.lastGood(c.name); x != nil && x.at.Sub(c.unusedSince) >= clockMargin && !p.needsNewBackup(c) {
		return c.unusedUntil
	}
	return time.Time{}
}

// requestIfDue asks for a snapshot if one is due. next is zero while no claim can have changed.
func (p *pass) requestIfDue(claims []claim, shots []snapshot) (next time.Time, whyNot string) {
	last := snapshot{at: p.protectedSince(claims[0]), ready: true}
	if len(shots) > 0 {
		last = shots[0]
	}
	next = p.schedule.after(last.at)
	var names []string
	for _, c := range claims {
		if names = append(names, c.name); c.unfit != "" {
			return next, "claim " + c.name + " " + c.unfit
		}
	}
	if age := p.now.Sub(last.at); !last.ready {
		whyNot = last.name + " is not ready: " + cmp.Or(last.problem, "if this persists, check that the snapshot controller runs")
		if age < pollInterval {
			p.requeueAfter = min(p.requeueAfter, pendingPollInterval)
		}
		if age < readyTimeout || last.uploading {
			return next, whyNot
		}
		p.delete = append(p.delete, last.name)
	} else if !slices.ContainsFunc(claims, func(c claim) bool { return p.unchangedUntil(c).Before(p.now) }) {
		return time.Time{}, ""
	} else if next.After(p.now) {
		p.requeueAfter = min(p.requeueAfter, next.Sub(p.now))
		return next, ""
	}
	p.take, p.requeueAfter = append(p.take, names), min(p.requeueAfter, pendingPollInterval)
	return p.schedule.after(p.now), whyNot
}

// freePoolSpace deletes one snapshot early if a pool is short of space. It then waits for the pool
// to report the freed space.
func (p *pass) freePoolSpace() {
	short := map[string]string{}
	for _, c := range p.claims {
		if c.short != "" && !p.keepsOnlyBackups(c.name) {
			short[c.name] = c.short
			p.addCondition(v1alpha1.ConditionEnoughSpace, metav1.ConditionFalse, "PoolShort", c.short+" runs short of space, so older snapshots are deleted early; add space")
		}
	}
	p.addCondition(v1alpha1.ConditionEnoughSpace, metav1.ConditionTrue, "EnoughSpace", "no snapshot is deleted early")
	if last := p.status.LastEarlyDeletion; last != nil && p.now.Sub(last.Time) < pollInterval {
		return
	}
	for _, x := range slices.Backward(p.snapshots) {
		i := slices.IndexFunc(x.claims, func(c string) bool { return short[c] != "" })
		if i >= 0 && !x.inStore && p.isSuperseded(x) && !slices.Contains(p.delete, x.name) {
			p.delete, p.status.LastEarlyDeletion = append(p.delete, x.name), &metav1.Time{Time: p.now}
			p.early = fmt.Sprintf("snapshot %s is deleted early: %s runs short of space", x.name, short[x.claims[i]])
			return
		}
	}
}
