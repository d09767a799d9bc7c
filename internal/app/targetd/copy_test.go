package targetd

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
)

// serving is a target with its content, and without a frontend.
type serving struct {
	process
	stop func()
}

// serve runs a target until the test calls stop. Other targets can read its snapshots.
func (o restartable) serve(t *testing.T) serving {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	s := serving{process: o.newProcess(ctx, "test")}
	tg := s.target
	var wg sync.WaitGroup
	wg.Go(func() { // ends with ctx
		if err := tg.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	wg.Go(func() { s.serveSnapshots(ctx) }) // ends with ctx
	s.stop = func() {
		cancel()
		wg.Wait()
	}
	for {
		_, known, changed := s.content.Session()
		if known && s.content.Size() > 0 {
			return s
		}
		select {
		case <-changed:
		case <-time.After(waittest.Patience):
			t.Fatalf("the target does not serve: %+v", tg.Status())
		}
	}
}

// holds checks all that a device has.
func holds(t *testing.T, d block.Device, want []byte) {
	t.Helper()
	got := make([]byte, 1<<20)
	for off := 0; off < len(want); off += len(got) {
		e := block.Extent{Off: uint64(off), Len: uint64(len(got))}
		if err := blocktest.Do(d, &block.Request{Op: block.OpRead, Extent: e, Bufs: [][]byte{got}}); err != nil || !bytes.Equal(got, want[off:off+len(got)]) {
			t.Fatalf("the content at %v is not as expected: %v", e, err)
		}
	}
}

// TestCopy: a volume has the content of a snapshot and its own writes over it, while the target
// of the other volume restarts again and again, and after its own target has restarted. When
// everything is copied, the other volume is not needed any more.
func TestCopy(t *testing.T) {
	rng := rand.New(rand.NewPCG(seedtest.Choose(t), 2))
	first := newTarget(t, frontend.NVMe)
	l := listenLocal(t)
	first.Snapshots = l.Addr().String()
	l.Close()
	source := first.serve(t)
	want := make([]byte, testSize)
	seedtest.Fill(want, rng)
	write := func(d block.Device, off int, data []byte) {
		t.Helper()
		if err := blocktest.Write(d, uint64(off), data); err != nil {
			t.Fatal(err)
		}
	}
	for off := 0; off < testSize; off += 1 << 20 {
		write(source.content.Device(0), off, want[off:off+1<<20])
	}
	taken, err := source.content.TakeSnapshot(t.Context(), "one")
	if err != nil {
		t.Fatal(err)
	}
	write(source.content.Device(0), 0, make([]byte, 1<<20)) // not part of it

	second := newTarget(t, frontend.NVMe)
	second.Settings.Source = target.Source{Volume: first.Volume, Address: first.Snapshots, Seq: taken.Seq, Size: taken.Size}
	second.Settings.Size = taken.Size + second.Settings.Source.Head()
	var restarts sync.WaitGroup
	ending := make(chan struct{})
	restarts.Go(func() { // ends with ending
		for {
			select {
			case <-ending:
				source.stop()
				return
			case <-time.After(200 * time.Millisecond):
				source.stop()
				source = first.serve(t)
			}
		}
	})
	for round := range 3 {
		c := second.serve(t)
		d := c.content.Device(0)
		holds(t, d, want)
		for range 100 {
			off := rng.IntN(testSize/512-300) * 512
			data := bytes.Repeat([]byte{byte(rng.Uint32())}, (1+rng.IntN(300))*512)
			copy(want[off:], data)
			write(d, off, data)
		}
		holds(t, d, want)
		if round == 2 {
			if err := c.content.(*copied).now.Copy(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		c.stop()
	}
	close(ending)
	restarts.Wait()
	c := second.serve(t)
	defer c.stop()
	holds(t, c.content.Device(0), want)
	s, err := c.content.TakeSnapshot(t.Context(), "two")
	if err != nil || s.Size != taken.Size {
		t.Errorf("a snapshot of the copy: %+v, %v", s, err)
	}
	if p, err := c.content.Changed(t.Context(), store.Span{Snapshot: s.Seq}, 0); err != nil || !slices.Equal(p.Extents, block.Set{{Len: testSize}}) {
		t.Errorf("its blocks: %v, %v", p, err)
	}
	c.content.(*copied).from.ReadOnly = true
	if err := blocktest.Write(c.content.Device(0), 0, want[:512]); !errors.Is(err, block.ErrReadOnly) {
		t.Errorf("a write to a read-only copy: %v", err)
	}
}
