package replication

import (
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

// runPromotion takes the series over, gives the volumes their content, and releases them.
func (p *pass) runPromotion() {
	t := p.st.Takeover
	p.again = busyPoll
	if !t.Applied && !t.Local && !p.takeSeries() {
		return
	}
	switch {
	case t.Phase != v1alpha1.PhaseStandby: // the volumes have this site's own data
		p.finishPromotion()
	case t.Applied:
		p.releaseMembers()
	case !p.settleStandbys():
	case t.Local:
		p.applyOwnPoint()
	case len(p.filterClaims(p.isDiverged)) > 0: // it has come since the request
		p.abortPromotion("a claim has been used at this site; run kubectl cask resync, and promote again")
	default:
		p.servePull()
		if members := p.prepareMembers(); members != nil && p.isDue() {
			p.beginPull(v1alpha1.PurposePromote, members)
		}
	}
}

// takeSeries reports whether the store names this site as the owner.
func (p *pass) takeSeries() bool {
	t := p.st.Takeover
	p.servePull()
	switch {
	case p.head == nil:
	case p.holds():
		return true
	case p.foreign, p.head.Owner != t.From && !p.owns():
		p.abortPromotion("site " + t.From + " does not own the series any more; see the Replication, and try again")
	case !t.Force && !p.head.Released:
		p.abortPromotion("site " + t.From + " is the primary again; demote it first")
	default:
		p.orderTakeover()
	}
	return false
}

// orderTakeover has the mover take the series from its present owner.
func (p *pass) orderTakeover() {
	t := p.st.Takeover
	if p.report.EndedID == t.ID { // the old primary may have been faster
		p.problem("TakeoverFailed", "%s", p.report.Failure)
		t.ID = p.newID()
	}
	p.order.Takeover, p.again = &orders.Takeover{ID: t.ID, From: p.head.Owner, Force: t.Force}, busyPoll
}

func (p *pass) abortPromotion(why string) {
	p.enter(p.st.Takeover.Phase)
	p.st.Takeover = nil
	if p.st.Answer != nil {
		p.st.Answer.Refused = why
	}
}

// applyOwnPoint undoes what the members have written since the last point that all of them have.
func (p *pass) applyOwnPoint() {
	point := p.st.Point
	if !p.isTaken(point) {
		p.abortPromotion("this site has no complete point")
		return
	}
	if round := p.st.Round; round != nil && round.Purpose == v1alpha1.PurposePromote {
		return
	}
	if p.st.Round = nil; !p.isDue() {
		return
	}
	p.beginPulls(v1alpha1.ReplicationRound{ReplicationPoint: point.ReplicationPoint, Purpose: v1alpha1.PurposePromote, Members: slices.Clone(point.Members)},
		func(i int) v1alpha1.SnapshotPull {
			return v1alpha1.SnapshotPull{Base: p.snapshotOf(point, point.Members[i]).StoredName(), Since: point.Number}
		})
}

func (p *pass) releaseMembers() {
	released := true
	for _, m := range p.st.Point.Members {
		if v := p.volumeOf(m); v != nil {
			released = p.withhold(v, "") && released
		}
	}
	if released {
		p.finishPromotion()
	}
}

// finishPromotion leaves the takeover in the status until the store has it.
func (p *pass) finishPromotion() {
	if p.enter(v1alpha1.PhasePrimary); p.holds() {
		p.st.Takeover = nil
	}
}
