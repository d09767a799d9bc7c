//go:build caskzfs

package datapath

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
)

const (
	maxSnapshots = 4
	maxDeleted   = 5 // of which the shadow keeps the content
	maxSize      = 8 * mib
)

// step is one thing that happens to a volume. It begins and ends with a write quorum in sync. A
// step that is not possible now does nothing.
type step struct {
	name   string
	weight int
	play   func(*testVolume)
	// then has the steps that are worst right after this one. Half of the time one of them follows.
	then []string
}

func commonSteps() []step {
	return []step{
		{"io", 14, (*testVolume).writeBatches, nil},
		{"flush", 4, (*testVolume).flush, nil},
		{"read", 4, (*testVolume).readSome, nil},
		{"grow", 1, (*testVolume).grow, nil},
		{"outage", 14, (*testVolume).beginOutage, []string{"handover", "backup", "snapshot"}},
		{"return", 3, (*testVolume).endOutage, []string{"outage", "snapshot", "target", "kill", "crash"}},
		{"handover", 8, (*testVolume).handOver, []string{"return", "backup"}},
		{"crash", 2, (*testVolume).crash, nil},
		{"target", 2, (*testVolume).replaceTarget, nil},
		{"kill", 3, (*testVolume).killDuringWrites, []string{"return", "handover"}},
	}
}

func volumeSteps() []step {
	return append(commonSteps(),
		step{"snapshot", 7, func(v *testVolume) { v.takeSnapshot(); v.writePoint() }, []string{"io"}},
		step{"delete", 2, (*testVolume).deleteSnapshot, nil},
		step{"backup", 4, (*testVolume).backUp, nil},
		step{"rollback", 3, (*testVolume).rollBack, nil},
		step{"interrupt", 3, (*testVolume).interruptRollback, nil},
		step{"differ", 2, (*testVolume).repairDifference, []string{"outage"}},
		step{"clone", 1, (*testVolume).testClone, nil},
		step{"corrupt", 2, (*testVolume).corruptOne, []string{"disk", "disk", "return"}},
		step{"lose", 2, (*testVolume).corruptAll, []string{"rollback", "clone"}},
		step{"disk", 1, (*testVolume).replaceDisk, nil},
		step{"salvage", 1, (*testVolume).salvageExtent, nil},
	)
}

func cloneSteps() []step {
	return append(commonSteps(),
		step{"copy", 6, (*testVolume).copySome, nil},
		step{"map", 20, (*testVolume).failMapWrite, nil},
	)
}

// plannedStep has its own random numbers. So a step that is left out, or whose choices depend on
// timing, does not change which steps follow.
type plannedStep struct {
	step
	rng *rand.Rand
}

func planSteps(rng *rand.Rand, steps []step, n int) (plan []plannedStep) {
	var weighted []step
	for _, s := range steps {
		weighted = append(weighted, slices.Repeat([]step{s}, s.weight)...)
	}
	var last step
	for range n {
		next := pick(rng, weighted...)
		if len(last.then) > 0 && rng.IntN(2) == 0 {
			name := pick(rng, last.then...)
			if i := slices.IndexFunc(steps, func(s step) bool { return s.name == name }); i >= 0 {
				next = steps[i]
			}
		}
		last, plan = next, append(plan, plannedStep{next, rand.New(rand.NewPCG(rng.Uint64(), 0))})
	}
	return plan
}

func (v *testVolume) playSteps(plan []plannedStep) {
	for _, s := range plan {
		if isLeftOut(s.name) {
			continue
		}
		lines := len(v.trace)
		v.rng = s.rng
		if s.play(v); len(v.trace) > lines {
			v.total.steps[s.name]++
		}
	}
}

// age makes the volume look used: its free space has had data, and was trimmed. ZFS treats that
// differently from space that was never written.
func (v *testVolume) age() {
	for off := uint64(0); off < v.live.size(); off += mib {
		v.stamp++
		v.change([]change{{op: block.OpWrite, stamp: v.stamp, extent: block.Extent{Off: off, Len: mib}}})
	}
	v.takeSnapshot() // ends the transaction group
	for off := uint64(0); off < v.live.size(); off += mib / 4 {
		live := (1 + v.rng.Uint64N(2)) * 64 << 10
		v.change([]change{{op: block.OpUnmap, extent: block.Extent{Off: off + live, Len: mib/4 - live}}})
	}
	v.takeSnapshot()
}

func (v *testVolume) writeBatches() {
	for range 1 + v.rng.IntN(8) {
		v.change(v.chooseBatch())
	}
}

func (v *testVolume) readSome() {
	e := v.chooseExtent()
	if len(v.load.written) > 0 {
		e = pick(v.rng, e, pick(v.rng, v.load.written...))
	}
	if v.damage.touches(e) && len(v.listStopped()) > 0 {
		return // the read would wait for the replica with the good copy
	}
	v.note("%s: read %v", v.name, e)
	v.checkHost(0, v.live, e)
}

func (v *testVolume) grow() {
	if v.live.size() >= maxSize {
		return
	}
	v.startReplicas(v.listStopped()...) // each one must have room first
	v.live = append(v.live, make(image, (1+v.rng.Uint64N(mib/v.record))*v.record/sectorSize)...)
	v.note("%s: grow to %d", v.name, v.live.size())
	v.target.Configure(v.buildSettings())
	v.await("the new size", func() bool { return v.device.Geometry().Size == v.live.size() })
}

func (v *testVolume) takeSnapshot() {
	if len(v.snapshots) == maxSnapshots {
		v.deleteSnapshot()
	}
	v.must(v.callTarget(func(ctx context.Context) error {
		s, err := v.target.TakeSnapshot(ctx, fmt.Sprint("s", len(v.trace)))
		v.note("%s: take %s", v.name, nameView(s.Seq))
		v.snapshots = append(v.snapshots, snapshot{s.SnapshotInfo, slices.Clone(v.live)})
		return err
	}))
	v.markFlushed()
}

func (v *testVolume) deleteSnapshot() {
	if len(v.snapshots) > 0 {
		v.dropSnapshot(v.rng.IntN(len(v.snapshots)))
	}
}

// backUp does what backup programs do: they delete their snapshot, and later ask what has changed
// since.
func (v *testVolume) backUp() {
	v.takeSnapshot()
	v.writePoint()
	if v.chance(50) {
		v.change(v.chooseCleanup())
	}
	v.writeBatches()
	v.dropSnapshot(len(v.snapshots) - 1)
}

func (v *testVolume) dropSnapshot(i int) {
	s := v.snapshots[i]
	v.note("%s: delete %s", v.name, nameView(s.Seq))
	v.must(v.callTarget(func(ctx context.Context) error { return v.target.DropSnapshot(ctx, s.Name) }))
	v.snapshots, v.deleted = slices.Delete(v.snapshots, i, i+1), keepLatest(v.deleted, s, maxDeleted)
	v.flush()
}

// chooseSnapshot returns a snapshot to restore. It prefers a damaged one, and brings back the
// replicas that may have the only good copy.
func (v *testVolume) chooseSnapshot() snapshot {
	s := pick(v.rng, v.snapshots...)
	if len(v.damage) > 0 {
		v.heal()
		if i := slices.IndexFunc(v.snapshots, func(s snapshot) bool { return s.Seq == v.corrupted }); i >= 0 && v.chance(80) {
			s = v.snapshots[i]
		}
	}
	return s
}

// rollBack demands a rollback that is whole. Only a lost record allows an error, and then the
// volume has all of its old content, or all that is left of the snapshot.
func (v *testVolume) rollBack() {
	if len(v.snapshots) == 0 {
		return
	}
	s := v.chooseSnapshot()
	v.note("%s: roll back to %s", v.name, nameView(s.Seq))
	err := v.callTarget(func(ctx context.Context) error { return v.target.RollBack(ctx, s.SnapshotInfo) })
	restored := s.image.resize(len(v.live))
	if err != nil {
		v.note("%s: the rollback fails: %v", v.name, err)
		if !errors.Is(err, block.ErrMedium) || len(v.damage.listLost(v.allReplicas())) == 0 {
			v.fail("%s: rollback: %v", v.name, err)
		}
		got := v.readAsHost(0, block.Extent{Len: v.live.size()})
		undone, whole := v.compareImages(got, v.live, 0), v.compareImages(got, restored, 0)
		if undone != nil && whole != nil {
			v.fail("%s: a failed rollback has left a mixture; it is not undone: %v; it is not whole: %v", v.name, undone, whole)
		}
		if undone == nil {
			return
		}
		v.flush()
	}
	v.live = restored
	v.markFlushed()
}
