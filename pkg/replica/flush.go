package replica

import (
	"fmt"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// flush makes everything stable that was applied.
func (c *Core) flush(id uint64, reply Reply) {
	c.mu.Lock()
	c.pending.flushed = true
	c.mu.Unlock()
	c.onStore(func(s store.Store) {
		m := replication.Message{Type: replication.Done, ID: id}
		if err := c.flushStore(s); err != nil {
			m.Code, m.Text = codeOf(err), err.Error()
		}
		reply(m)
	})
}

func (c *Core) flushStore(s store.Store) error {
	if mutant.On(mutant.FlushInMemory) {
		return nil
	}
	defer c.latencies.Since(block.OpFlush, time.Now())
	err := s.Flush()
	if err != nil {
		c.failLater(fmt.Errorf("flush: %w", err))
	}
	return err
}

// stableAnswer is the acknowledgement that waits for the next flush. It covers all earlier ones.
type stableAnswer struct {
	seq      history.Seq
	reply    Reply // nil: none waits
	flushing bool
}

func wantStable(ms []replication.Message) bool {
	for i := range ms {
		if ms[i].Type != replication.Apply || ms[i].Flags&replication.FlagStable == 0 {
			return false
		}
	}
	return true
}

// ackStable acknowledges operations that are applied, once they are stable. The replica takes
// further requests meanwhile, and these share the next flush.
func (c *Core) ackStable(seq history.Seq, reply Reply) {
	c.mu.Lock()
	flushing := c.stable.flushing
	c.stable = stableAnswer{seq, reply, true}
	c.mu.Unlock()
	if !flushing {
		c.onStore(c.answerStable)
	}
}

// answerStable flushes while an answer waits. After an error there is none again: the replica ends.
func (c *Core) answerStable(s store.Store) {
	for {
		c.mu.Lock()
		a := c.stable
		c.stable = stableAnswer{flushing: a.reply != nil}
		c.mu.Unlock()
		if a.reply == nil || !mutant.On(mutant.StableUnflushed) && c.flushStore(s) != nil {
			return
		}
		a.reply(replication.Message{Type: replication.Applied, Flags: replication.FlagStable, Seq: a.seq})
	}
}
