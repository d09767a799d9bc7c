package series

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

// A write reads the index of a segment if that is at most this share of the blocks to compare with it.
// Sending a few unchanged blocks costs less than that, and keeps the work in proportion to the change.
const lookupShare = 8

// segmentWrite changes one segment.
type segmentWrite struct {
	*memberWrite
	directory *directoryWrite
	number    uint32
	old       index.Segment

	view    *index.View   // of old; nil if it was not read
	replace bool          // the runs of old are damaged, and must not be referred to
	cleared []index.Entry // blocks that are no longer allocated
	entries []index.Entry // blocks that were read and differ
	inFrame []int         // positions in entries of the blocks in memberWrite.frame
}

func (w *write) isDamaged(id pack.ID) bool {
	_, damaged := w.first.Damage[id]
	return damaged
}

// plan starts to read the blocks that may differ from the old index.
func (s *segmentWrite) plan(ctx context.Context, base index.Segment) error {
	needsView := s.old.Unknown || s.old.Lost > 0 || len(s.old.Runs) > 0 && (s.complete || s.inspect)
	needsView = needsView || s.differsFrom(base)
	if !needsView && !s.cursor.mayHaveBefore(index.Offset(s.number+1, 0)) {
		return nil
	}
	blocks, err := s.cursor.take(ctx, s.number)
	if err != nil {
		return err
	}
	if needsView || s.isWorthLookup(blocks.Count()) {
		if blocks, err = s.lookUp(ctx, base, blocks); err != nil {
			return err
		}
	}
	for c := range chunksOf(blocks, s.number, s.source.Size) {
		if err := s.pipeline.read(s.source.Data, c, func() error { return s.store(ctx, c) }); err != nil {
			return err
		}
	}
	return s.pipeline.then(func() error { return s.finish(ctx) })
}

// differsFrom reports whether a draft has changed the segment since the point that the list of changes refers to.
func (s *segmentWrite) differsFrom(base index.Segment) bool {
	return base.Unknown || !slices.Equal(base.Runs, s.old.Runs)
}

func (s *segmentWrite) isWorthLookup(blocks int) bool {
	switch cost := s.old.Bytes(); {
	case blocks == 0 || s.unchanged:
		return false
	case cost <= blocks*BlockSize/lookupShare:
		return true
	case cost <= s.allowance:
		s.allowance -= cost
		return true
	}
	return false
}

// lookUp reads the old index. It returns the listed blocks, and those that the old index cannot provide.
func (s *segmentWrite) lookUp(ctx context.Context, base index.Segment, blocks *index.Bitmap) (*index.Bitmap, error) {
	view, err := s.objects.index.View(ctx, s.old)
	if err != nil {
		return nil, err
	}
	s.view = &view
	s.replace = view.Damage != nil || slices.ContainsFunc(s.old.Runs, func(r index.Run) bool { return s.isDamaged(r.Ref.Object) })
	if !s.complete {
		differing := &index.Bitmap{}
		if s.differsFrom(base) {
			if differing, err = s.objects.index.Diff(ctx, base, s.old); err != nil {
				return nil, err
			}
		}
		if view.Damage == nil && differing.Count() < index.SegmentBlocks {
			blocks.Add(differing)
			blocks.Add(view.Select(func(e index.Entry) bool { return !s.isUsable(e) }))
			return blocks, nil
		}
		if blocks, err = s.allocated.take(ctx, s.number); err != nil { // the list of changes is of no use here
			return nil, err
		}
	}
	stored := view.Select(func(e index.Entry) bool { return e.Slot != index.Zero })
	for n := range stored.Without(blocks).Blocks() {
		s.cleared = append(s.cleared, index.Entry{Block: n, Slot: index.Zero})
	}
	return blocks, nil
}

func (s *segmentWrite) isUsable(e index.Entry) bool {
	return e.Slot == index.Zero || e.HasData() && !s.isDamaged(e.Frame.Object)
}

// store sends the blocks of a chunk that differ.
func (s *segmentWrite) store(ctx context.Context, c *chunk) error {
	s.progress.Read += c.extent.Len
	for i, e := range c.entries {
		if !s.isNeeded(e) {
			continue
		}
		if e.HasData() {
			e.Slot = uint8(len(s.inFrame))
			s.frame, s.inFrame = append(s.frame, c.block(i)...), append(s.inFrame, len(s.entries))
			if s.unchanged {
				s.progress.Resent += BlockSize
			} else {
				s.progress.Changed += BlockSize
			}
		}
		if s.entries = append(s.entries, e); len(s.inFrame) == index.FrameBlocks {
			if err := s.putFrame(ctx); err != nil {
				return err
			}
		}
	}
	s.report(s.position + c.extent.End())
	return nil
}

// isNeeded reports whether the index must get an entry that was read from the source.
func (s *segmentWrite) isNeeded(e index.Entry) bool {
	if s.view == nil {
		return e.HasData() || !s.unchanged
	}
	old := s.view.Find(e.Block)
	switch {
	case e.Slot == index.Lost && s.unchanged && s.isUsable(old):
		return false // the old copy is the only one
	case e.Slot == index.Lost:
		return old.Slot != index.Lost || s.view.Damage != nil
	case e.HasData() && s.unchanged:
		return true
	}
	return !old.Same(e) || !s.isUsable(old)
}

func (s *segmentWrite) putFrame(ctx context.Context) error {
	if len(s.inFrame) == 0 {
		return nil
	}
	ref, err := s.parts.Add(ctx, s.frame)
	for _, i := range s.inFrame {
		s.entries[i].Frame, s.entries[i].Blocks = ref, uint8(len(s.inFrame))
	}
	s.frame, s.inFrame = s.frame[:0], s.inFrame[:0]
	return err
}

// finish enters the segment in its directory.
func (s *segmentWrite) finish(ctx context.Context) error {
	if err := s.putFrame(ctx); err != nil {
		return err
	}
	runs, entries := s.old.Runs, index.Overlay(s.cleared, s.entries)
	if len(entries) == 0 && !s.replace {
		return nil
	}
	all := entries // without a view, the old runs have no lost block
	if s.view != nil {
		all = index.Overlay(s.view.Entries, entries)
	}
	if s.replace {
		runs, entries = nil, all
	}
	runs, err := s.index.Push(ctx, runs, entries)
	if errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: %w", errBadRun, err)
	}
	if err != nil {
		return err
	}
	lost := index.View{Entries: all}.Select(func(e index.Entry) bool { return e.Slot == index.Lost })
	s.directory.segments[s.number%index.DirectorySegments] = index.Segment{Runs: runs, Lost: uint32(lost.Count())}
	s.directory.dirty = true
	return s.maybeCheckpoint(ctx, s.directory)
}
