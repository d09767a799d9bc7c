package replica

import (
	"fmt"
	"time"

	"github.com/cask-storage/cask/pkg/block"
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
