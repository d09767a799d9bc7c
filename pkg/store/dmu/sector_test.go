//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

// badSector makes a sector below content in the file at path unreadable. Reads of it fail with
// e.
func badSector(t *testing.T, path string, content []byte, e syscall.Errno) {
	t.Helper()
	badSectorAt(t, path, findInExtent(t, path, content)[0], e)
}

func badSectorAt(t *testing.T, path string, at int64, e syscall.Errno) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	dmu.SetBadSector(f, at, e)
	t.Cleanup(func() { // the file of a later test may get the same inode
		dmu.SetBadSector(f, at, 0)
		f.Close()
	})
}

// TestUnreadableSector: whichever error a disk returns for a sector, one block is damaged, as
// with a wrong checksum.
func TestUnreadableSector(t *testing.T) {
	if runInChild(t) {
		return
	}
	for _, e := range []syscall.Errno{syscall.EIO, syscall.ENODATA, syscall.EREMOTEIO, syscall.EILSEQ, syscall.ETIMEDOUT} {
		t.Run(fmt.Sprint(int(e)), func(t *testing.T) {
			var o dmu.Options
			storetest.RunRot(t, storetest.Factory{
				Create: func(t *testing.T) store.Store {
					o = extent(t, storetest.Size)
					return create(t, o)
				},
				Reopen: func(t *testing.T, s store.Store) store.Store {
					if err := s.Close(); err != nil {
						t.Fatal(err)
					}
					return open(t, o)
				},
				Rot: func(t *testing.T, s store.Store, off uint64) store.Store {
					p := make([]byte, s.Info().BlockSize)
					if err := s.ReadAt(p, off); err != nil {
						t.Fatal(err)
					}
					if err := s.Close(); err != nil {
						t.Fatal(err)
					}
					badSector(t, o.Path, p, e)
					return open(t, o)
				},
			})
		})
	}
}

// TestUnreadableAmongReads: many blocks are read at once, which ZFS joins to a few reads. One
// block is unreadable, and only that one fails. A scrub names it.
func TestUnreadableAmongReads(t *testing.T) {
	const bs, blocks, bad = dmu.DefaultBlockSize, 128, 77
	o := extent(t, 64*mib)
	data := random(blocks * bs)
	s := create(t, o)
	mustApply(t, s, writeOp(1, 0, data))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	badSector(t, o.Path, data[bad*bs:][:bs], syscall.EIO)
	s = open(t, o)
	var wg sync.WaitGroup
	for i := range blocks {
		wg.Go(func() {
			p := make([]byte, bs)
			err := s.ReadAt(p, uint64(i)*bs)
			if (i == bad) != errors.Is(err, store.ErrCorrupt) || err == nil && !bytes.Equal(p, data[i*bs:][:bs]) {
				t.Errorf("block %d: %v", i, err)
			}
		})
	}
	wg.Wait()
	if err := s.ReadAt(make([]byte, len(data)), 0); !errors.Is(err, store.ErrCorrupt) {
		t.Errorf("read of all: %v", err)
	}
	if _, _, err := s.Rotten(); err != nil { // drop what the reads have found
		t.Fatal(err)
	}
	found, others := scrub(t, s)
	if want := (block.Extent{Off: bad * bs, Len: bs}); len(found) != 1 || found[0] != want || others != 0 {
		t.Errorf("the scrub found %v and %d others, want %v", found, others, want)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestUnmapOverBadSector: a large unmap ends within an unreadable block. It changes nothing,
// and can be repeated after a repair.
func TestUnmapOverBadSector(t *testing.T) {
	const bs, size = dmu.DefaultBlockSize, 128 * mib
	o := extent(t, size)
	data := random(bs)
	s := create(t, o)
	mustApply(t, s, writeOp(1, 0, data), writeOp(2, size-bs, random(512)))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	badSector(t, o.Path, data, syscall.EIO)
	s = open(t, o)
	unmap := store.Op{Kind: store.Unmap, Seq: 3, Extent: block.Extent{Off: 4096, Len: size - 4096}}
	var damage *store.CorruptError
	err := s.Apply([]store.Op{unmap})
	if !errors.As(err, &damage) || len(damage.Blocks) != 1 || damage.Blocks[0] != (block.Extent{Len: bs}) || s.Info().Mark != 2 {
		t.Fatalf("%v, and the mark is %d, want 2 and the damage of the first block", err, s.Info().Mark)
	}
	mustApply(t, s, store.Op{Kind: store.Write, Extent: block.Extent{Len: bs}, Data: make([]byte, bs)}, unmap)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestDiskErrorIsNoDamage: a read fails for a reason that is not the sector's, such as a lost
// link. The replay of a change to that block gives up nothing, even if it may.
func TestDiskErrorIsNoDamage(t *testing.T) {
	if runInChild(t) {
		return
	}
	record := func(c crashed) int64 { return findInExtent(t, c.o.Path, c.rots)[0] }
	for _, tc := range []struct {
		name      string
		noJournal bool
		find      func(crashed) int64
	}{
		{"journal", false, record},
		{"intent log", true, record},
		{"indirect block", true, func(c crashed) int64 { return firstParentAt(t, c.o) }},
	} {
		c := crash(t, tc.noJournal)
		t.Run(tc.name, func(t *testing.T) {
			badSectorAt(t, c.o.Path, tc.find(c), syscall.ENOLINK)
			o := c.o
			o.AcceptLoss = true
			s, err := dmu.Open(o)
			if err == nil {
				t.Errorf("opened with mark %d of %d", s.Info().Mark, c.mark)
				must(t, s.Close())
			} else if !errors.Is(err, store.ErrIO) || errors.Is(err, store.ErrCorrupt) {
				t.Errorf("%v, want store.ErrIO only", err)
			}
		})
		c.whole(t)
	}
}

// TestUnreadableLabel: the other three labels are enough.
func TestUnreadableLabel(t *testing.T) {
	o := made(t, 64*mib)
	for _, at := range []int64{0, 16 << 10, 128 << 10} {
		badSectorAt(t, o.Path, at, syscall.EIO)
		s, err := dmu.Open(o)
		if err != nil {
			t.Fatalf("open with an unreadable sector at %d: %v", at, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
