package volume

import (
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
)

// What a replica has said of itself in its last State.

// unheard reports whether the replica has not said its State yet.
func (p *peer) unheard() bool { return p.state < heard }

func (p *peer) membership() replication.Membership {
	if p.state != heard {
		return replication.Failed
	}
	return replication.Membership(p.st.Kind)
}

// kept reports whether the replica, which is being rebuilt, has kept what it had before.
// It has acknowledged nothing since then.
func (p *peer) kept() bool {
	return p.membership() == replication.Rebuilding && p.st.Flags&replication.FlagKept != 0
}

// lastBegunEpoch is the last epoch in which the replica began to count; 0: not known.
func (p *peer) lastBegunEpoch() history.Epoch {
	if p.membership() != replication.Member {
		return 0
	}
	return p.st.Epoch
}

// hasTransientFailure reports whether the replica has failed only temporarily. It still has its
// data.
func (p *peer) hasTransientFailure() bool {
	return p.state == failed && p.reason.IsTransient()
}

// position is that of the newest operation that the replica has, or has kept.
func (p *peer) position() history.Position {
	if p.kept() {
		return history.Position{Epoch: p.st.Epoch, Seq: p.st.Base}
	}
	if mutant.On(mutant.LongestSeq) {
		return history.Position{Seq: p.st.Seq}
	}
	return history.Position{Epoch: p.st.History.Last(), Seq: p.st.Seq}
}

// common is the last operation that the replica has in common with the history.
func (p *peer) common() history.Seq {
	return history.Common(p.st.History, p.st.Seq, p.log.hist, p.log.last)
}

// member reports whether the content of the replica is a prefix of the history.
func (r *recovery) member(p *peer) bool {
	m := p.membership()
	return m == replication.Member || (m == replication.Fresh && (!r.rec.Initialized || mutant.On(mutant.EmptyCounts)))
}

// holds reports whether the replica has a prefix of the history, or has kept one.
func (r *recovery) holds(p *peer) bool { return r.member(p) || p.kept() }

// counts reports whether the replica still holds everything that it has acknowledged.
func (r *recovery) counts(p *peer) bool {
	return r.holds(p) && (p.st.Flags&replication.FlagSuspect == 0 || mutant.On(mutant.SuspectCounts))
}
