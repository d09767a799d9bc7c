//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"math/rand"
	"os"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

const smallTable = 256 << 10

// spilling returns a new store with small tables, and room for spills.
func spilling(t *testing.T, size uint64) (*dmu.Store, dmu.Options) {
	t.Helper()
	defer dmu.SetTableSize(dmu.SetTableSize(smallTable))
	o := extent(t, size)
	must(t, os.Truncate(o.Path, int64(size+512*mib)))
	return create(t, o), o
}

// fillTables writes three tables at the start of the volume. Earlier writes leave both tables.
func fillTables(s *dmu.Store) (err error) {
	for i := uint64(0); i < 12 && err == nil; i++ {
		err = s.Apply([]store.Op{writeOp(s.Info().Mark+1, i*smallTable/4, random(smallTable/4))})
	}
	return err
}

// spilled applies a write, and has it spilled. It tries again if the pool has got it: ZFS may
// want its TXG at any time.
func spilled(t *testing.T, s *dmu.Store, off uint64, data func() []byte) []byte {
	t.Helper()
	for range 10 {
		must(t, s.Uncache())
		txg, last := s.TXG(), data()
		mustApply(t, s, writeOp(s.Info().Mark+1, off, last))
		must(t, fillTables(s))
		if s.Spilled() >= smallTable/2 && s.TXG() <= txg+1 {
			return last
		}
	}
	t.Fatal("nothing is spilled")
	return nil
}

func randomRecord() []byte { return random(8192) }

// Readers see what was written last, in a table, spilled, or in the pool. Nothing leaks.
func TestReadsBesideSpills(t *testing.T) {
	if runInChild(t) {
		return
	}
	s, o := spilling(t, versionSize)
	v, rng, most := &versioned{s: s}, rand.New(rand.NewSource(0)), 0
	const span = 4096 // sectors
	end := readers(t, 4, func(rng *rand.Rand) error { return v.readAt(rng.Intn(span), 1<<rng.Intn(3)) })
	for i := 1; i <= 5000 && !t.Failed(); i++ {
		v.seq++
		must(t, v.apply([]store.Op{v.op(store.Write, uint64(rng.Intn(span)), 1<<rng.Intn(3))}))
		if most = max(most, s.Spilled()); i%500 == 0 {
			must(t, s.Flush())
		}
	}
	end()
	must(t, s.Close())
	if most < 4*smallTable {
		t.Errorf("at most %d bytes were spilled", most)
	}
	if out := zdb(t, o, "-bcc", o.Pool); !bytes.Contains(out, []byte("No leaks")) {
		t.Errorf("zdb -bcc: %s", out)
	}
}

// A flush makes spilled records stable.
func TestSpillAndCrash(t *testing.T) {
	s, o := spilling(t, storetest.Size)
	data := spilled(t, s, 4*mib, randomRecord)
	must(t, s.Flush())
	mark, after := s.Info().Mark, copyAtRest(t, o)
	must(t, s.Close())
	s = open(t, after)
	if got := storetest.Content(t, s); s.Info().Mark != mark || !bytes.Equal(got[4*mib:][:len(data)], data) {
		t.Errorf("after a flush at %d and a crash the mark is %d, or the content is another", mark, s.Info().Mark)
	}
	must(t, s.Close())
}

// A hole is written, spilled and zeroed. The pool only gets the zeroes, but it has changed.
func TestChangedWithinSpills(t *testing.T) {
	s, _ := spilling(t, 64*mib)
	spilled(t, s, 32*mib, randomRecord)
	since := s.Info().Mark
	mustApply(t, s, writeOp(since+1, 32*mib, make([]byte, 8192)))
	changed, err := s.Changed(since)
	must(t, err, s.Close())
	if len(block.SetOf(changed...).Within(block.Extent{Off: 32 * mib, Len: 8192})) == 0 {
		t.Errorf("only %v has changed", changed)
	}
}

// A spilled record that is damaged behaves as any other.
func TestSpilledRecordRots(t *testing.T) {
	if runInChild(t) {
		return
	}
	s, o := spilling(t, storetest.Size)
	data := spilled(t, s, 4*mib, randomRecord)
	rot(t, o.Path, data)
	if err := s.ReadAt(make([]byte, 4096), 4*mib); !errors.Is(err, store.ErrCorrupt) {
		t.Errorf("a read: %v", err)
	}
	var corrupt *store.CorruptError
	if err := s.Apply([]store.Op{writeOp(s.Info().Mark+1, 4*mib, random(4096))}); !errors.As(err, &corrupt) || corrupt.Blocks.Bytes() != 8192 {
		t.Errorf("a write of a part: %v", err)
	}
	commit(t, s, 4*mib, data)
	must(t, s.ReadAt(make([]byte, 4096), 4*mib), s.Close())
}

// A call that waits for the TXG of the spills gets it before they are old.
func TestSpillsLetZFSSync(t *testing.T) {
	if runInChild(t) {
		return
	}
	dmu.SetWatchInterval(time.Hour)
	s, _ := spilling(t, storetest.Size)
	young, synced := time.Now(), make(chan error, 1)
	spilled(t, s, 4*mib, randomRecord)
	go func() { synced <- s.Sync() }()
	for tries := 0; len(synced) == 0; tries++ {
		if tries == 3000 {
			t.Fatal("the TXG stays open")
		}
		s.Tick(young)
		time.Sleep(10 * time.Millisecond)
	}
	must(t, <-synced)
	must(t, s.Close())
}

// The disk fails while records are spilled. The pool keeps its last state, and loses no space.
func TestDiskFailsAfterSpill(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]int{"writes": dmu.FaultData, "flushes": dmu.FaultFlushes, "reads": dmu.FaultReads} {
		t.Run(name, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			s, o := spilling(t, storetest.Size)
			commit(t, s, 4*mib, randomRecord()) // so the write-back has an indirect block to read
			spilled(t, s, 4*mib, randomRecord)
			s.GiveBack()
			dmu.SetFaults(fault)
			if s.Flush() == nil {
				t.Error("a flush succeeds")
			}
			if err := within(t, "close", 30*time.Second, s.Close); !errors.Is(err, store.ErrSuspended) || !errors.Is(err, store.ErrIO) {
				t.Errorf("close: %v", err)
			}
			dmu.SetFaults(0)
			after := copied(t, o)
			if out := zdb(t, after, "-bcc", after.Pool); !bytes.Contains(out, []byte("No leaks")) {
				t.Errorf("zdb -bcc: %s", out)
			}
			if !t.Failed() {
				exitChild(t)
			}
		})
	}
}

// Spills end before the pool is full, also when the last TXGs have freed much.
func TestSpillsInSmallPool(t *testing.T) {
	if runInChild(t) {
		return
	}
	const size = 160 * mib
	o := extent(t, size)
	must(t, os.Truncate(o.Path, size+384*mib))
	s, data := create(t, o), random(mib)
	for i := range history.Seq(4 * size / mib) {
		mustApply(t, s, writeOp(i+1, uint64(i)*mib%size, data))
	}
	must(t, s.Close())
}

// Spills do not pile up in the disk's cache.
func TestSpillsAreFlushed(t *testing.T) {
	if runInChild(t) {
		return
	}
	dmu.SetWatchInterval(time.Hour)
	s, _ := spilling(t, storetest.Size)
	for range 10 { // ZFS may want its TXG at any time, which flushes, too
		spilled(t, s, 4*mib, randomRecord)
		txg, before := s.TXG(), dmu.IOCounts().Flushes
		for i := 0; i < 30 && dmu.IOCounts().Flushes == before; i++ {
			must(t, fillTables(s))
			time.Sleep(20 * time.Millisecond)
		}
		if dmu.IOCounts().Flushes > before && s.TXG() == txg && s.Spilled() > 0 {
			must(t, s.Close())
			return
		}
	}
	t.Error("only write-backs flush the disk")
}

// A flush of spills fails late, and other flushes work. The records may be lost, so the write-back
// has to wait for it, and fail.
func TestFlushOfSpillsFails(t *testing.T) {
	if runInChild(t) {
		return
	}
	s, _ := spilling(t, storetest.Size)
	spilled(t, s, 4*mib, randomRecord)
	dmu.SetFaults(dmu.FaultOneFlush)
	for i := 0; i < 5 && fillTables(s) == nil; i++ {
		time.Sleep(20 * time.Millisecond)
	}
	if err := s.Flush(); !errors.Is(err, store.ErrIO) {
		t.Fatalf("a flush: %v", err)
	}
	exitChild(t)
}
