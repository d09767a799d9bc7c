//go:build caskzfs

package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/target"
)

var measureClones = flag.Bool("clone-time", false, "measure how long clones of 20 GiB take to copy")

// mebibyteAt is the data that the tests write at off. It cannot be compressed.
func mebibyteAt(off uint64) []byte {
	p := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%32d", off)))).Read(p)
	return p
}

// fillSparsely writes count MiB at equal distances and trims the rest, as fstrim does.
func (v *clonedVolume) fillSparsely(count uint64) (offsets []uint64) {
	v.t.Helper()
	d := v.served().Device(0)
	step := d.Geometry().Size >> 20 / count << 20
	for i := range count {
		offsets = append(offsets, i*step)
		trim := &block.Request{Op: block.OpUnmap, Extent: block.Extent{Off: i*step + 1<<20, Len: step - 1<<20}}
		if err := errors.Join(blocktest.Write(d, i*step, mebibyteAt(i*step)), blocktest.Do(d, trim)); err != nil {
			v.t.Fatal(err)
		}
	}
	return offsets
}

// expectData checks the data at the offsets of a snapshot, and the zeroes after each.
func (v *clonedVolume) expectData(s target.Source, offsets []uint64) {
	v.t.Helper()
	got, zeroes := make([]byte, 1<<20), make([]byte, 1<<20)
	for _, off := range offsets {
		for at, want := range map[uint64][]byte{off: mebibyteAt(off), off + 1<<20: zeroes} {
			if err := v.served().ReadSnapshot(v.t.Context(), s.Seq, got, at); err != nil || !bytes.Equal(got, want) {
				v.t.Fatalf("volume %s differs at %d: %v", v.name, at, err)
			}
		}
	}
}

// TestCloneTime prints how long the copy of a clone takes, with one replica on each side:
//
//	(. hack/lib.sh && with_zfs && go test ./cmd/replica -run TestCloneTime -v -clone-time)
func TestCloneTime(t *testing.T) {
	if !*measureClones {
		t.Skip("measurement: run it with -clone-time")
	}
	for _, mib := range []uint64{20, 2048} {
		t.Run(fmt.Sprint(mib, "MiB"), func(t *testing.T) {
			first := startVolume(t, "first", 20<<30, target.Source{})
			offsets := first.fillSparsely(mib)
			clone := startVolume(t, "clone", 20<<30, first.snapshot("s"))
			t.Logf("a clone of 20 GiB that holds %d MiB was copied in %.1f s", mib, clone.copyAll().Seconds())
			clone.expectData(clone.snapshot("s"), offsets)
		})
	}
}

// TestCloneGoesByData: trimmed ranges are not copied, also when the source is itself an
// unfinished clone. The clone follows its source to another address.
func TestCloneGoesByData(t *testing.T) {
	const size, mib = 2 << 30, 4
	first := startVolume(t, "first", size, target.Source{})
	offsets := first.fillSparsely(mib)
	ofFirst := first.snapshot("s")
	elsewhere := listenOnLoopback(t)
	ofFirst.Address = elsewhere.Addr().String()
	elsewhere.Close()
	second := startVolume(t, "second", size, ofFirst)
	second.awaitSource(target.ReasonSourceUnreachable)
	second.editSource(func(s *target.Source) { s.Address = first.address })
	ofSecond := second.snapshot("s")
	if a, b := first.allocated(ofFirst), second.allocated(ofSecond); a != mib<<20 || b != mib<<20 {
		t.Errorf("the snapshots list %d and %d bytes, and have %d", a, b, mib<<20)
	}
	third := startVolume(t, "third", size, ofSecond)
	third.copyAll()
	third.expectData(third.snapshot("s"), offsets)
}

// corrupt changes the first byte of part in the extent.
func (v *clonedVolume) corrupt(part []byte) {
	v.t.Helper()
	f, err := os.OpenFile(v.extent.o.Path, os.O_WRONLY, 0)
	if err != nil {
		v.t.Fatal(err)
	}
	defer f.Close()
	for _, at := range blockdevtest.FindInFile(v.t, v.extent.o.Path, part) { // the journal can have it too
		if _, err := f.WriteAt([]byte{^part[0]}, at); err != nil {
			v.t.Fatal(err)
		}
	}
}

// TestCloneOfDamagedSource: one record has a wrong checksum. Another one is lost, and a hole in
// ZFS. The clone reports both, and copies the rest.
func TestCloneOfDamagedSource(t *testing.T) {
	const size, corrupt, lost = 16 << 20, 128 << 10, 8 << 20
	first := startVolume(t, "first", size, target.Source{})
	d := first.served().Device(0)
	if err := errors.Join(blocktest.Write(d, 0, mebibyteAt(0)), blocktest.Write(d, lost, mebibyteAt(lost)[:8192]), blocktest.Write(d, 12<<20, mebibyteAt(12<<20))); err != nil {
		t.Fatal(err)
	}
	first.snapshot("written")
	first.corrupt(mebibyteAt(0)[corrupt:][:4096])
	first.corrupt(mebibyteAt(lost)[:4096])
	if err := blocktest.Write(d, lost, make([]byte, 4096)); err != nil {
		t.Fatal(err)
	}
	clone := startVolume(t, "clone", size, first.snapshot("s"))
	clone.copyNow()
	ranges := fmt.Sprint(block.Set{{Off: corrupt, Len: 64 << 10}, {Off: lost, Len: 64 << 10}})
	clone.await("it reports "+ranges, func() bool { return strings.Contains(clone.awaitSource(target.ReasonSourceDamaged), ranges) })
	if _, err := clone.served().TakeSnapshot(t.Context(), "s"); err == nil || !strings.Contains(err.Error(), ranges) {
		t.Errorf("a snapshot of the unfinished clone: %v", err)
	}
}
