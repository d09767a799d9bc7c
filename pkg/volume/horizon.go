package volume

import (
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// The horizon of a replica is the operation after which it knows every change. A replica applies
// that to its lists itself (pkg/replica/horizon.go). For a replica of a release up to v0.2.0 the
// target does it, from what it has seen of that replica.

// askChanges sends a request that is answered by a list. In the answer that then gets, Base is
// the horizon of the list, or 0 if the list has every change. If the replica has filled
// the message, Extent.Off is where its last extent begins, which may stand for the rest.
func (p *peer) askChanges(request replication.Message, then func(replication.Message)) {
	span := store.Span{Since: request.Base}
	if request.Type == replication.Changed {
		span.Snapshot = request.Seq
	}
	damage := p.damage.all() // a repair may end before the answer, and too late for the list
	p.ask(request, func(m replication.Message) {
		if n := len(m.Extents); n == replication.MaxExtents {
			m.Extent.Off = m.Extents[n-1].Off
		}
		described := m.Code != replication.OK || m.Flags&replication.FlagTraced != 0
		if described || span.Since >= p.observedHorizon() || mutant.On(mutant.OldListTrusted) {
			then(m)
			return
		}
		p.widenList(span, m, damage, then)
	})
}

// observedHorizon returns the operation after which this target knows that the replica has
// applied every operation itself.
func (p *peer) observedHorizon() history.Seq {
	if p.membership() == replication.Rebuilding && p.state != synced {
		return max(p.st.Seq, p.st.Mark, p.log.last) + 1 // it has missed operations up to now
	}
	return max(p.st.Seq, p.rebuiltAt)
}

// widenList handles a list m that begins before the horizon of an older replica. It becomes the
// whole volume, unless the replica has had the content at which the span begins. Then it
// gets the replica's earlier and present damage, because lost blocks may have left no trace.
func (p *peer) widenList(span store.Span, m replication.Message, earlier block.Set, then func(replication.Message)) {
	p.ask(replication.Message{Type: replication.Snapshots}, func(answer replication.Message) {
		snapshots, err := answer.SnapshotList()
		switch whole := span.Whole(snapshots, p.log.size); {
		case err != nil || answer.Code != replication.OK:
			p.disconnect("it cannot list its snapshots")
			return
		case span.HasKnownStart(snapshots):
			m.Base, m.Extents = p.observedHorizon(), p.damage.all().With(earlier...).Within(whole).With(m.Extents...)
		default:
			m.Extents = []block.Extent{whole}
		}
		then(m)
	})
}

// addHorizon adds the horizon of the phase's lists to a message that records its progress.
func (l *copyPhase) addHorizon(m replication.Message) replication.Message {
	m.Flags, m.Base = m.Flags|replication.FlagTraced, l.lists[historyHigh].horizon
	return m
}

// finish ends the rebuild.
func (rb *rebuild) finish() {
	rb.to.rebuiltAt = rb.to.sent
	rb.to.begin(rb.copyPhase.addHorizon(replication.Message{}))
}
