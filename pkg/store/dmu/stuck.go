package dmu

import (
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/store"
)

// stuckAfter is the number of the watcher's checks in a round, which is a minute. Only tests
// change it.
var stuckAfter = 600

// errStuck means that calls were abandoned although the disk has answered all requests. It is
// of class store.ErrSuspended.
var errStuck error = stuckError{}

type stuckError struct{}

func (stuckError) Error() string {
	return "a call has waited for more than a minute in which the disk had nothing to do: ZFS is stuck, restart the replica"
}

func (stuckError) Is(class error) bool { return class == store.ErrSuspended }

// stuckDetector finds a call that never ends. Such a call began in one round, and is still running
// at the end of the next round, in which the disk was idle. A slow disk is never idle. Rounds are
// counted in the watcher's checks, not in time: a process that was stopped for a while is not
// stuck.
type stuckDetector struct {
	round atomic.Uint32
	calls [2]atomic.Int64 // by the round in which they began, modulo two

	isStuck atomic.Bool

	// only the watcher uses these
	looks  int
	before ioState
	busy   bool // the disk had something to do in this round
}

// ioState says how many requests to extents have begun and ended.
type ioState struct{ begun, ended uint64 }

// begin notes a call. end gets what begin has returned.
func (i *stuckDetector) begin() *atomic.Int64 {
	c := &i.calls[i.round.Load()%2]
	c.Add(1)
	return c
}

func (i *stuckDetector) end(c *atomic.Int64) { c.Add(-1) }

// running reports whether there is a call.
func (i *stuckDetector) running() bool { return i.calls[0].Load() > 0 || i.calls[1].Load() > 0 }

// checkStuck reports whether a call is stuck. The watcher calls it at each check.
func (i *stuckDetector) checkStuck(now ioState) bool {
	i.busy = i.busy || now != i.before || now.begun != now.ended
	i.before = now
	if i.looks++; i.looks < stuckAfter {
		return false
	}
	earlier := &i.calls[(i.round.Load()+1)%2]
	if !i.busy && earlier.Load() > 0 {
		i.isStuck.Store(true)
		return true
	}
	i.looks, i.busy = 0, false
	i.round.Add(1)
	return false
}
