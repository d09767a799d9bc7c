//go:build caskzfs

package dmu

/*
#include "shim.h"

#cgo noescape cask_apply
#cgo nocallback cask_apply
*/
import "C"

import (
	"runtime"
	"syscall"
	"unsafe"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

// maxInlineOps is the largest batch that the calling thread applies itself: waking another thread
// would take longer.
const maxInlineOps = 3

// applyPlain performs ops. It returns how many were performed.
func (s *Store) applyPlain(ops []store.Op) (int, C.int) {
	pinned.unpinFinished()
	done, e := 0, C.int(syscall.EAGAIN)
	if len(ops) <= maxInlineOps {
		done, e = s.applyInline(ops)
	}
	if e == C.int(syscall.EAGAIN) {
		var more int
		more, e = s.applyAsync(ops[done:])
		done += more
	}
	if e != C.CASK_SUSPENDED {
		w := s.readInfo()
		s.mu.Lock()
		s.size, s.mark = uint64(w[0]), history.Seq(w[2])
		s.mu.Unlock()
	}
	return done, e
}

// applyInline applies ops on the calling thread until one would block. ops is not empty.
func (s *Store) applyInline(ops []store.Op) (int, C.int) {
	pins, done := new(runtime.Pinner), new(C.uint64_t)
	words := encodeOps(ops, pins)
	e := s.callGuarded(func() C.int {
		defer pins.Unpin()
		return C.cask_apply(s.vol, (*C.uint64_t)(unsafe.Pointer(&words[0])), C.uint64_t(len(ops)), done, 0)
	})
	if e == C.CASK_SUSPENDED {
		leakBuffers(ops)
		return 0, e
	}
	pinned.unpinUnapplied(words[int(*done)*C.CASK_OP_WORDS:])
	return int(*done), e
}

// applyAsync applies ops on a C thread. ops is not empty.
func (s *Store) applyAsync(ops []store.Op) (int, C.int) {
	pins := new(runtime.Pinner)
	words := encodeOps(ops, pins)
	a := s.callAsync(C.cask_call{kind: C.CASK_CALL_APPLY, n: C.uint64_t(len(ops))}, words, pins)
	if a.code == C.CASK_SUSPENDED {
		leakBuffers(ops)
		return 0, a.code
	}
	pinned.unpinUnapplied(words[a.done*C.CASK_OP_WORDS:])
	return a.done, a.code
}

// leakBuffers prevents the reuse of the buffers of ops: an abandoned call may still write them to
// the log.
func leakBuffers(ops []store.Op) {
	for i := range ops {
		if own := ops[i].Own; own != nil {
			own.Hold()
		}
	}
}

// encodeOps writes ops as C expects them, and pins their data.
func encodeOps(ops []store.Op, pins *runtime.Pinner) []uint64 {
	words := make([]uint64, 0, len(ops)*C.CASK_OP_WORDS)
	for i := range ops {
		o := &ops[i]
		var data, number uint64
		if len(o.Data) > 0 {
			if o.Own != nil && len(o.Data) >= minPinnedBytes && o.Own.Has(o.Data) {
				number = pinned.pinBuffer(o.Own)
			} else {
				pins.Pin(&o.Data[0])
			}
			data = uint64(uintptr(unsafe.Pointer(&o.Data[0])))
		}
		words = append(words, encodeKind(o.Kind), uint64(o.Seq), uint64(o.Base), o.Extent.Off, o.Extent.Len, data, number)
	}
	return words
}

func encodeKind(k store.Kind) uint64 {
	switch k {
	case store.Write:
		return C.CASK_OP_WRITE
	case store.Unmap:
		return C.CASK_OP_UNMAP
	case store.Rebase:
		return C.CASK_OP_REBASE
	case store.Resize:
		return C.CASK_OP_RESIZE
	}
	return 0
}
