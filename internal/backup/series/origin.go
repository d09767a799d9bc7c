package series

import (
	"context"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/pkg/block"
)

// origin is what the new index of a member is made from.
type origin struct {
	start     index.Ref // the index that is changed; zero: an empty one
	checked   uint64    // of start
	base      index.Ref // the index of the snapshot that changes refers to. It differs from start only if that is a draft
	changes   Lister    // nil: not known
	inspect   bool      // start may refer to damaged objects
	unchanged bool      // changes lists blocks to store again although they have not changed
}

// chooseOrigin prefers the newest point for which the source knows its changes. A draft saves sending more.
func (w *write) chooseOrigin(source Source) origin {
	o := origin{checked: w.first.last}
	var from *pointRecord
	for i := range slices.Backward(w.first.Points) {
		p := &w.first.Points[i]
		if !w.canBuildOn(p, source) {
			continue
		}
		if from == nil {
			from = p
		}
		if source.Changed == nil {
			break
		}
		member := p.member(source.Name)
		if o.changes = source.Changed(p.export(), member.export()); o.changes != nil {
			from, o.base = p, member.Root
			break
		}
	}
	switch {
	case w.first.Draft != nil && w.canBuildOn(w.first.Draft, source):
		from = w.first.Draft
	case from != nil:
		w.startedOn = append(w.startedOn, from.Number)
	default:
		return o
	}
	member := from.member(source.Name)
	o.start, o.checked = member.Root, member.Checked
	for _, found := range w.first.Damage {
		o.inspect = o.inspect || found > member.Checked
	}
	return o
}

func (w *write) canBuildOn(p *pointRecord, source Source) bool {
	m := p.member(source.Name)
	return m != nil && m.Size <= source.Size && m.Checked >= w.first.Rewrite && p.Recipients == w.series.options.Keys.fingerprint
}

// extentCursor reads the pages of a Lister, one segment at a time.
type extentCursor struct {
	list    Lister // nil: there are no more pages
	size    uint64
	next    uint64
	pending block.Set
}

func listOf(set block.Set) Lister {
	return func(context.Context, uint64) (block.Set, uint64, error) { return set, 0, nil }
}

// mayHaveBefore reports whether anything below a byte may be left.
func (c *extentCursor) mayHaveBefore(end uint64) bool {
	return c.list != nil && c.next < end || len(c.pending) > 0 && c.pending[0].Off < end
}

// take returns the blocks of a segment that the list touches. It is called with ascending numbers.
func (c *extentCursor) take(ctx context.Context, segment uint32) (*index.Bitmap, error) {
	start := index.Offset(segment, 0)
	end := min(start+index.SegmentSize, c.size)
	for c.list != nil && c.next < end {
		if err := c.readPage(ctx, start); err != nil {
			return nil, err
		}
	}
	var blocks index.Bitmap
	for len(c.pending) > 0 && c.pending[0].Off < end {
		e := c.pending[0]
		for off := max(e.Off-e.Off%BlockSize, start); off < min(e.End(), end); off += BlockSize {
			_, n := index.Locate(off)
			blocks.Set(n)
		}
		if e.End() > end {
			c.pending[0] = block.Extent{Off: end, Len: e.End() - end}
			break
		}
		c.pending = c.pending[1:]
	}
	return &blocks, nil
}

// readPage leaves out what ends before byte from.
func (c *extentCursor) readPage(ctx context.Context, from uint64) error {
	page, next, err := c.list(ctx, c.next)
	if err != nil {
		return fmt.Errorf("list the blocks of the snapshot: %w", err)
	}
	if next != 0 && next <= c.next {
		return fmt.Errorf("%w: the list of the snapshot's blocks goes back from byte %d to %d", ErrInvalid, c.next, next)
	}
	for _, e := range page {
		if e.Len = min(e.Len, c.size-min(e.Off, c.size)); e.End() > from {
			c.pending = append(c.pending, e)
		}
	}
	if c.pending, c.next = block.SetOf(c.pending...), next; next == 0 {
		c.list = nil
	}
	return nil
}
