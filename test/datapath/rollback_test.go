//go:build caskzfs

package datapath

import (
	"context"
	"errors"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
)

// resize returns a snapshot's content in a volume that has grown since.
func (m image) resize(sectors int) image {
	return append(slices.Clone(m), make(image, sectors-len(m))...)
}

// interruptRollback kills the target or all replicas after the first write of a rollback. The next
// target must know from the replicas alone whether the content is whole. The rollback is then
// finished or undone.
func (v *testVolume) interruptRollback() {
	if len(v.snapshots) == 0 || len(v.damage) > 0 {
		return
	}
	s := pick(v.rng, v.snapshots...)
	v.scatterWrites()
	v.flush()
	before, restored := slices.Clone(v.live), s.image.resize(len(v.live))
	failed := v.rollBackUntil(s, restored, pick(v.rng, v.killTarget, v.killTarget, v.crashReplicas))
	got := v.readAsHost(0, block.Extent{Len: v.live.size()})
	undone, finished := slices.Equal(got, before), slices.Equal(got, restored)
	notWhole := v.callTarget(v.target.CheckWhole)
	v.note("%s: the rollback has ended with %v; old content: %v, new content: %v; the target says: %v", v.name, failed, undone, finished, notWhole)
	mayBeServed := finished || undone && failed != nil
	if !mayBeServed && (notWhole == nil || failed == nil) {
		v.fail("%s: the interrupted rollback counts as whole, and is not", v.name)
	}
	if !undone && !finished {
		v.total.mixtures++
	}
	if v.live = got; notWhole != nil {
		to := s.SnapshotInfo
		if v.live = restored; v.chance(50) {
			to, v.live = v.findUndo(), before
		}
		v.note("%s: go on to %s", v.name, to.Name)
		v.must(v.callTarget(func(ctx context.Context) error { return v.target.RollBack(ctx, to) }))
		v.must(v.callTarget(v.target.CheckWhole))
	}
	v.flush()
	v.checkHost(0, v.live, block.Extent{Len: v.live.size()})
}

// scatterWrites changes records all over the volume, so that a rollback takes many requests.
func (v *testVolume) scatterWrites() {
	var batch []change
	v.stamp++
	for off := uint64(0); off < v.live.size(); off += max(4*v.record, v.live.size()/v.record/64*v.record) {
		batch = append(batch, change{op: block.OpWrite, stamp: v.stamp, extent: block.Extent{Off: off, Len: sectorSize}})
	}
	for part := range slices.Chunk(batch, maxBatch) {
		v.change(part)
	}
}

// rollBackUntil calls fault as soon as a rollback has changed the volume. It returns the rollback's
// error, when the volume serves again.
func (v *testVolume) rollBackUntil(s snapshot, restored image, fault func()) error {
	v.note("%s: begin to roll back to %s", v.name, nameView(s.Seq))
	first := -1
	for i, want := range restored {
		if first < 0 && v.live[i] != want {
			first = i
		}
		v.set(extentOf(i), want)
	}
	done, t := make(chan error, 1), v.target
	go func() {
		done <- v.callTarget(func(ctx context.Context) error { return t.RollBack(ctx, s.SnapshotInfo) })
	}()
	for len(done) == 0 && v.readAsHost(0, extentOf(first))[0] != restored[first] {
		continue // a pause would often miss the rollback
	}
	fault()
	err := v.awaitAnswer(done)
	if err != nil && !mayRepeat(err) && !errors.Is(err, block.ErrSessionOver) {
		v.fail("%s: rollback: %v", v.name, err)
	}
	v.awaitQuorum()
	v.openDevice()
	return err
}

func (v *testVolume) findUndo() store.SnapshotInfo {
	var all []target.Snapshot
	v.must(v.callTarget(func(ctx context.Context) (err error) {
		all, err = v.target.Snapshots(ctx)
		return err
	}))
	i := slices.IndexFunc(all, func(s target.Snapshot) bool { return s.Name == target.UndoSnapshot })
	if i < 0 {
		v.fail("%s: the rollback cannot be undone; the snapshots are %v", v.name, all)
	}
	return all[i].SnapshotInfo
}
