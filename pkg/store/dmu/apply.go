//go:build cgo && linux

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

// fewOps operations are performed by the thread that asks for them: it takes longer to
// wake another one.
const fewOps = 3

// applyPlain performs ops. It returns how many were performed.
func (s *Store) applyPlain(ops []store.Op) (int, C.int) {
	staying.free()
	done, e := 0, C.int(syscall.EAGAIN)
	if len(ops) <= fewOps {
		done, e = s.applyHere(ops)
	}
	if e == C.int(syscall.EAGAIN) {
		var more int
		more, e = s.applyAway(ops[done:])
		done += more
	}
	if e != C.CASK_SUSPENDED {
		w := s.words()
		s.mu.Lock()
		s.size, s.mark = uint64(w[0]), history.Seq(w[2])
		s.mu.Unlock()
	}
	return done, e
}

// applyHere performs ops, at least one, until one would block.
func (s *Store) applyHere(ops []store.Op) (int, C.int) {
	pins, done := new(runtime.Pinner), new(C.uint64_t)
	words := encode(ops, pins)
	e := s.guarded(func() C.int {
		defer pins.Unpin()
		return C.cask_apply(s.vol, (*C.uint64_t)(unsafe.Pointer(&words[0])), C.uint64_t(len(ops)), done, 0)
	})
	if e == C.CASK_SUSPENDED {
		leaveData(ops)
		return 0, e
	}
	staying.drop(words[int(*done)*C.CASK_OP_WORDS:])
	return int(*done), e
}

// applyAway has a thread of C's perform ops, at least one.
func (s *Store) applyAway(ops []store.Op) (int, C.int) {
	pins := new(runtime.Pinner)
	words := encode(ops, pins)
	a := s.away(C.cask_call{kind: C.CASK_CALL_APPLY, n: C.uint64_t(len(ops))}, words, pins)
	if a.code == C.CASK_SUSPENDED {
		leaveData(ops)
		return 0, a.code
	}
	staying.drop(words[a.done*C.CASK_OP_WORDS:])
	return a.done, a.code
}

// leaveData keeps the memory of ops from being used again: a call that was given up may still
// write it to the log.
func leaveData(ops []store.Op) {
	for i := range ops {
		if own := ops[i].Own; own != nil {
			own.Hold()
		}
	}
}

// encode writes ops as C expects them, and pins their data.
func encode(ops []store.Op, pins *runtime.Pinner) []uint64 {
	words := make([]uint64, 0, len(ops)*C.CASK_OP_WORDS)
	for i := range ops {
		o := &ops[i]
		var data, number uint64
		if len(o.Data) > 0 {
			if o.Own != nil && len(o.Data) >= stayMin && o.Own.Has(o.Data) {
				number = staying.hold(o.Own)
			} else {
				pins.Pin(&o.Data[0])
			}
			data = uint64(uintptr(unsafe.Pointer(&o.Data[0])))
		}
		words = append(words, kind(o.Kind), uint64(o.Seq), uint64(o.Base), o.Extent.Off, o.Extent.Len, data, number)
	}
	return words
}

func kind(k store.Kind) uint64 {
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
