//go:build caskzfs

package target

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/volume"
)

func (v *zfsVolume) await(what string, done func() bool) {
	v.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			v.Fatalf("waiting for %s: %+v", what, v.tg.Status())
		}
	}
}

func (r *onZFS) stores(off uint64, want []byte) bool {
	got := make([]byte, len(want))
	return r.store.Load().ReadAt(got, off) == nil && bytes.Equal(got, want)
}

// loseRecord stops r2, damages the record x on the others, and writes its first sector. So the
// record is in their lists of changes, and only r2 has the rest of it.
func (v *zfsVolume) loseRecord(x block.Extent) (want []byte) {
	all, old := v.r, v.write(x)
	v.await("r2 to have the record", func() bool { return all[2].stores(x.Off, old) })
	all[2].stop()
	serving(v.T, v.tg, 2)
	v.busy()
	v.r = all[:2]
	v.damageRecord(all[0], old)
	v.damageRecord(all[1], old)
	v.r = all
	return slices.Concat(v.write(block.Extent{Off: x.Off, Len: 512}), old[512:])
}

// Cask cannot know that r2's copy is still current: it must neither serve nor overwrite it, until
// the user decides.
func TestRebuildKeepsLastGoodCopy(t *testing.T) {
	v, x := newZFSVolume(t, 3), block.Extent{Off: 1 << 20, Len: 8192}
	all, want := v.r, v.loseRecord(x)
	all[2].start()
	serving(t, v.tg, 3)
	if !all[2].stores(x.Off, want) {
		got := make([]byte, x.Len)
		err := all[2].store.Load().ReadAt(got, x.Off)
		t.Fatalf("the rebuild has overwritten the last good copy: r2 has %x…%x, want %x…%x: %v", got[:4], got[x.Len-4:], want[:4], want[x.Len-4:], err)
	}

	all[2].stop()
	all[2].start()
	v.awaitTrouble("--old-copies-from r2", true, true, true)
	read := &block.Request{Op: block.OpRead, Extent: x, Bufs: [][]byte{make([]byte, x.Len)}}
	if err := blocktest.Do(v.tg.Device(0), read); !errors.Is(err, block.ErrMedium) {
		t.Errorf("a read before the user has decided: %v", err)
	}
	for _, q := range []volume.RepairRequest{
		{Name: "majority"}, {Name: "differences", From: "r2"}, {Name: "other", OldCopiesFrom: "r0"},
		{Name: "unknown", OldCopiesFrom: "r7"}, {Name: "dry", OldCopiesFrom: "r2", DryRun: true},
	} {
		if r := v.repair(q); r.Rewritten != 0 || r.Failed == "" {
			t.Errorf("the copy was used without a decision: %+v", r)
		}
	}
	if r := v.repair(volume.RepairRequest{Name: "decided", OldCopiesFrom: "r2"}); r.Failed != "" || r.Rewritten != x.Len-512 {
		t.Errorf("repair from r2: %+v", r)
	}
	v.wantContent(x, want)
	v.awaitTrouble("bytes", false, false, false)
}

// A snapshot of the lost record is taken before r2 returns. No command restores the old copy there.
// The snapshot keeps it, does not serve it, and is reported as damaged.
func TestOldCopyStaysInSnapshot(t *testing.T) {
	v, x := newZFSVolume(t, 3), block.Extent{Off: 1 << 20, Len: 8192}
	want := v.loseRecord(x)
	s, err := v.tg.TakeSnapshot(t.Context(), "one")
	v.must(err)
	v.r[2].start()
	serving(t, v.tg, 3)
	if r := v.repair(volume.RepairRequest{Name: "decided", OldCopiesFrom: "r2"}); r.Failed != "" {
		t.Errorf("repair: %+v", r)
	}
	v.wantContent(x, want)
	got := make([]byte, x.Len)
	if err := v.r[2].store.Load().ReadSnapshot(s.Seq, got, x.Off); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the snapshot of r2 lacks the old copy: %v", err)
	}
	if err := v.tg.ReadSnapshot(t.Context(), s.Seq, got, x.Off); !errors.Is(err, block.ErrMedium) {
		t.Errorf("a read of the snapshot: %v", err)
	}
	if err := v.tg.RollBack(t.Context(), s.SnapshotInfo); !errors.Is(err, ErrNotRolledBack) {
		t.Errorf("a rollback to the snapshot: %v", err)
	}
	v.wantContent(x, want)
	v.awaitTrouble("UID one", true, true, true)
}

func (v *zfsVolume) repair(q volume.RepairRequest) (r *RepairResult) {
	v.Helper()
	v.tg.Repair(q)
	v.await("the repair", func() bool { r = v.tg.Status().Repaired; return r != nil && r.Request == q.Name })
	return r
}
