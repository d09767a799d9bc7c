//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/buffer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// crashed is a volume whose last operations are only in its log: the extent was copied after a
// flush. The first of these operations has several records, and changes the block that is
// damaged later in part.
type crashed struct {
	o             dmu.Options
	rots          []byte // content of that block
	middle, last  []byte // of the last two operations
	want          []byte
	lastOff, mark uint64
}

// logs are the two ways in which a flush makes writes stable, by Options.NoJournal.
var logs = map[string]bool{"journal": false, "intent log": true}

func crash(t *testing.T, noJournal bool) crashed {
	t.Helper()
	for range 10 {
		if c, logged := copyOf(t, noJournal); logged {
			return c
		}
	}
	t.Fatal("ZFS always synced before the extent was copied")
	return crashed{}
}

// copyOf reports whether the last operations are only in the log.
func copyOf(t *testing.T, noJournal bool) (crashed, bool) {
	t.Helper()
	o := extent(t, 64*mib)
	o.NoJournal = noJournal
	c := crashed{o: o, lastOff: 512 << 10, mark: 4, want: make([]byte, mib)}
	write := func(s *dmu.Store, o store.Op) {
		mustApply(t, s, o)
		copy(c.want[o.Extent.Off:], o.Data)
	}
	s := create(t, o)
	first := random(256 << 10)
	c.rots = bytes.Clone(first[:8<<10])
	write(s, writeOp(1, 0, first))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openSettled(t, o)
	write(s, writeOp(2, 600<<10, random(512)))
	if err := s.Flush(); err != nil { // the log's first block waits for a sync
		t.Fatal(err)
	}
	txg := s.TXG()
	c.middle = random(128 << 10)
	own := buffer.Get(len(c.middle)) // as in a replica, ZFS splits the record
	defer own.Free()
	copy(own.B, c.middle)
	middle := writeOp(3, 4<<10, own.B)
	middle.Own = own
	write(s, middle)
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	c.last = random(4 << 10)
	write(s, writeOp(4, c.lastOff, c.last))
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	c.o = copied(t, o)
	logged := s.TXG() == txg
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return c, logged
}

// openSettled opens a store and syncs the TXGs that ZFS's tasks after an import wait for. Otherwise
// they would sync the test's next writes too.
func openSettled(t *testing.T, o dmu.Options) *dmu.Store {
	t.Helper()
	s := open(t, o)
	must(t, s.Sync(), s.Sync()) // the first starts the tasks
	return s
}

// copied is the extent as a crash would leave it now.
func copied(t *testing.T, o dmu.Options) dmu.Options {
	t.Helper()
	to := filepath.Join(t.TempDir(), "crashed.img") // alone, because zdb reads all files of a folder
	if out, err := exec.Command("cp", "--sparse=always", o.Path, to).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	o.Path = to
	return o
}

// flip changes the places of the extent that begin with content, or changes them back.
func (c crashed) flip(t *testing.T, content []byte) {
	t.Helper()
	for _, at := range findInExtent(t, c.o.Path, content[8:2<<10]) { // a record may be split between two blocks
		flipByte(t, c.o.Path, at-1)
	}
}

// whole opens the volume and checks all of it.
func (c crashed) whole(t *testing.T) {
	t.Helper()
	s, err := dmu.Open(c.o)
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(c.want))
	if err := s.ReadAt(got, 0); err != nil {
		t.Fatal(err)
	}
	if mark := uint64(s.Info().Mark); mark != c.mark || !bytes.Equal(got, c.want) {
		t.Errorf("mark %d, want %d; content is right: %v", mark, c.mark, bytes.Equal(got, c.want))
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// refused opens the volume several times, like a pod that is restarted.
func (c crashed) refused(t *testing.T, what string) {
	t.Helper()
	for try := range 3 {
		s, err := dmu.Open(c.o)
		if err == nil {
			t.Fatalf("%s: opened at try %d, with mark %d", what, try, s.Info().Mark)
		}
		if !errors.Is(err, store.ErrCorrupt) {
			t.Fatalf("%s: %v, want store.ErrCorrupt", what, err)
		}
		t.Logf("%s: %v", what, err)
	}
}

// A log that cannot be replayed stays, and each open fails. (ZFS itself drops the log at the
// first try. The next open then finds an older mark, and nothing wrong.)
func TestReplayFails(t *testing.T) {
	if runInChild(t) {
		return
	}
	t.Run("nothing is wrong", func(t *testing.T) { crash(t, true).whole(t) })
	t.Run("an indirect block has rotted", func(t *testing.T) {
		c := crash(t, true)
		restore := spoilIndirect(t, c.o)
		c.refused(t, "rot above the first operation of the log")
		restore()
		c.whole(t)
	})
	t.Run("the log has rotted since it was claimed", func(t *testing.T) {
		c := crash(t, true)
		restore := spoilIndirect(t, c.o)
		c.refused(t, "rot above the first operation of the log")
		restore()
		c.flip(t, c.last)
		c.refused(t, "rot in the log")
		salvaged := copied(t, c.o)
		c.flip(t, c.last)
		c.whole(t)

		salvaged.AcceptLoss = true
		s := open(t, salvaged)
		if mark := uint64(s.Info().Mark); mark >= c.mark || mark < 2 {
			t.Errorf("with the loss accepted the mark is %d, want one before the damage", mark)
		}
		must(t, s.Close())
	})
}

// TestReplayLoses: the first operation of the log changes a block in part, and the block
// cannot be read. The rest of the block is lost, and the store says so until ForgetLost.
func TestReplayLoses(t *testing.T) {
	if runInChild(t) {
		return
	}
	for name, noJournal := range logs {
		t.Run(name, func(t *testing.T) { replayLoses(t, noJournal) })
	}
}

func replayLoses(t *testing.T, noJournal bool) {
	for name, spoil := range map[string]func(crashed){
		"rot":        func(c crashed) { c.flip(t, c.rots) },
		"bad sector": func(c crashed) { badSector(t, c.o.Path, c.rots, syscall.ENODATA) },
	} {
		t.Run(name, func(t *testing.T) {
			c := crash(t, noJournal)
			spoil(c)
			clear(c.want[:4<<10]) // the operation begins behind it
			for range 2 {
				c.whole(t)
			}
			s := open(t, c.o)
			lost, err := s.Lost()
			if want := (block.Extent{Len: 4 << 10}); err != nil || len(lost) != 1 || lost[0] != want {
				t.Errorf("lost: %v, %v, want %v", lost, err, want)
			}
			if err := s.ForgetLost(); err != nil {
				t.Fatal(err)
			}
			if lost, err := s.Lost(); err != nil || len(lost) > 0 {
				t.Errorf("forgotten: %v, %v", lost, err)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}
