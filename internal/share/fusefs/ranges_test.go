//go:build linux

package fusefs

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/share/nfs"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// What is reclaimed must be what the server had.
func TestRangesAgreeWithEachByte(t *testing.T) {
	const size = 24
	random := rand.New(rand.NewPCG(seedtest.Choose(t), 0))
	kind := map[bool]byte{false: 'r', true: 'w'}
	var all ranges
	var want [size]byte
	for range 5000 {
		r := nfs.Range{First: random.Uint64N(size), Last: nfs.EndOfFile, Exclusive: random.IntN(2) == 0}
		if last := r.First + random.Uint64N(8); last < size-1 {
			r.Last = last
		}
		next := kind[r.Exclusive]
		if random.IntN(3) == 0 {
			all, next = all.without(r), 0
		} else {
			all = all.with(r)
		}
		for i := r.First; i <= min(r.Last, size-1); i++ {
			want[i] = next
		}
		var got [size]byte
		for _, have := range all {
			for i := have.First; i <= min(have.Last, size-1); i++ {
				got[i] += kind[have.Exclusive]
			}
		}
		if got != want {
			t.Fatalf("%v is %q, want %q", all, got, want)
		}
	}
}

func TestCacheIsKeptOnlyWhenTheChangeHasSettled(t *testing.T) {
	var c cacheAge
	now := time.Now()
	for i, open := range []struct {
		change uint64
		after  time.Duration
		keep   bool
	}{{1, 0, false}, {1, time.Millisecond, false}, {1, time.Hour, false}, {1, 0, true}, {2, time.Hour, false}, {2, 0, false}} {
		if now = now.Add(open.after); c.isCurrent(open.change, now) != open.keep {
			t.Errorf("open %d: want %v", i, open.keep)
		}
	}
}
