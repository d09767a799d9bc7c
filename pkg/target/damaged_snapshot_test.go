//go:build caskzfs

package target

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
)

// damageRecord damages the record that begins with content, while the replica is stopped.
func (v *zfsVolume) damageRecord(r *onZFS, content []byte) {
	v.Helper()
	r.stop()
	f, err := os.OpenFile(r.o.Path, os.O_RDWR, 0)
	v.must(err)
	for off, p := int64(0), make([]byte, 4<<20); ; off += int64(len(p)) {
		_, err := f.ReadAt(p, off)
		v.must(err)
		if at := bytes.Index(p, content[:64]); at >= 0 {
			_, err = f.WriteAt([]byte("rotten"), off+int64(at))
			v.must(errors.Join(err, f.Sync(), f.Close()))
			break
		}
	}
	r.start()
	serving(v.T, v.tg, len(v.r))
}

// One record of a snapshot cannot be read. A rollback to it must not destroy the present content
// for nothing: it changes nothing, or it restores all that can be read.
func TestNoRaceRollbackToDamagedSnapshotLeavesNoMixture(t *testing.T) {
	t.Parallel()
	const piece, pieces = 1 << 20, 32
	v := newZFSVolume(t, 1)
	fill := func() (all [][]byte) {
		for i := range uint64(pieces) {
			all = append(all, v.write(block.Extent{Off: i * piece, Len: piece}))
		}
		return all
	}
	old := fill()
	to, err := v.tg.TakeSnapshot(t.Context(), "one")
	v.must(err)
	present := fill()
	v.damageRecord(v.r[0], old[pieces/2][512<<10:])
	if err := v.tg.RollBack(t.Context(), to.SnapshotInfo); !errors.Is(err, block.ErrMedium) {
		t.Fatalf("rollback: %v", err)
	}
	shape := bytes.Repeat([]byte{'?'}, pieces)
	for i := range uint64(pieces) {
		p := make([]byte, piece)
		switch err := blocktest.Do(v.tg.Device(0), &block.Request{Op: block.OpRead, Extent: block.Extent{Off: i * piece, Len: piece}, Bufs: [][]byte{p}}); {
		case err == nil && bytes.Equal(p, old[i]):
			shape[i] = 'S'
		case err == nil && bytes.Equal(p, present[i]):
			shape[i] = 'P'
		}
	}
	if bytes.Contains(shape, []byte("S")) && bytes.Contains(shape, []byte("P")) {
		t.Errorf("each MiB reads without an error, as in the Snapshot or as at Present: %s", shape)
	}
}

// One replica cannot read a record of a snapshot, and another one can. A rebuilt replica must get it.
func TestNoRaceRebuildTakesSnapshotFromWhoCanReadIt(t *testing.T) {
	t.Parallel()
	v, x := newZFSVolume(t, 3), block.Extent{Off: 1 << 20, Len: 8192}
	v.r[2].stop()
	serving(t, v.tg, 2)
	want := v.write(x)
	s, err := v.tg.TakeSnapshot(t.Context(), "one")
	v.must(err)
	v.write(x)
	v.busy()
	v.r = v.r[:2]
	v.damageRecord(v.r[0], want)
	v.r = v.r[:3]
	v.r[2].start()
	serving(t, v.tg, 3)
	got := make([]byte, x.Len)
	v.must(v.tg.ReadSnapshot(t.Context(), s.Seq, got, x.Off)) // from r1
	v.r[1].stop()
	serving(t, v.tg, 2)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Patience) // the read waits for r1 when the others fail
	defer cancel()
	if err := v.tg.ReadSnapshot(ctx, s.Seq, got, x.Off); err != nil || !bytes.Equal(got, want) {
		_ = v.r[2].store.Load().ReadSnapshot(s.Seq, got, x.Off)
		t.Errorf("r1 had the record while r2 was rebuilt. r2 has it: %v. A read without r1: %v", bytes.Equal(got, want), err)
	}
}

func (v *zfsVolume) wantContent(e block.Extent, want []byte) {
	v.Helper()
	got := make([]byte, e.Len)
	if err := blocktest.Do(v.tg.Device(0), &block.Request{Op: block.OpRead, Extent: e, Bufs: [][]byte{got}}); err != nil || !bytes.Equal(got, want) {
		v.Errorf("the volume has other content at %v: %v", e, err)
	}
}

// A rollback is interrupted, and the snapshot is damaged before it continues.
func TestInterruptedRollbackToDamagedSnapshotIsUndone(t *testing.T) {
	v, x := newZFSVolume(t, 1), block.Extent{Len: 1 << 20}
	old := v.write(x)
	to, err := v.tg.TakeSnapshot(t.Context(), "one")
	v.must(err)
	present := v.write(x)
	v.must(v.tg.prepareRollback(t.Context(), to.SnapshotInfo))
	v.must(v.tg.restorePiece(t.Context(), to.SnapshotInfo, block.Extent{Len: 256 << 10}))
	v.damageRecord(v.r[0], old[512<<10:])
	if err := v.tg.RollBack(t.Context(), to.SnapshotInfo); !errors.Is(err, ErrNotRolledBack) {
		t.Fatalf("rollback: %v", err)
	}
	v.wantContent(x, present)
	if all, err := v.tg.Snapshots(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("snapshots: %v, %v", all, err)
	}
}

// Two replicas have damage in different records of one chunk of a snapshot. Together they have all
// of it: for a read, a rollback, and a replica that is rebuilt. Each says that it must be replaced.
func TestNoRaceSnapshotIsPutTogetherFromDamagedReplicas(t *testing.T) {
	t.Parallel()
	v, x := newZFSVolume(t, 3), block.Extent{Off: 1 << 20, Len: 256 << 10}
	all := v.r
	v.r[2].stop()
	serving(t, v.tg, 2)
	want := v.write(x)
	s, err := v.tg.TakeSnapshot(t.Context(), "one")
	v.must(err)
	v.write(x)
	v.busy()
	v.r = all[:2]
	v.damageRecord(v.r[0], want)
	v.damageRecord(v.r[1], want[128<<10:])
	v.r = all

	ctx, cancel := context.WithTimeout(t.Context(), waittest.Patience)
	defer cancel()
	got := make([]byte, x.Len)
	if err := v.tg.ReadSnapshot(ctx, s.Seq, got, x.Off); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("read of the snapshot: %v", err)
	}
	v.must(v.tg.RollBack(t.Context(), s.SnapshotInfo))
	v.wantContent(x, want)

	v.r[2].start()
	serving(t, v.tg, 3)
	if err := v.r[2].store.Load().ReadSnapshot(s.Seq, got, x.Off); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the rebuilt replica lacks a part of the snapshot: %v", err)
	}
	v.awaitTrouble("UID one: replace the replica", true, true, false)
	v.must(v.tg.DropSnapshot(t.Context(), "one"))
	v.awaitTrouble("snapshot", false, false, false)
}

// awaitTrouble waits until exactly the wanted replicas report trouble with some text.
func (v *zfsVolume) awaitTrouble(text string, want ...bool) {
	v.Helper()
	awaitStatus(v.T, v.tg, fmt.Sprintf("%v report %q", want, text), func(st Status) bool {
		return slices.EqualFunc(st.Replicas, want, func(r ReplicaStatus, reports bool) bool { return strings.Contains(r.Trouble, text) == reports })
	})
}

// No one reads the snapshot. A scrub finds its damage.
func TestScrubReportsDamagedSnapshot(t *testing.T) {
	v, x := newZFSVolume(t, 1), block.Extent{Off: 1 << 20, Len: 8192}
	old := v.write(x)
	_, err := v.tg.TakeSnapshot(t.Context(), "one")
	v.must(err)
	v.write(x)
	v.damageRecord(v.r[0], old)
	v.must(v.r[0].store.Load().BeginScrub())
	v.awaitTrouble("UID one", true)
}

// A scrub that the target asks for ends only when what it has found is repaired.
func TestScrubOnRequest(t *testing.T) {
	t.Parallel()
	v := newZFSVolume(t, 3)
	v.damageRecord(v.r[1], v.write(block.Extent{Off: 1 << 20, Len: 8192}))
	if v.tg.Status().Scrubbed {
		t.Fatal("scrubbed without a request")
	}
	v.tg.post(func() { v.tg.scrub.ask(true) })
	waittest.For(t, "the scrub ends", func() bool { return v.tg.Status().Scrubbed })
	if r := v.tg.Status().Replicas[1]; r.Healed == 0 || r.Damaged > 0 {
		t.Errorf("after the scrub: %+v", r)
	}
}
