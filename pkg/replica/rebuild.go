package replica

import (
	"fmt"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// describeRebuild fills the State message of a replica that is rebuilt: its last common
// operation, and where the rebuild can continue.
func (c *Core) describeRebuild(m *replication.Message) {
	m.Seq, m.History = c.rec.Base, c.rec.History
	c.describeKept(m)
	if c.rec.Copied == 0 {
		m.History = m.History.At(m.Seq)
		return
	}
	m.Extent.Len, m.Mark, m.Floor = c.rec.Copied, c.applied, c.rec.Floor
	if c.rec.Exact {
		m.Floor = c.applied
	}
}

// rebuild begins or continues a rebuild. From here on the content is not a prefix of
// the history. First the store keeps its state, then the rebuild is recorded, then the
// mark moves. In between the record's history reaches up to the old mark: a target that
// continues a rebuild has made sure of that.
func (c *Core) rebuild(m *replication.Message, reply Reply) bool {
	most := c.applied
	if c.rec.Membership == replication.Rebuilding {
		most = c.rec.Base
	}
	snapshots, bad := m.SnapshotList()
	if m.Base > most || !c.canContinue(m) || bad != nil {
		return c.refuseInvalid(m, reply)
	}
	c.restore = nil
	if err := c.keep(m.Base); err != nil {
		c.setFailed(fmt.Errorf("keep the state before the rebuild: %w", err))
		reply(c.state())
		return false
	}
	c.rec.Membership, c.rec.Base, c.rec.Suspect, c.rec.History = replication.Rebuilding, m.Base, false, m.History
	c.rec.Copied, c.rec.Floor, c.rec.Exact = m.Extent.Len, m.Floor, false
	var err error
	if !mutant.On(mutant.RebuildUnmarked) {
		err = c.persist()
	}
	if err == nil {
		err = c.rebase(m, snapshots)
	}
	if err != nil {
		c.setFailed(fmt.Errorf("start the rebuild: %w", err))
		reply(c.state())
		return false
	}
	c.tail.clear()
	c.setApplied(m.Seq)
	c.forgetSnapshots()
	c.changed(&replication.Message{ID: m.ID, Base: m.Base}, reply)
	return true
}

// canContinue checks where a rebuild is to continue.
func (c *Core) canContinue(m *replication.Message) bool {
	known := c.state()
	return len(m.History) > 0 && m.History.Valid() && m.Extent.Off == 0 &&
		(m.Extent.Len == 0 || m.Extent.Len == known.Extent.Len && m.Floor <= known.Floor)
}

// changed lists what changed after the operation Base: up to now, or up to the snapshot
// Seq.
func (c *Core) changed(m *replication.Message, reply Reply) {
	id, part, span, horizon := m.ID, m.Extent, store.Span{Since: m.Base, Snapshot: m.Seq}, c.rec.Horizon
	lost := c.lostAtEnds(span) // before the store lists: a later repair would be in neither
	c.onStore(func(s store.Store) {
		m := replication.Message{Type: replication.Extents, ID: id, Flags: replication.FlagTraced}
		var err error
		m.Extents, m.Base, err = listSpan(s, span, horizon)
		if err != nil {
			m.Code, m.Text = snapshotCode(err), err.Error()
		}
		if m.Base != 0 {
			m.Extents = lost.With(m.Extents...)
		}
		m.Extents = fitted(m.Extents, part)
		reply(m)
	})
}

// fitted makes a list fit into a message. If only a part is asked for, the target can ask
// again. Then all extents stay exact but the last one, which stands for the rest.
func fitted(all block.Set, part block.Extent) block.Set {
	const most = replication.MaxExtents
	if part.Len == 0 {
		return all.Coarse(most)
	}
	if all = all.Within(part); len(all) > most {
		all[most-1].Len = all[len(all)-1].End() - all[most-1].Off
		return all[:most]
	}
	return all
}

// copied records how far a rebuild has come.
func (c *Core) copied(m *replication.Message, reply Reply) bool {
	if c.rec.Membership != replication.Rebuilding || m.Extent.Off != 0 || m.Extent.Len < c.rec.Copied || m.Extent.Len > c.store.Info().Size {
		return c.refuseInvalid(m, reply)
	}
	c.rec.Copied, c.rec.Floor, c.rec.Exact = m.Extent.Len, 0, true
	c.inheritHorizon(m)
	return c.persistAndAnswer(m, reply)
}

// takeTurn answers whether a rebuild may begin now. If the turns cannot be asked, it may.
func (c *Core) takeTurn(m *replication.Message, reply Reply) {
	r := replication.Message{Type: replication.Done, ID: m.ID}
	if c.turn == nil && c.cfg.Turns != nil {
		release, ok, err := c.cfg.Turns.Take()
		switch {
		case err != nil:
			c.log.Warn("cannot ask for a turn to be rebuilt; the rebuild begins at once", "err", err)
		case ok:
			c.turn = release
		case m.Flags&replication.FlagUrgent == 0:
			r.Code = replication.ErrTurn
		}
	}
	reply(r)
}

func (c *Core) endTurn() {
	if c.turn != nil {
		c.turn()
		c.turn = nil
	}
}

// Ended tells the Core that a connection has ended: other replicas may be rebuilt now.
func (c *Core) Ended(conn ConnID) {
	if c.Current(conn) {
		c.thaw()
	}
	if c.Current(conn) && !mutant.On(mutant.TurnKept) {
		c.endTurn()
	}
}
