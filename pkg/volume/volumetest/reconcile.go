package volumetest

import (
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// repairPlanted repairs the difference at e of wrong, from the majority if there is one. The
// snapshots in older were taken before the change. A later one has it too, and may differ.
func (w *world) repairPlanted(wrong *node, e block.Extent, older []store.SnapshotInfo) {
	ns := w.inUse()
	right := ns[slices.IndexFunc(ns, func(n *node) bool { return n != wrong })]
	want, r := right.content(), volume.RepairResult{}
	most, lost := e.Len, block.SetOf(right.core.Lost()...).Bytes()
	for end := w.now + liveness; w.now < end && w.err == nil && (r.Rewritten == 0 || !w.repairSucceeded(r)); {
		w.asked++
		q := volume.RepairRequest{Name: fmt.Sprint(w.asked)}
		if r.Undecided {
			q.From, q.OldCopiesFrom = right.id, right.id
			most = e.Len + lost // it restores old copies too
		}
		rewritten := r.Rewritten
		r = w.awaitRepair(q, end)
		r.Rewritten += rewritten // of an attempt during which a connection was lost
	}
	olderDiffers := slices.ContainsFunc(older, func(s store.SnapshotInfo) bool { return slices.Contains(r.Snapshots, s.Name) })
	if !w.repairSucceeded(r) || r.Rewritten == 0 || r.Rewritten > most || olderDiffers {
		w.fail(Identical, "%v of %s was changed, and the repair says %+v", e, wrong.id, r)
	}
	if right.content() != want {
		w.fail(Identical, "the repair of %v of %s has changed the content of %s", e, wrong.id, right.id)
	}
	w.checkIdentical()
}

// repairSucceeded also accepts a repair that could not confirm blocks which really are
// unreadable, if its last comparison found all others identical on all replicas.
func (w *world) repairSucceeded(r volume.RepairResult) bool {
	ns, v := w.inUse(), w.newest().core.Status().Verified
	damaged := slices.ContainsFunc(ns, func(n *node) bool { return len(n.unreadable()) > 0 })
	restIdentical := v.Failed == "" && len(v.Differ) == 0 && len(v.Of) == len(ns)
	return r.Failed == "" || r.Ended != 0 && damaged && v.Skipped > 0 && restIdentical
}

func (w *world) awaitRepair(q volume.RepairRequest, end volume.Time) volume.RepairResult {
	t := w.newest()
	t.step(func() { t.core.Repair(t.now(), q) })
	for w.now < end && w.err == nil {
		w.runUntil(w.now + 10*ms)
		if r := t.core.Status().Repaired; r.Name == q.Name {
			return r
		}
	}
	return volume.RepairResult{Failed: "it did not end"}
}
