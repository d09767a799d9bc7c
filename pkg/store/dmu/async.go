//go:build caskzfs

package dmu

/*
#include "shim.h"
#cgo noescape cask_async_ended
#cgo nocallback cask_async_ended
*/
import "C"

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"unsafe"
)

// asyncCalls tracks the calls that run on C threads. A goroutine that waited in C would occupy one
// of Go's processors, and a replica has only one or two.
type asyncCalls struct {
	mu      sync.Mutex
	last    uint64
	pending map[uint64]func(callResult) // by number; the functions do not block
}

// callResult is the result of an asynchronous call.
type callResult struct {
	code C.int
	done int // operations performed
}

// inFlightCalls tracks the asynchronous calls of all stores.
var inFlightCalls = asyncCalls{pending: map[uint64]func(callResult){}}

// watchCalls starts the goroutine that delivers the results of calls, once per process.
var watchCalls = sync.OnceValue(func() error {
	fd, err := C.cask_async_event()
	if fd < 0 {
		return fmt.Errorf("eventfd: %w", err)
	}
	f := os.NewFile(uintptr(fd), "eventfd")
	go func() { // ends with the process
		var count [8]byte
		for {
			if _, err := f.Read(count[:]); err != nil {
				panic(fmt.Sprintf("eventfd of calls: %v", err))
			}
			inFlightCalls.deliverResults()
		}
	}()
	return nil
})

// callAsync runs a call on a C thread and waits for its result. words and the memory in pins stay
// pinned until the call ends, even if it is abandoned because the pool is suspended.
func (s *Store) callAsync(call C.cask_call, words []uint64, pins *runtime.Pinner) callResult {
	var first *C.uint64_t
	if len(words) > 0 {
		first = (*C.uint64_t)(unsafe.Pointer(&words[0]))
		pins.Pin(first)
	}
	ended := make(chan callResult, 1)
	s.calls.Add(1) // Close waits unless the pool is suspended
	inside := s.beginCall()
	C.cask_start(s.vol, call, first, inFlightCalls.register(func(a callResult) {
		pins.Unpin()
		s.stuckCalls.end(inside)
		ended <- a
		s.calls.Done()
	}))
	select {
	case a := <-ended:
		return a
	case <-s.suspended:
		return callResult{code: C.CASK_SUSPENDED}
	}
}

// register returns the number of a new call. then is called with its result.
func (g *asyncCalls) register(then func(callResult)) C.uint64_t {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.last++
	g.pending[g.last] = then
	return C.uint64_t(g.last)
}

func (g *asyncCalls) complete(number C.uint64_t, a callResult) {
	g.mu.Lock()
	then := g.pending[uint64(number)]
	delete(g.pending, uint64(number))
	g.mu.Unlock()
	then(a)
}

// deliverResults passes each call that has ended in C to its callback.
func (g *asyncCalls) deliverResults() {
	var ended [64][C.CASK_ASYNC_WORDS]C.uint64_t
	for {
		n := int(C.cask_async_ended(&ended[0][0], C.uint64_t(len(ended))))
		for _, w := range ended[:n] {
			g.complete(w[0], callResult{C.int(w[1]), int(w[2])})
		}
		if n < len(ended) {
			return
		}
	}
}
