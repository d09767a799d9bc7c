package replication

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// serveRequest reports whether there was a request for the present token. Each is answered once.
func (p *pass) serveRequest() bool {
	var q v1alpha1.ReplicationRequest
	if json.Unmarshal([]byte(p.replication.Annotations[v1alpha1.AnnotationRequest]), &q) != nil || q.Token != p.st.Token {
		return false
	}
	var refused string
	switch {
	case p.now.After(q.Deadline):
		refused = "the request has expired; check your clock, and try again"
	case p.st.Phase != p.replication.Status.Phase:
		refused = "the phase has just changed; try again"
	case q.Action == v1alpha1.ActionPromote:
		refused = p.requestPromotion(q)
	case q.Action == v1alpha1.ActionDemote:
		refused = p.requestDemotion()
	case q.Action == v1alpha1.ActionResync:
		refused = p.requestResync(q)
	default:
		refused = fmt.Sprintf("this release does not know the action %.40q", q.Action)
	}
	p.st.Answer, p.st.Token, p.again = &v1alpha1.ReplicationAnswer{Token: q.Token, Refused: refused}, p.newToken(), busyPoll
	p.order.Serving = nil
	p.servePull()
	return true
}

func (p *pass) requestDemotion() (refused string) {
	switch {
	case p.st.Phase == v1alpha1.PhaseDemoting:
	case p.st.Phase != v1alpha1.PhasePrimary:
		return "only a primary can be demoted, and this site is " + p.st.Phase
	case !p.owns():
		return "the store does not name this site as the owner, or cannot be read; see the condition Ready"
	default:
		p.st.Phase = v1alpha1.PhaseDemoting // a round that is in progress goes on
	}
	return ""
}

func (p *pass) requestPromotion(q v1alpha1.ReplicationRequest) (refused string) {
	t := &v1alpha1.ReplicationTakeover{ID: p.newID(), From: q.Owner, Phase: p.st.Phase, Force: q.Force, Local: q.Force && q.Local}
	switch p.st.Phase {
	case v1alpha1.PhaseDemoting:
		if p.st.Round != nil && p.st.Round.Released {
			return "the last point is being published; try again when this site is a standby"
		}
		p.st.Phase = v1alpha1.PhasePrimary
		return ""
	case v1alpha1.PhasePromoting:
		return p.forcePromotion(t)
	case v1alpha1.PhaseResyncing:
		// Some volumes may be standbys already, but none is overwritten yet.
		return "a resync is in progress; try again when this site is a standby"
	case v1alpha1.PhasePrimary:
		if p.head != nil && !p.owns() && p.head.Owner != "" && q.Force {
			t.From, p.st.Takeover = p.head.Owner, t
		}
		return ""
	}
	if refused := p.checkPromotion(t); refused != "" {
		return refused
	}
	round := p.st.Round // a pull may be nearly done
	if p.enter(v1alpha1.PhasePromoting); t.Phase == v1alpha1.PhaseStandby {
		p.st.Round = round
	}
	p.st.Takeover = t
	return ""
}

// forcePromotion lets a promotion that waits for the store go on without it.
func (p *pass) forcePromotion(t *v1alpha1.ReplicationTakeover) (refused string) {
	have := p.st.Takeover
	if t.Local && have.Phase == v1alpha1.PhaseStandby && !p.isTaken(p.st.Point) {
		return "this site has no complete point, so it needs the store"
	}
	if t.Local && !have.Local {
		p.st.Round = nil // it may wait for the store
	}
	have.Force, have.Local, p.st.Next = have.Force || t.Force, have.Local || t.Local, nil
	return ""
}

func (p *pass) checkPromotion(t *v1alpha1.ReplicationTakeover) (refused string) {
	standby := t.Phase == v1alpha1.PhaseStandby
	switch {
	case p.foreign:
		return p.ready.Message
	case !standby && !t.Force:
		return "another site owns the series; add --force to replace its data with that of this site"
	case t.Local && standby && !p.isTaken(p.st.Point):
		return "this site has no complete point, so it needs the store"
	case t.Local && !standby && len(p.marked()) == 0:
		return "this site never had data of the series, so it needs the store"
	case t.Local:
		return ""
	case p.head == nil, standby && !p.mayFollow():
		return p.ready.Message + "; promote --force --local uses the data of this site"
	case p.head.Owner == "":
		return "the store has no series any more; try again"
	case p.owns():
	case p.head.Owner != t.From:
		return fmt.Sprintf("site %s has taken the series meanwhile; try again", p.head.Owner)
	case !t.Force && !p.head.Released:
		return fmt.Sprintf("site %s is still the primary; run kubectl cask demote there, or add --force if it is lost", p.head.Owner)
	}
	if diverged := p.filterClaims(p.isDiverged); standby && len(diverged) > 0 {
		return fmt.Sprintf("claim %s has been used at this site; run kubectl cask resync first", diverged[0].pvc.Name)
	}
	return ""
}

func (p *pass) requestResync(q v1alpha1.ReplicationRequest) (refused string) {
	switch phase := p.st.Phase; {
	case phase == v1alpha1.PhaseResyncing:
		return ""
	case phase != v1alpha1.PhaseSuperseded && phase != v1alpha1.PhaseRefused && phase != v1alpha1.PhaseStandby:
		return "a resync is for a site that another one has replaced, and this site is " + phase
	case p.head == nil, p.foreign:
		return p.ready.Message
	case p.head.Number == 0 || p.holds() && phase != v1alpha1.PhaseStandby || p.head.Owner != q.Owner && !p.behind: // then the status has an old owner
		return "the store has no points of the site that was shown; see the Replication, and try again"
	}
	diverged := p.filterClaims(p.isDiverged)
	for _, c := range diverged {
		if entry := p.findEntry(c.pvc.Name); entry == nil || !entry.Diverged || entry.Volume != c.volume.Name || !slices.Contains(q.Claims, c.pvc.Name) {
			return fmt.Sprintf("claim %s would be overwritten too; try again", c.pvc.Name)
		}
		if c.volume.InUse() && !c.volume.Fenced() {
			return fmt.Sprintf("claim %s is attached; stop the pods that use it first", c.pvc.Name)
		}
	}
	for i := range p.st.Claims {
		entry := &p.st.Claims[i]
		if entry.Diverged = slices.ContainsFunc(diverged, func(c claim) bool { return c.pvc.Name == entry.Name }); entry.Diverged {
			entry.Kept = p.keptName(entry.Name)
		}
	}
	p.st.Stored = new(summarize(p.head)) // the person accepts the store as it is
	if p.st.Point != nil {
		p.st.Point.Owner = p.head.Owner
	}
	p.enter(v1alpha1.PhaseResyncing)
	return ""
}
