//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/pkg/store/dmu/internal/journal"
)

// idleTimer decides when an idle store releases its memory. Most volumes of a cluster are idle
// most of the time.
type idleTimer struct {
	after time.Duration
	uses  uint64    // at the last check
	since time.Time // when uses changed last
	done  bool      // memory was released since then
}

// shouldRelease takes the number of uses so far, and reports whether it is time to release memory.
func (r *idleTimer) shouldRelease(now time.Time, uses uint64) bool {
	if uses != r.uses || r.since.IsZero() {
		r.uses, r.since, r.done = uses, now, false
	}
	if r.done || now.Sub(r.since) < r.after {
		return false
	}
	r.done = true
	return true
}

// releaseMemory drops cached data. It may run concurrently with any call.
func (s *Store) releaseMemory() {
	pinned.unpinFinished()
	s.journal.ReleaseMemory()
	C.cask_give_back(s.vol)
	gotune.ReleaseMemory()
}

// restAfter is how long a store is not used before its watcher rests. By then the journal is
// written back. Only tests change it.
var restAfter = 2 * journal.MaxAge

// restFactor is how much longer the intervals of the watcher and the trimmer are during a rest.
const restFactor = 10

// chooseWatchInterval returns the period of the watcher's next check. The watcher rests while the
// store is not used and no call is in ZFS.
func (s *Store) chooseWatchInterval(idle *idleTimer) time.Duration {
	if !idle.since.IsZero() && time.Since(idle.since) >= restAfter {
		s.resting.Store(true) // first: a call that the next line misses then wakes the watcher
		if s.uses.Load() == idle.uses && !s.stuckCalls.running() {
			return restFactor * watchInterval
		}
	}
	s.resting.Store(false)
	return watchInterval
}

// wakeWatcher ends the watcher's rest, and reports whether there was one. The caller has already
// counted its use or its call.
func (s *Store) wakeWatcher() bool {
	if !s.resting.Load() {
		return false
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return true
}

// beginCall notes a call into ZFS. stuckCalls.end gets the result.
func (s *Store) beginCall() *atomic.Int64 {
	call := s.stuckCalls.begin()
	s.wakeWatcher()
	return call
}
