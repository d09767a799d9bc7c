package index

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

const (
	// Each new entry pays for rewriting this many old ones. With both copies, that is 2% of the size of a block.
	creditPerEntry = 3
	// A segment with more runs is merged whatever it costs.
	softMaxRuns = 12
)

// Writer stores nodes. It belongs to one goroutine.
type Writer struct {
	Store *Store
	Packs *pack.Writer

	credit int // entries that merges may rewrite
}

func (w *Writer) put(ctx context.Context, data []byte) (Ref, error) {
	ref, err := w.Packs.Add(ctx, data)
	return Ref{ref, Sum(data)}, err
}

// PutJSON stores a node that is JSON.
func (w *Writer) PutJSON(ctx context.Context, node any) (Ref, error) {
	data, err := json.Marshal(node)
	if err != nil {
		return Ref{}, err
	}
	return w.put(ctx, data)
}

// PutDirectory stores a directory, and enters it in the root. Empty and unknown segments are left out.
func (w *Writer) PutDirectory(ctx context.Context, root Root, n uint32, directory Directory) (err error) {
	var child Child
	stored := Directory{}
	for i, segment := range directory {
		if len(segment.Runs) > 0 {
			stored[i] = segment
			child.Lost += segment.Lost
		}
	}
	if len(stored) == 0 {
		delete(root, n)
		return nil
	}
	child.Ref, err = w.PutJSON(ctx, stored)
	root[n] = child
	return err
}

// Push puts entries on a stack of runs. It merges them with the newest runs if these are not much larger.
func (w *Writer) Push(ctx context.Context, runs []Run, entries []Entry) ([]Run, error) {
	w.credit += creditPerEntry * len(entries)
	keep, cost := chooseMerge(runs, len(entries), w.credit)
	w.credit = max(0, w.credit-cost)
	view, err := w.Store.View(ctx, Segment{Runs: runs[keep:]})
	if err != nil {
		return nil, err
	}
	if view.Damage != nil {
		return nil, view.Damage
	}
	entries = Overlay(view.Entries, entries)
	if keep == 0 { // nothing is left for zeroes to hide
		entries = slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return e.Slot == Zero })
	}
	runs = slices.Clone(runs[:keep])
	if len(entries) == 0 {
		return runs, nil
	}
	ref, err := w.put(ctx, encodeRun(entries))
	return append(runs, Run{ref, len(entries)}), err
}

// chooseMerge returns how many runs stay as they are, and the number of entries in the others.
//
// A run is worth merging when the runs above it have as many entries together. If none is, the sizes at least double
// from run to run. A run has at most 2^15 entries, so there are never more than maxRuns.
func chooseMerge(runs []Run, added, credit int) (keep, cost int) {
	keep = len(runs)
	above := 0
	for i, run := range slices.Backward(runs) {
		worthwhile := run.Entries <= above+added
		above += run.Entries
		if worthwhile && (above <= credit || len(runs) >= softMaxRuns) {
			keep, cost = i, above
		}
	}
	return keep, cost
}
