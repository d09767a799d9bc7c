package replication

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// runSuperseded takes the volumes from their hosts, and measures what only this site has.
func (p *pass) runSuperseded() {
	owner := "another site"
	if p.st.Stored != nil && p.st.Stored.Owner != p.st.Site {
		owner = "site " + p.st.Stored.Owner
	}
	p.ready.Reason = "" // this matters more than the state of the store
	p.problem(v1alpha1.PhaseSuperseded, "%s has taken over, so no pod here can use the claims; their data is kept; "+
		"stop the pods, and run kubectl cask resync to follow that site", owner)
	claims := p.filterClaims(func(c claim) bool { return p.isOurs(c) && c.volume.Withheld() != v1alpha1.PhaseStandby })
	if p.fence(claims) {
		p.measure(claims)
	}
}

// fence reports whether no host has one of the claims, and none can get it.
func (p *pass) fence(claims []claim) bool {
	fenced := true
	for _, c := range claims {
		fenced = p.withhold(c.volume, v1alpha1.PhaseSuperseded) && !c.volume.InUse() && fenced
	}
	return fenced
}

// measure compares a snapshot of each claim with that of the last point.
func (p *pass) measure(claims []claim) {
	if round := p.st.Round; round != nil {
		p.recordMeasures(round)
		return
	}
	round := v1alpha1.ReplicationRound{ReplicationPoint: v1alpha1.ReplicationPoint{ID: p.newID()}, Purpose: v1alpha1.PurposeMeasure}
	for _, c := range claims {
		if entry := p.findEntry(c.pvc.Name); entry != nil && entry.UnpublishedBytes == nil {
			round.Members = append(round.Members, v1alpha1.ReplicationMember{Claim: c.pvc.Name, Volume: c.volume.Name})
		}
	}
	if len(round.Members) == 0 || !p.isDue() {
		return
	}
	p.beginRound(round, func(i int, x *v1alpha1.Snapshot) {
		var since int64
		if base, _ := p.baseOf(round.Members[i]); base != nil {
			since = base.Status.Seq
		}
		x.Annotations = map[string]string{v1alpha1.AnnotationCompare: strconv.FormatInt(since, 10)}
	})
}

func (p *pass) recordMeasures(round *v1alpha1.ReplicationRound) {
	unanswered := func(m v1alpha1.ReplicationMember) bool { return p.snapshotOf(round, m).Status.Difference == nil }
	if !p.isTaken(round) || slices.ContainsFunc(round.Members, unanswered) {
		return
	}
	for _, m := range round.Members {
		if entry := p.findEntry(m.Claim); entry != nil {
			entry.UnpublishedBytes = new(p.snapshotOf(round, m).Status.Difference.Bytes)
		}
	}
	p.st.Round, p.st.Failure = nil, ""
}

// runRefused leaves the claims alone: they never had data of the series.
func (p *pass) runRefused() {
	if p.head != nil && (p.head.Owner == "" || p.owns()) {
		p.enter(v1alpha1.PhasePrimary)
		return
	}
	p.problem("SeriesTaken", "another site owns the series %s, and nothing is replicated; give this Replication another name, "+
		"run kubectl cask resync to follow that site, or kubectl cask promote --force to replace its data", p.replication.Origin())
	for _, c := range p.filterClaims(func(c claim) bool { return p.isOurs(c) && !p.isMarked(c) }) {
		p.dismiss(c.volume)
	}
}

// runResync keeps each diverged claim in a VolumeSnapshot. Then it may be overwritten.
func (p *pass) runResync() {
	p.again = busyPoll
	claims := p.filterClaims(p.isDiverged)
	if len(claims) == 0 {
		p.enter(v1alpha1.PhaseStandby)
		return
	}
	if !p.fence(claims) {
		p.problem(v1alpha1.PhaseResyncing, "the targets have not disconnected all hosts yet")
		return
	}
	safe := true
	for _, c := range claims {
		name := p.findEntry(c.pvc.Name).Kept
		x, exists := p.kept[name]
		if !exists {
			p.keep = append(p.keep, keepRequest{name, c.pvc.Name})
		}
		if !x.ready {
			safe, p.again = false, idlePoll/2
			p.problem(v1alpha1.PhaseResyncing, "nothing is overwritten until VolumeSnapshot %s is ready; see its events and those of the Replication. %s", name, x.problem)
		}
	}
	for _, c := range claims {
		if safe {
			p.withhold(c.volume, v1alpha1.PhaseStandby)
		}
	}
}

// keptName names the VolumeSnapshot of a claim before a resync.
func (p *pass) keptName(claim string) string {
	return fmt.Sprintf("%s-before-resync-%s", strings.TrimRight(claim[:min(len(claim), 200)], "-."), p.newID())
}
