package target

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// TestSnapshots: a snapshot keeps the content while the volume is overwritten, also for the
// next target, until it is dropped. Taking or dropping it again changes nothing.
func TestSnapshots(t *testing.T) {
	s := newSetup(t, 3)
	tg, end := s.target(t, "a")
	serving(t, tg, 3)
	old, now := bytes.Repeat([]byte{1}, 8192), bytes.Repeat([]byte{2}, 8192)
	if err := blocktest.Write(tg.Device(0), 4096, old); err != nil {
		t.Fatal(err)
	}
	first, err := tg.TakeSnapshot(t.Context(), "one")
	if err != nil || first.Name != "one" || first.Size != testSize || first.Epoch == 0 || first.Seq == 0 {
		t.Fatalf("snapshot %+v: %v", first, err)
	}
	if err := blocktest.Write(tg.Device(0), 4096, now); err != nil {
		t.Fatal(err)
	}
	if again, err := tg.TakeSnapshot(t.Context(), "one"); err != nil || again != first {
		t.Errorf("taken again: %+v, %v", again, err)
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}

	tg, _ = s.target(t, "b")
	serving(t, tg, 3)
	got := make([]byte, len(old))
	if err := tg.ReadSnapshot(t.Context(), first.Seq, got, 4096); err != nil || !bytes.Equal(got, old) {
		t.Errorf("the snapshot does not have its content: %v", err)
	}
	for range 2 {
		if err := tg.DropSnapshot(t.Context(), "one"); err != nil {
			t.Fatal(err)
		}
	}
	if err := tg.ReadSnapshot(t.Context(), 0, got, 0); !errors.Is(err, volume.ErrNoSnapshot) {
		t.Errorf("read of snapshot 0: %v", err)
	}
	if err := tg.ReadSnapshot(t.Context(), first.Seq, got, 0); !errors.Is(err, volume.ErrNoSnapshot) {
		t.Errorf("read of a dropped snapshot: %v", err)
	}
}

// A drop whose caller has given up may not be stable yet, although no list has the snapshot. The
// next call must wait for that, because nothing drops a snapshot that returns after a success.
func TestRepeatedDropIsStable(t *testing.T) {
	s := newSetup(t, 1)
	tg, _ := s.target(t, "a")
	serving(t, tg, 1)
	if _, err := tg.TakeSnapshot(t.Context(), "one"); err != nil {
		t.Fatal(err)
	}
	r := s.replicas[0]
	r.disk.Lock()
	resumeDisk := sync.OnceFunc(r.disk.Unlock)
	defer resumeDisk()
	first, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	dropped := make(chan error, 1)
	go func() { dropped <- tg.DropSnapshot(first, "one") }()
	waittest.For(t, "the store has applied the drop", func() bool { return len(r.s.Load().Snapshots()) == 0 })
	giveUp()
	if err := <-dropped; !errors.Is(err, context.Canceled) {
		t.Fatalf("the first drop: %v", err)
	}

	go func() { dropped <- tg.DropSnapshot(t.Context(), "one") }()
	if !waittest.Throughout(200*time.Millisecond, func() bool { return len(dropped) == 0 }) {
		t.Errorf("the second drop has ended with %d operations not stable", r.s.Load().Unstable())
	}
	resumeDisk()
	if err := <-dropped; err != nil {
		t.Error(err)
	}
}

// TestSnapshotRefused: a snapshot that a replica has no room for is not taken, and the volume
// goes on. A replica that is away does not matter.
func TestSnapshotRefused(t *testing.T) {
	s := newSetup(t, 3)
	tg, _ := s.target(t, "a")
	serving(t, tg, 3)
	s.replicas[1].full.Store(true)
	_, err := tg.TakeSnapshot(t.Context(), "one")
	if !errors.Is(err, block.ErrNoSpace) || !strings.Contains(fmt.Sprint(err), "replica r1") {
		t.Fatalf("without room: %v", err)
	}
	if all, err := tg.Snapshots(t.Context()); err != nil || len(all) != 0 {
		t.Errorf("after the refusal there are %v, %v", all, err)
	}
	s.replicas[1].stop()
	if _, err := tg.TakeSnapshot(t.Context(), "one"); err != nil {
		t.Error(err)
	}
	serving(t, tg, 2)
	s.replicas[1].full.Store(false)
	s.replicas[1].start()
	serving(t, tg, 3)
	if err := blocktest.Write(tg.Device(0), 0, make([]byte, 4096)); err != nil {
		t.Error(err)
	}
	waittest.For(t, "the replica that was offline has the snapshot", func() bool { return len(s.replicas[1].s.Load().Snapshots()) == 1 })
}

// TestSnapshotLimit: the volume refuses more snapshots than its replicas hold.
func TestSnapshotLimit(t *testing.T) {
	tg, _ := newSetup(t, 1).target(t, "a")
	serving(t, tg, 1)
	for n := range store.MaxSnapshots {
		if _, err := tg.do(t.Context(), volume.Request{Op: volume.OpSnapshot, Name: fmt.Sprint("s", n)}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := tg.TakeSnapshot(t.Context(), "more"); !errors.Is(err, ErrTooManySnapshots) {
		t.Errorf("snapshot %d: %v", store.MaxSnapshots+1, err)
	}
}

// TestTogether: a write waits while the others of a group are asked, and is not in the snapshot.
// When they take too long, the write goes on and there is no snapshot.
func TestTogether(t *testing.T) {
	tg, _ := newSetup(t, 3).target(t, "a")
	serving(t, tg, 3)
	write := func(context.Context) error { return blocktest.Write(tg.Device(0), 0, bytes.Repeat([]byte{1}, 4096)) }
	written := make(chan error, 1)
	taken, err := tg.TakeTogether(t.Context(), "quick", func(ctx context.Context) error {
		go func() { written <- write(ctx) }()
		if !waittest.Throughout(20*time.Millisecond, func() bool { return len(written) == 0 }) {
			t.Error("a write ended while writes were held")
		}
		return nil
	})
	got := make([]byte, 4096)
	if err := errors.Join(err, <-written, tg.ReadSnapshot(t.Context(), taken.Seq, got, 0)); err != nil || got[0] != 0 {
		t.Fatalf("the snapshot has %d: %v", got[0], err)
	}
	if _, err := tg.TakeTogether(t.Context(), "slow", write); !errors.Is(err, volume.ErrNotHeld) {
		t.Errorf("after the end of the hold: %v", err)
	}
	if all, err := tg.Snapshots(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("there are %v: %v", all, err)
	}
}

// TestPast: what changed is known also since a dropped snapshot, and a rollback goes back and
// forth between snapshots.
func TestPast(t *testing.T) {
	const piece = 128 << 10
	tg, _ := newSetup(t, 3).target(t, "a")
	serving(t, tg, 3)
	var taken []Snapshot
	for n := range uint64(3) {
		wrote := blocktest.Write(tg.Device(0), 2*n*piece, bytes.Repeat([]byte{7}, piece))
		s, err := tg.TakeSnapshot(t.Context(), fmt.Sprint("s", n))
		if taken = append(taken, s); errors.Join(wrote, err) != nil {
			t.Fatal(wrote, err)
		}
	}
	if err := tg.DropSnapshot(t.Context(), "s1"); err != nil {
		t.Fatal(err)
	}
	page, err := tg.Changed(t.Context(), store.Span{Since: taken[1].Seq, Snapshot: taken[2].Seq}, 0)
	if err != nil || page.Next != 0 || !slices.Equal(page.Extents, block.Set{{Off: 4 * piece, Len: piece}}) {
		t.Errorf("changed: %v, %v", page, err)
	}
	if _, err := tg.Changed(t.Context(), store.Span{Snapshot: taken[1].Seq}, 0); !errors.Is(err, volume.ErrNoSnapshot) {
		t.Errorf("up to a dropped snapshot: %v", err)
	}
	for _, to := range []Snapshot{taken[0], taken[2], taken[0]} {
		got, want := make([]byte, 6*piece), make([]byte, 6*piece)
		err := errors.Join(tg.RollBack(t.Context(), to.SnapshotInfo), tg.ReadSnapshot(t.Context(), to.Seq, want, 0),
			blocktest.Do(tg.Device(0), &block.Request{Op: block.OpRead, Extent: block.Extent{Len: 6 * piece}, Bufs: [][]byte{got}}))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("the content is not that of %s: %v", to.Name, err)
		}
	}
}
