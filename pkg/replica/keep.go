package replica

import (
	"errors"
	"fmt"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// Before a member is rebuilt, its store keeps the state that the rebuild gives up.
// Until the rebuild ends, the replica acknowledges nothing. So the kept state counts as
// if no rebuild had begun: if the other replicas lose too much, this one returns to it.
// Only its promises are not taken back.

const (
	returnChunk = 256 << 10 // bytes that are restored at once
	returnStep  = 8 << 20   // bytes that are restored for each Return message
)

// kept is the state that the store keeps.
type kept struct {
	mark history.Seq
	size uint64
	rec  record
}

// restore is a return to the kept state that is under way.
type restore struct {
	listed bool // todo is known; guarded by Core.mu until it is true
	todo   []block.Extent
	lost   block.Set // of the kept state
}

// openKept reads the kept state. It drops one that has no meaning: the rebuild had not
// begun yet, or had ended.
func (c *Core) openKept() error {
	k, ok := c.store.Kept()
	if !ok || !c.rec.Kept {
		c.rec.Kept = false
		return c.store.DropKept()
	}
	rec, err := unmarshalRecord(k.Meta, c.cfg.Identity)
	c.kept = &kept{k.Mark, k.Size, rec}
	return err
}

// keep has the store keep its state before a rebuild that begins at base.
func (c *Core) keep(base history.Seq) error {
	if c.rec.Membership != replication.Member {
		c.rec.KeptBase = min(c.rec.KeptBase, base)
		return nil
	}
	c.rec.Kept, c.rec.KeptBase = false, base
	if err := c.persist(); err != nil { // the stored record may lack the latest losses
		return err
	}
	_, has := c.store.Kept()
	if mutant.On(mutant.KeepForgotten) {
		return nil
	}
	if !has || !mutant.On(mutant.KeepForEver) {
		err := c.store.Keep()
		if errors.Is(err, store.ErrNoSpace) {
			c.log.Warn("no space to keep the state before the rebuild; until the rebuild ends, this replica does not count", "err", err)
			return nil
		}
		if err != nil {
			return err
		}
	}
	c.rec.Kept = true
	return c.openKept()
}

// dropKept drops the kept state. The stored record must not refer to it any more.
func (c *Core) dropKept() {
	c.kept, c.restore = nil, nil
	if mutant.On(mutant.KeepForEver) {
		return
	}
	if err := c.store.DropKept(); err != nil {
		c.setFailed(fmt.Errorf("drop the state that was kept during the rebuild: %w", err))
	}
}

// dropKeptForSpace drops the kept state when err says that a rebuild has no space. With
// the kept state the rebuild could never end.
func (c *Core) dropKeptForSpace(err error) {
	if !errors.Is(err, store.ErrNoSpace) || errors.Is(err, errNoRoom) || c.kept == nil || c.restore != nil {
		return
	}
	c.log.Warn("no space for the rebuild: dropping the state that was kept; until the rebuild ends, this replica does not count")
	if err := c.store.DropKept(); err != nil {
		c.log.Warn("cannot drop the kept state", "err", err)
	}
}

// describeKept adds the kept state to the State message of a replica that is rebuilt.
func (c *Core) describeKept(m *replication.Message) {
	if c.kept == nil {
		return
	}
	m.Flags |= replication.FlagKept
	m.Epoch, m.Base = c.kept.rec.History.At(c.kept.mark).Last(), c.kept.mark
	if c.kept.rec.Suspect {
		m.Flags |= replication.FlagSuspect
	}
}

// returnToKept does one step of the return to the kept state: first it lists what has
// changed, then it restores that, then the replica is a member again. The replica does
// not count before. After an interruption at any point, it returns again, or is rebuilt
// from the lowest base.
func (c *Core) returnToKept(m *replication.Message, reply Reply) bool {
	if c.rec.Membership != replication.Rebuilding || c.kept == nil {
		return c.refuseInvalid(m, reply)
	}
	if !c.changesListed() {
		return c.listChanges(m, reply)
	}
	r := c.restore
	if mutant.On(mutant.ReturnHalf) {
		r.todo = r.todo[:len(r.todo)/2]
	}
	for done := uint64(0); done < returnStep && len(r.todo) > 0; {
		e := &r.todo[0]
		piece := block.Extent{Off: e.Off, Len: min(e.Len, returnChunk)}
		if err := c.restoreContent(piece); err != nil {
			c.setFailed(fmt.Errorf("restore %v from the kept state: %w", piece, err))
			reply(c.state())
			return false
		}
		done += piece.Len
		if e.Off, e.Len = piece.End(), e.Len-piece.Len; e.Len == 0 {
			r.todo = r.todo[1:]
		}
	}
	if len(r.todo) > 0 {
		reply(replication.Message{Type: replication.Done, ID: m.ID})
		return true
	}
	if err := c.finishReturn(); err != nil {
		c.setFailed(fmt.Errorf("return to the kept state: %w", err))
	}
	reply(c.state())
	return c.rec.Membership != replication.Failed
}

func (c *Core) changesListed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.restore != nil && c.restore.listed
}

// listChanges begins a return. From here on the record's progress of the rebuild is void.
func (c *Core) listChanges(m *replication.Message, reply Reply) bool {
	c.rec.Base, c.rec.Copied, c.rec.Floor, c.rec.Exact = c.rec.KeptBase, 0, 0, false
	err := c.persist()
	if err == nil {
		err = c.restoreSize()
	}
	if err != nil {
		c.setFailed(fmt.Errorf("return to the kept state: %w", err))
		reply(c.state())
		return false
	}
	r, id, all := &restore{}, m.ID, block.Extent{Len: c.kept.size}
	c.restore = r
	c.onStore(func(s store.Store) {
		answer := replication.Message{Type: replication.Done, ID: id}
		list, err := s.ChangedSinceKeep()
		if err != nil {
			answer.Code, answer.Text = codeOf(err), err.Error()
		} else {
			c.mu.Lock()
			r.todo, r.listed = block.Set(list).Within(all), true
			c.mu.Unlock()
		}
		reply(answer)
	})
	return true
}

// restoreSize makes the volume large enough for the kept state, and empties what is
// beyond it. The kept size itself comes back with the mark, at the end.
func (c *Core) restoreSize() error {
	size := c.kept.size
	if size <= c.store.Info().Size {
		return c.clearBeyond(size)
	}
	if err := c.makeRoom(c.store, size); err != nil {
		return err
	}
	defer c.forgetSnapshots()
	base := min(c.rec.Base, c.applied)
	return c.store.Apply([]store.Op{{Kind: store.Rebase, Seq: c.applied, Base: base, Extent: block.Extent{Len: size}}})
}

// restoreContent gives e its kept content. Blocks that cannot be read are lost.
func (c *Core) restoreContent(e block.Extent) error {
	op := store.Op{Kind: store.Write, Extent: e, Data: make([]byte, e.Len)}
	err := c.store.ReadKept(op.Data, e.Off)
	if errors.Is(err, store.ErrCorrupt) {
		err = c.readKeptBlocks(&op)
	}
	if err != nil {
		return err
	}
	if replication.Zero(op.Data) {
		op.Kind, op.Data = store.Unmap, nil
	}
	_, err = c.applyToStore([]store.Op{op})
	return err
}

// readKeptBlocks reads the kept content block by block.
func (c *Core) readKeptBlocks(op *store.Op) error {
	bs := uint64(c.store.Info().BlockSize)
	for at := uint64(0); at < op.Extent.Len; at += bs {
		e := block.Extent{Off: op.Extent.Off + at, Len: min(bs, op.Extent.Len-at)}
		p := op.Data[at:][:e.Len]
		err := c.store.ReadKept(p, e.Off)
		if errors.Is(err, store.ErrCorrupt) {
			clear(p)
			c.restore.lost = c.restore.lost.With(e)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// finishReturn makes the replica the member that it was, except for its promises and
// for what it has lost.
func (c *Core) finishReturn() error {
	size := c.store.Info().Size
	if err := c.store.Return(); err != nil {
		return err
	}
	if mutant.On(mutant.ReturnSized) {
		_ = c.store.Apply([]store.Op{{Kind: store.Rebase, Seq: c.kept.mark, Base: c.kept.mark, Extent: block.Extent{Len: size}}})
	}
	rec := c.kept.rec
	if !mutant.On(mutant.ReturnUnpromised) {
		rec.Promised = c.rec.Promised
	}
	if mutant.On(mutant.ReturnHistory) {
		rec.History = c.rec.History
	}
	rec.Lost, rec.KeptBase, rec.Described = rec.Lost.With(c.restore.lost...), 0, c.rec.Described
	c.rec = rec
	if err := c.checkLost(); err != nil {
		return err
	}
	c.setApplied(c.kept.mark)
	c.limitHorizon()
	c.mu.Lock()
	c.lost, c.damage, c.lostIn = rec.Lost, c.damage.With(rec.Lost...), rec.LostIn
	c.losses++
	c.mu.Unlock()
	if err := c.persist(); err != nil {
		return err
	}
	c.tail.clear()
	c.forgetSnapshots()
	c.dropKept()
	return nil
}
