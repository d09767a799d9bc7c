//go:build linux

package attach

import (
	"sync"

	"github.com/cask-storage/cask/pkg/block"
)

// commitWrites is how many writes before a flush still look like a commit.
const commitWrites = 4

// commits saves the flush of a commit its way to the target, by making the writes stable at
// once. The loop device passes no FUA on: it sends a write, and then a flush.
type commits struct {
	shared bool // other hosts write too, so each flush is needed, and FUA saves nothing

	mu       sync.Mutex
	writes   int    // since the last flush
	expected bool   // the last flush came after a few writes
	unstable uint64 // changes so far that have ended, and were not stable then
	flushed  uint64 // how many of them a flush has covered
	known    bool   // a flush has succeeded: nothing of an earlier attachment is left
}

// fua reports whether the next write should have FUA.
func (c *commits) fua() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes++
	return !c.shared && c.expected && c.writes <= commitWrites
}

// ended notes the end of a request, before the kernel hears of it.
func (c *commits) ended(r *block.Request, err error) {
	if r.Op != block.OpRead && r.Op != block.OpFlush && (!r.FUA || err != nil) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.unstable++
	}
}

// flush calls do, unless every change that has ended is stable.
func (c *commits) flush(do func() error) error {
	c.mu.Lock()
	covers, needed := c.unstable, c.shared || !c.known || c.unstable != c.flushed
	if c.writes > 0 {
		c.expected, c.writes = c.writes <= commitWrites, 0
	}
	c.mu.Unlock()
	if !needed {
		return nil
	}
	if err := do(); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flushed, c.known = max(c.flushed, covers), true
	return nil
}
