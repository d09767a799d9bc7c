package index

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

// Visitor gets all that some trees refer to. A tree is identified by its position in the list of roots.
type Visitor struct {
	// Node is called at least once for each node, even an unreadable one.
	Node func(Ref)
	// Data is called at least once for each entry with data that is visible in any tree; exactly once if there is one tree.
	Data func(segment uint32, e Entry)
	// Unreadable is called for nodes that are damaged.
	Unreadable func(Ref)
	// Bad, unless it is nil, names the parts that are damaged. Affected is then called, in the order of the segments,
	// with the blocks that are in such a part or under an unreadable node. An unreadable root is not reported there.
	Bad      func(pack.ID) bool
	Affected func(tree int, segment uint32, blocks *Bitmap)
}

// Walk visits trees of one member. If the oldest comes first, it reads each node about once, however many trees share it.
func (s *Store) Walk(ctx context.Context, refs []Ref, v Visitor) error {
	roots, numbers := make([]Root, len(refs)), map[uint32]bool{}
	for i, ref := range refs {
		var err error
		if !ref.IsZero() {
			v.Node(ref)
		}
		if roots[i], err = s.Root(ctx, ref); errors.Is(err, pack.ErrDamaged) {
			v.Unreadable(ref)
		} else if err != nil {
			return err
		}
		for n := range roots[i] {
			numbers[n] = true
		}
	}
	for _, n := range slices.Sorted(maps.Keys(numbers)) {
		if err := s.walkDirectories(ctx, roots, n, v); err != nil {
			return err
		}
	}
	return nil
}

// walkDirectories takes one tree after another, because the new runs of a tree are next to each other in its objects.
func (s *Store) walkDirectories(ctx context.Context, roots []Root, n uint32, v Visitor) error {
	var walks [DirectorySegments]segmentWalk
	for i := range walks {
		walks[i] = segmentWalk{store: s, visitor: v, number: n*DirectorySegments + uint32(i), runs: map[Ref]*runSummary{}}
	}
	for tree, root := range roots {
		ref := root[n].Ref
		if ref.IsZero() {
			continue
		}
		v.Node(ref)
		directory, err := s.Directory(ctx, ref)
		if err != nil {
			return err
		}
		if directory[0].Unknown {
			v.Unreadable(ref)
		}
		for i := range walks {
			affected, err := walks[i].visit(ctx, directory[uint32(i)])
			if err != nil {
				return err
			}
			if v.Bad != nil && affected != nil {
				v.Affected(tree, walks[i].number, affected)
			}
		}
	}
	return nil
}

// segmentWalk visits the versions of one segment.
type segmentWalk struct {
	store   *Store
	visitor Visitor
	number  uint32
	runs    map[Ref]*runSummary // of the last version
}

// runSummary is what a walk remembers of a run.
type runSummary struct {
	unreadable bool
	present    *Bitmap
	unvisited  *Bitmap // entries with data that no tree has shown yet
	bad        *Bitmap // nil: none
}

// visit returns the blocks that damage affects, or nil.
func (w *segmentWalk) visit(ctx context.Context, segment Segment) (*Bitmap, error) {
	if segment.Unknown {
		return All(), nil
	}
	if len(segment.Runs) == 0 {
		return nil, nil
	}
	maps.DeleteFunc(w.runs, func(ref Ref, _ *runSummary) bool {
		return !slices.ContainsFunc(segment.Runs, func(r Run) bool { return r.Ref == ref })
	})
	var hidden, affected Bitmap
	for _, run := range slices.Backward(segment.Runs) {
		summary, err := w.visitRun(ctx, run.Ref, &hidden)
		if err != nil {
			return nil, err
		}
		if summary.unreadable {
			affected.Add(All().Without(&hidden))
			continue
		}
		if summary.bad != nil {
			affected.Add(summary.bad.Without(&hidden))
		}
		hidden.Add(summary.present)
	}
	if affected == (Bitmap{}) {
		return nil, nil
	}
	return &affected, nil
}

func (w *segmentWalk) visitRun(ctx context.Context, ref Ref, hidden *Bitmap) (*runSummary, error) {
	summary := w.runs[ref]
	if summary != nil && (summary.unreadable || *summary.unvisited.Without(hidden) == Bitmap{}) {
		return summary, nil
	}
	w.visitor.Node(ref)
	entries, err := Load(ctx, w.store, ref, decodeRun)
	if errors.Is(err, pack.ErrDamaged) {
		w.visitor.Unreadable(ref)
		w.runs[ref] = &runSummary{unreadable: true}
		return w.runs[ref], nil
	}
	if err != nil {
		return nil, err
	}
	if summary == nil {
		summary = w.summarize(View{Entries: entries})
		w.runs[ref] = summary
	}
	shown := summary.unvisited.Without(hidden)
	summary.unvisited = summary.unvisited.Without(shown)
	for _, e := range entries {
		if shown.Has(e.Block) {
			w.visitor.Data(w.number, e)
		}
	}
	return summary, nil
}

func (w *segmentWalk) summarize(run View) *runSummary {
	summary := &runSummary{present: run.Select(func(Entry) bool { return true }), unvisited: run.Select(Entry.HasData)}
	if w.visitor.Bad != nil {
		summary.bad = run.Select(func(e Entry) bool { return e.HasData() && w.visitor.Bad(e.Frame.Object) })
	}
	return summary
}
