package origin

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
)

// held is a Source whose large reads wait for release.
type held struct {
	memory
	arrived chan int
	release chan struct{}
}

func (h held) ReadAt(ctx context.Context, p []byte, off uint64) error {
	if len(p) > Chunk {
		h.arrived <- len(p)
		<-h.release
	}
	return h.memory.ReadAt(ctx, p, off)
}

// Large reads are in flight together, hosts write meanwhile, and the answers do not overwrite that.
func TestRemoteCopyKeepsNoHostWaiting(t *testing.T) {
	const size = remoteInFlight * remoteAtOnce * Chunk
	rng := rand.New(rand.NewPCG(seedtest.Choose(t), 7))
	want := random(rng, size)
	source := held{bytes.Clone(want), make(chan int, remoteInFlight), make(chan struct{})}
	d := New(t.Context(), Config{Device: below(size, size), Source: source, Size: size, Remote: true})
	copied := make(chan error, 1)
	go func() { copied <- d.Copy(t.Context()) }() // ends after release
	waittest.For(t, "all reads are in flight", func() bool { return len(source.arrived) == remoteInFlight })
	if n := <-source.arrived; n != 1<<20 {
		t.Errorf("a read has %d bytes", n)
	}
	for range 50 {
		off, data := rng.IntN(size/512-8)*512, random(rng, 4096)
		copy(want[off:], data)
		if err := blocktest.Write(d, uint64(off), data); err != nil {
			t.Fatal(err)
		}
	}
	close(source.release)
	if err := <-copied; err != nil {
		t.Fatal(err)
	}
	same(t, d, want)
}

func TestRemoteCopyDuringWrites(t *testing.T) {
	const size = 6<<20 + 4096
	first := seedtest.Choose(t)
	for seed := first; seed < first+5; seed++ {
		rng := rand.New(rand.NewPCG(seed, 8))
		want := random(rng, size)
		clear(want[1<<20 : 3<<20])
		source := &sparse{memory: bytes.Clone(want), pageBytes: 3<<20 + 512, data: block.Set{{Len: 2 << 20}, {Off: 3 << 20, Len: size - 3<<20}}}
		own := below(size, size)
		d := New(t.Context(), Config{Device: own, Source: source, Size: size, Remote: true})
		var wg sync.WaitGroup
		wg.Go(func() { // ends with the copy
			if err := d.Copy(t.Context()); err != nil {
				t.Error(err)
			}
		})
		for range 10 {
			_, want = write(t, rng, d, want)
		}
		wg.Wait()
		same(t, New(t.Context(), Config{Device: own, Source: memory(nil), Size: size}), want)
	}
}

// Only the bad block becomes zeroes, and only on request.
func TestZeroUnreadable(t *testing.T) {
	const size, bad = 3 << 20, 21*Chunk + 8192
	want := random(rand.New(rand.NewPCG(9, 10)), size)
	cfg := Config{Device: below(size, size), Source: damaged{bytes.Clone(want), bad}, Size: size, Remote: true}
	d := New(t.Context(), cfg)
	err := d.Copy(t.Context())
	if left, _ := d.Left(); !errors.Is(err, block.ErrMedium) || left != Chunk {
		t.Fatalf("%d bytes are left: %v", left, err)
	}
	if lost, err := d.ZeroUnreadable(t.Context()); err != nil || !slices.Equal(lost, block.Set{{Off: bad, Len: lossUnit}}) {
		t.Fatalf("%v is given up: %v", lost, err)
	}
	if err := d.Copy(t.Context()); err != nil {
		t.Fatal(err)
	}
	clear(want[bad : bad+lossUnit])
	same(t, New(t.Context(), Config{Device: cfg.Device, Source: memory(nil), Size: size}), want)
}

// failing is a damaged source whose other reads can fail too.
type failing struct {
	damaged
	err *error
}

func (f failing) ReadAt(ctx context.Context, p []byte, off uint64) error {
	if *f.err != nil {
		return *f.err
	}
	return f.damaged.ReadAt(ctx, p, off)
}

// A source that is gone is not damaged: nothing is given up then.
func TestZeroUnreadableNeedsTheSource(t *testing.T) {
	const size = 1 << 20
	source := failing{damaged{make(memory, size), Chunk}, new(error)}
	d := New(t.Context(), Config{Device: below(size, size), Source: source, Size: size, Remote: true})
	_ = d.Copy(t.Context())
	*source.err = errGone
	if lost, err := d.ZeroUnreadable(t.Context()); !errors.Is(err, errGone) || len(lost) > 0 || len(d.Unreadable()) != 1 {
		t.Errorf("%v is given up, %v is unreadable: %v", lost, d.Unreadable(), err)
	}
}
