package volume

import (
	"errors"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
)

// TestReleased: only a target that knows all older leases to be over lets the next one skip the wait.
func TestReleased(t *testing.T) {
	swapped := func(c *Core) { c.Swapped(c.now, nil) }
	leasing := func(c *Core) { swapped(c); c.phase, c.recovery.chosenAt = Leasing, c.now }
	serving := func(c *Core) { leasing(c); c.now += c.cfg.Timing.LeaseWait; c.recovery.advance() }
	for _, x := range []struct {
		name, before string // the holder
		until        func(*Core)
		want         bool
	}{
		{"the swap is in doubt", "old", func(c *Core) { c.Swapped(c.now, errors.New("away")) }, false},
		{"it fences", "old", swapped, false},
		{"it waits for the lease", "old", leasing, false},
		{"it serves", "old", serving, true},
		{"it has served, and acquires again", "old", func(c *Core) {
			serving(c)
			c.restart("test")
			c.recovery.start()
			c.Loaded(c.now, c.rec, nil)
		}, true},
		{"the record has no holder, but may be an old copy", "", swapped, false},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := New(Config{Instance: "t", Level: "quorum", Timing: DefaultTiming()})
			c.Start(1)
			c.Loaded(c.now, Record{Epoch: 3, Holder: x.before, Voters: ids{"r0", "r1", "r2"}, Initialized: true}, nil)
			x.until(c)
			c.Close(block.ErrClosed)
			if next, ok := c.Released(); ok != x.want || next.Holder != "" || next.Epoch <= 3 {
				t.Errorf("%+v, %v; want %v", next, ok, x.want)
			}
		})
	}
}
