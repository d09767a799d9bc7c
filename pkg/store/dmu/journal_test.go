//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/dmu/internal/journal"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// commit writes and flushes. The first commit of a store turns its journal on.
func commit(t *testing.T, s *dmu.Store, off uint64, data []byte) {
	t.Helper()
	mustApply(t, s, writeOp(s.Info().Mark+1, off, data))
	must(t, s.Flush())
}

// stockRefuses reports whether stock ZFS refuses the pool. It decides that by the same function
// as the releases of Cask without a journal.
func stockRefuses(t *testing.T, o dmu.Options) bool {
	t.Helper()
	out, err := exec.Command(zdbPath(t), "-e", "-p", filepath.Dir(o.Path), "-d", o.Pool).CombinedOutput()
	if err != nil && !bytes.Contains(out, []byte("not supported")) {
		t.Fatalf("zdb: %v: %s", err, out)
	}
	return err != nil
}

// copyAtRest copies the extent of an open store until nothing was written during the copy. A copy
// that overlaps a write-back can have new labels with old blocks, which no crash leaves.
func copyAtRest(t *testing.T, o dmu.Options) dmu.Options {
	t.Helper()
	for range 100 {
		if c := copied(t, o); exec.Command("cmp", "-s", o.Path, c.Path).Run() == nil {
			return c
		}
	}
	t.Fatal("an idle store keeps writing to its extent")
	return o
}

// Stock ZFS refuses a pool exactly while it lacks flushed writes.
func TestStockZFSAndJournal(t *testing.T) {
	if runInChild(t) {
		return
	}
	c := crash(t, false)
	if !stockRefuses(t, c.o) {
		t.Error("stock ZFS takes a pool that lacks flushed writes")
	}
	c.whole(t)
	if out := zdb(t, c.o, "-bcc", c.o.Pool); !bytes.Contains(out, []byte("No leaks")) {
		t.Errorf("zdb -bcc after a replay: %s", out)
	}
	s := open(t, c.o)
	commit(t, s, 0, random(4096))
	commit(t, s, 0, random(4096))
	time.Sleep(journal.MaxAge)
	idle := copyAtRest(t, c.o)
	for tries := 0; stockRefuses(t, idle); tries++ {
		if tries == 20 {
			t.Fatal("stock ZFS refuses the pool of an idle store")
		}
		idle = copyAtRest(t, c.o)
	}
	must(t, s.Close())
	if s = open(t, idle); s.Info().Mark != 6 {
		t.Errorf("the idle pool has mark %d, want 6", s.Info().Mark)
	}
	must(t, s.Close())
}

// A journal with a gap never gives an older state, unless that is asked for.
func TestDamagedJournal(t *testing.T) {
	if runInChild(t) {
		return
	}
	for name, damage := range map[string]func(*testing.T, crashed){
		"rot":        func(t *testing.T, c crashed) { c.flip(t, c.middle) },
		"bad sector": func(t *testing.T, c crashed) { badSectorAt(t, c.o.Path, ringStart(t, c.o)+4096, syscall.ENODATA) },
		"another one": func(t *testing.T, c crashed) {
			other := crash(t, false).o
			patchExtent(t, c.o.Path, readExtent(t, other.Path, ringStart(t, other), 128<<10), ringStart(t, c.o))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := crash(t, false)
			damage(t, c)
			c.refused(t, name)
			c.o.AcceptLoss = true
			s := open(t, c.o)
			got := make([]byte, len(c.middle))
			must(t, s.ReadAt(got, 4<<10))
			if mark := s.Info().Mark; mark != 2 || bytes.Equal(got[:512], c.middle[:512]) {
				t.Errorf("with the loss accepted the mark is %d, want 2 and its content", mark)
			}
			must(t, s.Close())
		})
	}
}

// ringStart is where the only half of the ring that is in use begins in the extent. That is its
// opening, which has no entries. Later appends may come first: ZFS puts blocks in any order.
func ringStart(t *testing.T, o dmu.Options) int64 {
	t.Helper()
	openings := findInExtent(t, o.Path, []byte("CASKJRNL\x01\x00\x00\x00\x00\x00\x00\x00"))
	if len(openings) != 1 {
		t.Fatalf("the extent has %d openings, want 1", len(openings))
	}
	return openings[0]
}

func TestTornJournal(t *testing.T) {
	if runInChild(t) {
		return
	}
	c := crash(t, false)
	c.flip(t, c.last)
	c.mark--
	clear(c.want[c.lastOff:][:len(c.last)])
	c.whole(t)
}

// A replay that fails can be done again, also by a store that does not use the journal.
func TestJournalReplayFails(t *testing.T) {
	if runInChild(t) {
		return
	}
	c := crash(t, false)
	c.o.NoJournal = true
	c.flip(t, c.middle)
	c.refused(t, "rot in the journal")
	c.flip(t, c.middle)
	c.whole(t)
}

// Each kind of operation comes while the journal holds writes, and commits follow it. A crash
// then gives all of it.
func TestOperationsOnJournal(t *testing.T) {
	if runInChild(t) {
		return
	}
	for _, op := range []store.Op{
		{Kind: store.Snapshot, Seq: 3, Name: "s"},
		{Kind: store.Unmap, Seq: 3, Extent: block.Extent{Off: 4096, Len: 12288}},
		{Kind: store.Resize, Seq: 3, Extent: block.Extent{Off: storetest.Size, Len: mib}},
		{Kind: store.Rebase, Seq: 1, Base: 1},
		writeOp(0, 8192, random(4096)), // a copy of a rebuild
	} {
		o := extent(t, storetest.Size)
		s, m := create(t, o), storetest.Model{Size: storetest.Size}
		for i := range 5 {
			next := writeOp(s.Info().Mark+1, uint64(i)*4096, random(12288))
			if i == 2 {
				next = op
			}
			mustApply(t, s, next)
			must(t, s.Flush())
			m.Ops = append(m.Ops, next)
			time.Sleep(25 * time.Millisecond) // the journal takes writes again
		}
		after := copyAtRest(t, o)
		must(t, s.Close())
		s = open(t, after)
		want, mark := m.At(len(m.Ops))
		if s.Info().Mark != mark || !bytes.Equal(storetest.Content(t, s), want) {
			t.Errorf("kind %d: mark %d, want %d and its content", op.Kind, s.Info().Mark, mark)
		}
		for _, x := range m.Snapshots(len(m.Ops)) {
			if !bytes.Equal(storetest.SnapshotContent(t, s, x), m.Before(x.Seq)) {
				t.Error("the snapshot lacks writes of the journal")
			}
		}
		must(t, s.Close())
	}
}

// A record is written and zeroed, and the pool only gets the zeroes. It has changed all the same.
func TestChangedWithinTable(t *testing.T) {
	o := extent(t, 64*mib)
	s := create(t, o)
	commit(t, s, 0, random(4096))
	mustApply(t, s, writeOp(2, 32*mib, random(8192)))
	commit(t, s, 32*mib, make([]byte, 8192))
	after := copyAtRest(t, o)
	for _, how := range []string{"write-back", "replay"} {
		changed, err := s.Changed(2)
		must(t, err, s.Close())
		if len(block.SetOf(changed...).Within(block.Extent{Off: 32 * mib, Len: 8192})) == 0 {
			t.Errorf("after a %s, only %v has changed", how, changed)
		}
		if how == "write-back" {
			s = open(t, after)
		}
	}
}

// A write-back makes the same blocks as ZFS. So replicas can be compared by their checksums.
func TestWriteBackIsLikeZFS(t *testing.T) {
	if runInChild(t) {
		return
	}
	const record = 32 << 10
	content := slices.Concat(random(record), text(2*record, 1), make([]byte, record), bytes.Repeat([]byte{7}, record),
		random(record/2), make([]byte, record/2), random(64), make([]byte, record-64))
	for _, compression := range []string{"off", "lz4", "zstd"} {
		var digests [][]store.Digest
		for _, noJournal := range logs {
			o := extent(t, storetest.Size)
			o.Compression, o.BlockSize, o.NoJournal = compression, record, noJournal
			s := create(t, o)
			mustApply(t, s, writeOp(1, 0, content))
			frozen, err := s.Freeze()
			must(t, err)
			d, err := frozen.Digests(block.Extent{Len: storetest.Size}, store.DigestUnit)
			must(t, err, s.Close())
			for i := range d {
				d[i].Read = 0
			}
			digests = append(digests, d)
		}
		if digests[0][0].Held == 0 || !slices.Equal(digests[0], digests[1]) {
			t.Errorf("%s: the digests are %v and %v", compression, digests[0][:2], digests[1][:2])
		}
	}
}

// It also makes the same tree: stock ZFS needs its counts of records, and the births of holes.
func TestWriteBackMakesTreeOfZFS(t *testing.T) {
	if runInChild(t) {
		return
	}
	pointer := regexp.MustCompile(`(?m)^ *(\w+ +L[01]) +(?:.* (F=\d+)|0:0:0 .* B=[1-9])`)
	var trees []string
	for _, noJournal := range logs {
		o := extent(t, storetest.Size)
		o.NoJournal = noJournal
		s := create(t, o)
		mustApply(t, s, writeOp(1, 0, random(40<<10)), writeOp(2, 3*mib, random(8192)))
		must(t, s.Uncache())
		mustApply(t, s, writeOp(3, 8192, make([]byte, 8192)), writeOp(4, 3*mib, make([]byte, 8192)), writeOp(5, 2*mib, make([]byte, 8192)))
		must(t, s.Close())
		tree := ""
		for _, m := range pointer.FindAllSubmatch(zdb(t, o, "-ddddd", o.Pool+"/vol", "1"), -1) {
			tree += fmt.Sprintf("%s %s\n", m[1], m[2])
		}
		trees = append(trees, tree)
	}
	if !strings.Contains(trees[0], "F=4") || trees[0] != trees[1] {
		t.Errorf("the trees are\n%s\nand\n%s", trees[0], trees[1])
	}
}

// The last records are unmapped, written by a write-back, and unmapped again.
func TestUnmapAfterWriteBack(t *testing.T) {
	s := create(t, extent(t, storetest.Size))
	for seq := history.Seq(1); seq < 5; seq += 2 {
		time.Sleep(25 * time.Millisecond) // the journal takes writes again
		mustApply(t, s, writeOp(seq, storetest.Size-8192, random(8192)))
		mustApply(t, s, store.Op{Kind: store.Unmap, Seq: seq + 1, Extent: block.Extent{Len: storetest.Size}})
		must(t, s.Uncache())
		if slices.Max(storetest.Content(t, s)) != 0 {
			t.Errorf("unmap %d has left content", seq+1)
		}
	}
	must(t, s.Close())
}

// A pool that fills up refuses a write before it is taken: none is lost in a write-back.
func TestJournalOnFullPool(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 0)
	o.Size = 4 << 30
	s := create(t, o)
	if !s.Journaled() {
		t.Fatal("the store has no journal")
	}
	data, mark := random(mib), history.Seq(0)
	var err error
	for ; err == nil && mark < 300; mark++ {
		err = s.Apply([]store.Op{writeOp(mark+1, uint64(mark)*mib, data)})
	}
	if must(t, s.Close()); !errors.Is(err, store.ErrNoSpace) {
		t.Fatalf("writing more than fits: %v", err)
	}
	if s = open(t, o); s.Info().Mark != mark-1 {
		t.Errorf("mark %d, and %d writes were taken", s.Info().Mark, mark-1)
	}
	must(t, s.Close())
}

// A store of a release without the journal gets one, if there is room.
func TestJournalIsAdded(t *testing.T) {
	for size, want := range map[int64]bool{320 * mib: true, 96 * mib: false} {
		o := extent(t, storetest.Size)
		o.NoJournal = true
		must(t, os.Truncate(o.Path, size), create(t, o).Close())
		o.NoJournal = false
		s := open(t, o)
		commit(t, s, 0, random(4096))
		if strings.Contains(s.Describe(), "without the journal") == want {
			t.Errorf("an extent of %d bytes: %s", size, s.Describe())
		}
		must(t, s.Close())
	}
}

// The disk fails in an append, or in a write-back. Nothing more is answered, and the pool still
// names its journal.
func TestJournalDiskFails(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"append": 8192, "write-back": 3 * mib} {
		t.Run(name, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			o := extent(t, storetest.Size)
			s, data := create(t, o), random(8192)
			commit(t, s, 0, random(8192))
			commit(t, s, 0, data)
			dmu.SetFaults(dmu.FaultFull)
			mustApply(t, s, writeOp(3, 0, random(size)))
			for _, err := range []error{s.Flush(), s.Apply([]store.Op{writeOp(4, 0, data)}), s.Err(), s.Close()} {
				if !errors.Is(err, store.ErrSuspended) || !errors.Is(err, store.ErrNoSpace) {
					t.Errorf("%v, want a suspended pool without space", err)
				}
			}
			dmu.SetFaults(0)
			after := copied(t, o)
			if !stockRefuses(t, after) {
				t.Error("the pool has forgotten its journal")
			}
			if !t.Failed() {
				exitChild(t)
			}
		})
	}
}

// Writes all over a large volume: each one needs indirect blocks of its own, on every level.
func TestWriteBackOfSparseVolume(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 512*mib)
	o.Size = 1 << 40
	s, data := create(t, o), random(4096)
	at := func(i history.Seq) uint64 { return uint64(i) * 769 * mib }
	for i := range history.Seq(1200) {
		mustApply(t, s, writeOp(i+1, at(i%700), data))
	}
	must(t, s.Uncache())
	got := make([]byte, len(data))
	for i := range history.Seq(700) {
		if must(t, s.ReadAt(got, at(i))); !bytes.Equal(got, data) {
			t.Fatalf("write %d is not there", i)
		}
	}
	must(t, s.Close())
	if out := zdb(t, o, "-bcc", o.Pool); !bytes.Contains(out, []byte("No leaks")) {
		t.Errorf("zdb -bcc: %s", out)
	}
}
