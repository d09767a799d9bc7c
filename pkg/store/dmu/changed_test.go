//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// An answer that would be too long gets coarser. It still covers all changes.
func TestChangedIsBounded(t *testing.T) {
	o := extent(t, 64*mib)
	o.BlockSize = 4096
	s := create(t, o)
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	var ops []store.Op
	for i := range uint64(1000) {
		ops = append(ops, writeOp(history.Seq(i+1), i*i%16000*4096, random(4096)))
	}
	if err := s.Apply(ops); err != nil {
		t.Fatal(err)
	}
	for _, limit := range []int{1, 2, 10, 500, 2000} {
		ext, err := s.ChangedAtMost(0, limit)
		if err != nil {
			t.Fatal(err)
		}
		if len(ext) > limit {
			t.Fatalf("%d extents, at most %d asked for", len(ext), limit)
		}
		for _, o := range ops {
			if !covered(ext, o.Extent) {
				t.Fatalf("%d extents, none covers %v", len(ext), o.Extent)
			}
		}
	}
}

func covered(ext []block.Extent, e block.Extent) bool {
	for _, x := range ext {
		if x.Off <= e.Off && e.End() <= x.End() {
			return true
		}
	}
	return false
}

// A range is written, unmapped as a whole, and written again in part. The holes next to the
// new block are reported, although ZFS has forgotten their birth.
func TestChangedAfterWholeUnmap(t *testing.T) {
	o := extent(t, 64*mib)
	s := create(t, o)
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	step := func(op store.Op) {
		t.Helper()
		if err := s.Apply([]store.Op{op}); err != nil {
			t.Fatal(err)
		}
		if err := s.SetMeta(nil); err != nil { // the next one is in another TXG
			t.Fatal(err)
		}
	}
	step(writeOp(1, 0, random(4*mib)))
	step(writeOp(2, 32*mib, random(mib)))
	step(store.Op{Kind: store.Unmap, Seq: 3, Extent: block.Extent{Len: 64 * mib}})
	step(writeOp(4, mib, random(8192)))
	ext, err := s.Changed(2)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []block.Extent{{Off: 0, Len: 4 * mib}, {Off: 32 * mib, Len: mib}} {
		if !covered(ext, e) {
			t.Errorf("changed %v does not cover the unmapped %v", ext, e)
		}
	}
}

// A sector reads as one write left it, never as a mixture of two.
func TestSectorsAreAtomic(t *testing.T) {
	s := create(t, extent(t, mib))
	var readers sync.WaitGroup
	stop := make(chan struct{})
	for range 4 {
		readers.Go(func() {
			p := make([]byte, 512)
			for {
				select {
				case <-stop:
					return
				default:
				}
				if err := s.ReadAt(p, 4096); err != nil {
					t.Error(err)
					return
				}
				if bytes.Count(p, p[:1]) != len(p) {
					t.Error("a sector was torn")
					return
				}
			}
		})
	}
	for i := range 2000 {
		if err := s.Apply([]store.Op{writeOp(history.Seq(i+1), 0, bytes.Repeat([]byte{byte(i)}, 8192))}); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	readers.Wait()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// A rebuild copies zeroes over most of a volume. Small changes in that range, more than the mark
// record has room for, do not make all of it count as changed again.
func TestLargeGhostStaysOld(t *testing.T) {
	const bs, places = dmu.DefaultBlockSize, 200
	s := create(t, extent(t, 1024*mib))
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	copied := block.Extent{Len: 1024 * mib}
	ops := []store.Op{{Kind: store.Unmap, Extent: copied}, {Kind: store.Snapshot, Seq: 1, Name: "rebuilt"}}
	place := func(i uint64) block.Extent { return block.Extent{Off: 512*mib + 2*i*bs, Len: bs} }
	for i := range uint64(places) {
		ops = append(ops, store.Op{Kind: store.Unmap, Extent: place(i)})
	}
	if err := s.Apply(ops); err != nil {
		t.Fatal(err)
	}
	if ext, err := s.Changed(0); err != nil || block.Set(ext).Bytes() != copied.Len {
		t.Errorf("changed since 0: %v, %v, want %v", ext, err, copied)
	}
	ext, err := s.Changed(1)
	if n := block.Set(ext).Bytes(); err != nil || n > 16*mib {
		t.Errorf("%d bytes have changed since the snapshot: %v", n, err)
	}
	for i := range uint64(places) {
		if !covered(ext, place(i)) {
			t.Fatalf("changed %v lacks %v", ext, place(i))
		}
	}
}

// A rebuild copies the result of a trim: more holes than the mark record has ghosts. The data
// between them has not changed. If it were listed, the next rebuild would store it once more for
// each snapshot, and an incremental backup would be a full one.
func TestJoinedGhostsListNoOldData(t *testing.T) {
	const bs, size = dmu.DefaultBlockSize, 16 * mib
	s := create(t, extent(t, 64*mib))
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	var ops, copies []store.Op
	var want block.Set
	for off := uint64(0); off < size; off += 4 * bs {
		ops = append(ops, writeOp(history.Seq(len(ops)+1), off, random(3*bs)))
		want = append(want, block.Extent{Off: off + 3*bs, Len: bs})
		copies = append(copies, store.Op{Kind: store.Unmap, Extent: want[len(want)-1]})
	}
	first := history.Seq(len(ops) + 1)
	ops = append(ops, store.Op{Kind: store.Snapshot, Seq: first, Name: "first"}, store.Op{Kind: store.Rebase, Seq: first + 9, Base: first})
	ops = append(append(ops, copies...), store.Op{Kind: store.Snapshot, Seq: first + 10, Name: "second"})
	if err := s.Apply(ops); err != nil {
		t.Fatal(err)
	}
	then, errThen := s.ChangedIn(store.Span{Since: first, Snapshot: first + 10})
	now, errNow := s.Changed(first)
	if err := errors.Join(errThen, errNow); err != nil {
		t.Fatal(err)
	}
	for _, ext := range []block.Set{then, now} {
		if got := ext.Within(block.Extent{Len: size}); !slices.Equal(got, want) {
			t.Errorf("%d bytes in %d extents are listed, want %d in %d", got.Bytes(), len(got), want.Bytes(), len(want))
		}
	}
}
