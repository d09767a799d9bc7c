//go:build caskzfs

package dmu

/*
#include "shim.h"
#cgo noescape cask_read_start
#cgo nocallback cask_read_start
*/
import "C"

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/cask-storage/cask/internal/sys/gotune"
)

// readBatcher collects the reads of several goroutines and starts them together. A goroutine that
// reads alone waits in C, because waking it would take longer.
type readBatcher struct {
	mu    sync.Mutex
	next  []*readRequest // to begin together
	busy  int            // reads that have begun and not ended
	ended time.Time      // when a read ended last

	past, left atomic.Uint64 // for tests: reads done here, and reads left to C.cask_read
}

// readRequest is the read of one goroutine.
type readRequest struct {
	vol  *C.cask_vol
	off  uint64
	p    []byte
	pins runtime.Pinner
	done chan bool // buffered; false: it is left to C.cask_read
	end  func(callResult)
}

// batchedReads batches the reads of all stores.
var batchedReads readBatcher

var spareReads = sync.Pool{New: func() any {
	r := &readRequest{done: make(chan bool, 1)}
	r.end = func(a callResult) { r.done <- a.code == 0 }
	return r
}}

// concurrentReadGap is shorter than a host's round trip from one read to its next. If a read
// begins within this time after another one ended, there is more than one reader.
const concurrentReadGap = 30 * time.Microsecond

// suspendedReadTimeout is how long a read may take after the pool was suspended. Most reads end: they
// wait for the disk, not for the pool.
const suspendedReadTimeout = time.Second

// read fills p, which is not empty, from offset off of s. EAGAIN means that the caller must use
// C.cask_read instead. After CASK_SUSPENDED, p may still be written to.
func (g *readBatcher) read(s *Store, p []byte, off uint64) C.int {
	r := spareReads.Get().(*readRequest)
	r.vol, r.off, r.p = s.vol, off, p
	r.pins.Pin(&p[0])
	g.mu.Lock()
	g.next = append(g.next, r)
	g.busy++
	first := len(g.next) == 1
	g.mu.Unlock()
	if first {
		runtime.Gosched() // other goroutines may be about to read
		g.startBatch()
	}
	defer s.stuckCalls.end(s.beginCall())
	var ok bool
	select {
	case ok = <-r.done:
	case <-s.suspended:
		select {
		case ok = <-r.done:
		case <-time.After(suspendedReadTimeout):
			return C.CASK_SUSPENDED // r stays with the call
		}
	}
	r.pins.Unpin()
	r.p = nil
	spareReads.Put(r)
	g.mu.Lock()
	g.busy--
	g.ended = time.Now()
	g.mu.Unlock()
	if ok {
		g.past.Add(1)
		return 0
	}
	g.left.Add(1)
	return C.int(syscall.EAGAIN)
}

// startBatch starts the queued reads.
func (g *readBatcher) startBatch() {
	g.mu.Lock()
	batch := g.next
	g.next = nil
	stay := C.int(0)
	if g.busy == 1 && time.Since(g.ended) > concurrentReadGap {
		stay = 1
	}
	g.mu.Unlock()
	for some := range slices.Chunk(batch, maxReaders) {
		beginReads(some, stay)
	}
}

// beginReads begins at most maxReaders.
func beginReads(batch []*readRequest, stay C.int) {
	var words [maxReaders][C.CASK_READ_WORDS]C.uint64_t
	var numbers [maxReaders]C.uint64_t
	for i, r := range batch {
		numbers[i] = inFlightCalls.register(r.end)
		words[i] = [...]C.uint64_t{
			C.uint64_t(uintptr(unsafe.Pointer(r.vol))), C.uint64_t(r.off), C.uint64_t(len(r.p)),
			C.uint64_t(uintptr(unsafe.Pointer(&r.p[0]))), numbers[i],
		}
	}
	gotune.Hold(func() { C.cask_read_start(&words[0][0], C.uint64_t(len(batch)), stay) })
	for i := range batch {
		if code := words[i][4]; code != C.CASK_ASYNC {
			inFlightCalls.complete(numbers[i], callResult{code: C.int(code)})
		}
	}
}
