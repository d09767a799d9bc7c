//go:build cgo && linux

package dmu

/*
#include "shim.h"
#cgo noescape cask_away_ended
#cgo nocallback cask_away_ended
*/
import "C"

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"unsafe"
)

// calls are calls into C for which no goroutine waits there. A call into C keeps one of
// Go's processors, and a replica has one or two.
type calls struct {
	mu   sync.Mutex
	last uint64
	away map[uint64]func(answer) // by number; the functions do not block
}

// answer is the result of a call.
type answer struct {
	code C.int
	done int // operations performed
}

// calling has the calls of all stores.
var calling = calls{away: map[uint64]func(answer){}}

// watchCalls starts the goroutine that passes on answers, once per process.
var watchCalls = sync.OnceValue(func() error {
	fd, err := C.cask_away_event()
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
			calling.collect()
		}
	}()
	return nil
})

// away has a thread of C's do a call, and waits for it. words, and what pins has, stay pinned
// until the call has ended, even if it is given up because the pool is suspended.
func (s *Store) away(call C.cask_call, words []uint64, pins *runtime.Pinner) answer {
	var first *C.uint64_t
	if len(words) > 0 {
		first = (*C.uint64_t)(unsafe.Pointer(&words[0]))
		pins.Pin(first)
	}
	ended := make(chan answer, 1)
	s.calls.Add(1) // Close waits unless the pool is suspended
	inside := s.inside.begin()
	C.cask_start(s.vol, call, first, calling.begin(func(a answer) {
		pins.Unpin()
		s.inside.end(inside)
		ended <- a
		s.calls.Done()
	}))
	select {
	case a := <-ended:
		return a
	case <-s.suspended:
		return answer{code: C.CASK_SUSPENDED}
	}
}

// begin returns the number of a new call. then gets its answer.
func (g *calls) begin(then func(answer)) C.uint64_t {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.last++
	g.away[g.last] = then
	return C.uint64_t(g.last)
}

func (g *calls) end(number C.uint64_t, a answer) {
	g.mu.Lock()
	then := g.away[uint64(number)]
	delete(g.away, uint64(number))
	g.mu.Unlock()
	then(a)
}

// collect passes on the answers of the calls that have ended in C.
func (g *calls) collect() {
	var ended [64][C.CASK_AWAY_WORDS]C.uint64_t
	for {
		n := int(C.cask_away_ended(&ended[0][0], C.uint64_t(len(ended))))
		for _, w := range ended[:n] {
			g.end(w[0], answer{C.int(w[1]), int(w[2])})
		}
		if n < len(ended) {
			return
		}
	}
}
