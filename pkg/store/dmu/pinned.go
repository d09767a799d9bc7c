//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"runtime"
	"sync"

	"github.com/cask-storage/cask/pkg/block/buffer"
)

// minPinnedBytes is the size of the smallest write whose data is pinned. Less data is cheaper to
// copy.
const minPinnedBytes = 16 << 10

// pinnedBuffers holds the buffers that log records refer to, because C has no copy of them. ZFS
// drops a record once its data is in the pool or in the log on disk.
type pinnedBuffers struct {
	mu   sync.Mutex
	last uint64
	held map[uint64]*pinnedBuffer // by number
}

type pinnedBuffer struct {
	b    *buffer.Buffer
	pins runtime.Pinner
}

// pinned holds the buffers of all stores. ZFS may drop the last records of a store after its
// Close.
var pinned = pinnedBuffers{held: map[uint64]*pinnedBuffer{}}

// pinBuffer keeps the data of b unchanged and in place, and returns its number.
func (s *pinnedBuffers) pinBuffer(b *buffer.Buffer) uint64 {
	b.Hold()
	h := &pinnedBuffer{b: b}
	h.pins.Pin(&b.B[0])
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	s.held[s.last] = h
	return s.last
}

// unpinUnapplied releases the buffers of operations that were not applied.
func (s *pinnedBuffers) unpinUnapplied(words []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := C.CASK_OP_WORDS - 1; i < len(words); i += C.CASK_OP_WORDS {
		s.unpinLocked(words[i : i+1])
	}
}

// unpinFinished releases the buffers that C no longer needs.
func (s *pinnedBuffers) unpinFinished() {
	var numbers [64]uint64
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		n := int(C.cask_let_go((*C.uint64_t)(&numbers[0]), C.uint64_t(len(numbers))))
		if n == 0 {
			return
		}
		s.unpinLocked(numbers[:n])
	}
}

// unpinLocked releases the buffers with these numbers. mu is held.
func (s *pinnedBuffers) unpinLocked(numbers []uint64) {
	for _, n := range numbers {
		if h, ok := s.held[n]; ok {
			delete(s.held, n)
			h.pins.Unpin()
			h.b.Free()
		}
	}
}
