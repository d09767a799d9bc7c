//go:build cgo && linux

package dmu

// #include "shim.h"
import "C"

import (
	"runtime"
	"runtime/debug"
	"time"
)

// rest says when an idle store gives its memory back. Most volumes of a cluster are idle
// most of the time.
type rest struct {
	after time.Duration
	uses  uint64    // at the last look
	since time.Time // when uses changed last
	done  bool      // memory was given back since then
}

// look gets the number of uses so far. It reports whether it is time to give memory back.
func (r *rest) look(now time.Time, uses uint64) bool {
	if uses != r.uses || r.since.IsZero() {
		r.uses, r.since, r.done = uses, now, false
	}
	if r.done || now.Sub(r.since) < r.after {
		return false
	}
	r.done = true
	return true
}

// giveBack drops what can be read again. It may run at the same time as any call.
func (s *Store) giveBack() {
	staying.free()
	s.journal.GiveBack()
	C.cask_give_back(s.vol)
	runtime.GC() // pools of buffers are empty after two collections
	debug.FreeOSMemory()
}
