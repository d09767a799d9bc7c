//go:build caskzfs

package dmu

// #include <stdlib.h>
// #include "shim.h"
import "C"

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/pkg/block/buffer"
	"github.com/cask-storage/cask/pkg/store"
)

// watchInterval is how often the watcher checks the pool and its file. Calls fail this long after
// the pool is suspended. Only tests change it.
var watchInterval = 100 * time.Millisecond

// startWatcher starts the goroutine that monitors the pool. All calls are abandoned once the pool
// is suspended, its file is gone, or a call is stuck.
func (s *Store) startWatcher() {
	s.watcher.Go(func() { // owned by s, ended by Close
		idle := idleTimer{after: s.opt.Idle}
		for {
			select {
			case <-s.stop:
				return
			case <-s.wake:
			case <-gotune.NextTick(s.chooseWatchInterval(&idle)):
			}
			lost := s.checkExtentFile()
			if lost == nil && s.stuckCalls.checkStuck(extentIO()) {
				lost = errStuck
			}
			if lost != nil {
				_ = s.recordFailure(lost)
			}
			if lost != nil || C.cask_suspended(s.vol) != 0 {
				close(s.suspended)
				return
			}
			s.journal.Tick(time.Now())
			if idle.shouldRelease(time.Now(), s.uses.Load()) {
				s.releaseMemory()
			}
		}
	})
}

// extentIO counts the requests to extents so far.
func extentIO() ioState {
	var w [2]C.uint64_t
	C.cask_io_state(&w[0])
	return ioState{uint64(w[0]), uint64(w[1])}
}

// Err implements store.Checker.
func (s *Store) Err() error {
	select {
	case <-s.suspended:
		return s.newCallError("use", C.CASK_SUSPENDED)
	default:
		return s.journal.Err()
	}
}

// newCallError returns the error of operation what, or nil if e is 0. For a suspended pool it
// names the cause.
func (s *Store) newCallError(what string, e C.int) error {
	if e != C.CASK_SUSPENDED {
		return newExtentError(what, s.opt.Path, e)
	}
	if lost := s.checkExtentFile(); lost != nil { // the watcher may not have checked yet
		return fmt.Errorf("%s: %w", what, lost)
	}
	if s.stuckCalls.isStuck.Load() {
		return newExtentError(what, s.opt.Path, C.CASK_STUCK)
	}
	err := newExtentError(what, s.opt.Path, e)
	path := C.CString(s.opt.Path)
	defer C.free(unsafe.Pointer(path))
	if cause := classifyErrno(C.cask_io_error(path)); cause != nil {
		return fmt.Errorf("%w: the file under it failed: %w", err, cause)
	}
	return fmt.Errorf("%w: %w", err, errMetadata)
}

// callGuarded runs a call that would block forever if the pool were suspended. In that case it
// abandons the call with its goroutine and thread: only a new process can use such a pool. The
// call must write only to its own memory.
func (s *Store) callGuarded(call func() C.int) C.int {
	select {
	case <-s.suspended:
		return C.CASK_SUSPENDED // otherwise each call could cost a thread
	default:
	}
	done := make(chan C.int, 1)
	s.calls.Add(1)
	go func() { // owned by s; Close waits unless the pool is suspended
		defer s.calls.Done()
		defer s.stuckCalls.end(s.beginCall())
		gotune.Hold(func() { done <- call() })
	}()
	select {
	case e := <-done:
		return e
	case <-s.suspended:
		return C.CASK_SUSPENDED
	}
}

// readViaBuffer fills p with a call that reads. The call gets its own buffer, because it may still
// write to it after it was abandoned.
func (s *Store) readViaBuffer(p []byte, call func(to unsafe.Pointer) C.int) C.int {
	s.uses.Add(1)
	own := buffer.Get(len(p))
	e := s.callGuarded(func() C.int { return call(unsafe.Pointer(&own.B[0])) })
	if e == C.CASK_SUSPENDED {
		return e
	}
	copy(p, own.B)
	own.Free()
	if s.isCorrupt(e) {
		return errCksum
	}
	return e
}

// isAbandoned reports whether the call that returned e may still be running in ZFS.
func isAbandoned(e C.int) bool { return e == C.CASK_SUSPENDED || e == C.CASK_STUCK }

// closeAll closes everything that is open in ZFS. Like other calls, it may be abandoned.
func (s *Store) closeAll() C.int {
	select {
	case <-s.suspended: // abandoned calls never end
		return C.CASK_SUSPENDED
	default:
	}
	return callUnlessSuspended(func() C.int {
		if C.cask_suspended(s.vol) != 0 { // callUnlessSuspended only sees later suspensions
			return C.CASK_SUSPENDED
		}
		s.calls.Wait()
		s.closeSnapshots()
		e := s.closeFrozen()
		s.closeKept()
		if end := C.cask_close(s.vol); e == 0 {
			e = end
		}
		return e
	})
}

var _ store.Checker = (*Store)(nil)
