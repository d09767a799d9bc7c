package series

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/pkg/block"
)

// A page of a list ends with the segment that reaches one of these. So it has at most 32768 extents.
const (
	pageExtents  = 16384
	pageSegments = 16 // that were read
)

const (
	compareSize    = 1 << 20 // of a read
	maxDifferences = 1024
)

// Allocated is a [Lister] of all that may not read as zeroes. That includes what cannot be read.
func (r *Reader) Allocated(ctx context.Context, from uint64) (data block.Set, next uint64, err error) {
	return r.listPage(from, func(n uint32) (*index.Bitmap, error) {
		segment, err := r.segment(ctx, n)
		if err != nil || len(segment.Runs) == 0 && !segment.Unknown {
			return nil, err
		}
		view, err := r.objects.index.View(ctx, segment)
		return view.Allocated(), err
	})
}

// Changed lists, in pages like a [Lister], where r may differ from other: writing these ranges of r to a copy of other
// gives r. Other can be any member of any point of the same series, also a newer one. Beyond its end it counts as zeroes.
//
// The list never omits a change. It includes what either cannot read, and may include blocks that were sent again.
// The work is in proportion to the changes between the two points.
func (r *Reader) Changed(ctx context.Context, other *Reader, from uint64) (changes block.Set, next uint64, err error) {
	if !r.objects.key.public().Equal(other.objects.key.public()) {
		return nil, 0, fmt.Errorf("%w: series %s and %s cannot be compared", ErrInvalid, r.series.name, other.series.name)
	}
	return r.listPage(from, func(n uint32) (*index.Bitmap, error) {
		child := r.root[n/index.DirectorySegments]
		if child == other.root[n/index.DirectorySegments] && child.Lost == 0 && r.rootDamage == nil && other.rootDamage == nil {
			return nil, nil
		}
		a, err := r.segment(ctx, n)
		if err != nil {
			return nil, err
		}
		b, err := other.segment(ctx, n)
		if err != nil || slices.Equal(a.Runs, b.Runs) && a.Lost == 0 && !a.Unknown && !b.Unknown {
			return nil, err
		}
		return r.objects.index.Diff(ctx, a, b)
	})
}

// listPage joins the blocks of segments. blocksOf returns nil for a segment that it did not have to read.
func (r *Reader) listPage(from uint64, blocksOf func(segment uint32) (*index.Bitmap, error)) (page block.Set, next uint64, err error) {
	if from >= r.Size() {
		return nil, 0, nil
	}
	read := 0
	for n, _ := index.Locate(from); n < index.Segments(r.Size()); n++ {
		if read >= pageSegments || len(page) >= pageExtents {
			return page, index.Offset(n, 0), nil
		}
		blocks, err := blocksOf(n)
		if err != nil {
			return nil, 0, err
		}
		if blocks != nil {
			page = blocks.AppendTo(page, n, block.Extent{Off: from, Len: r.Size() - from})
			read++
		}
	}
	return page, 0, nil
}

// Compare reads all of a restored volume, and returns where it differs from the hashes of the index. It reads no part.
// Lost blocks, and those whose index is damaged, count as different. It stops after 1024 ranges.
func (r *Reader) Compare(ctx context.Context, restored io.ReaderAt) (differing block.Set, err error) {
	buffer := make([]byte, compareSize)
	for off := uint64(0); off < r.Size() && len(differing) < maxDifferences; off += compareSize {
		segment, first := index.Locate(off)
		view, err := r.view(ctx, segment)
		if err == nil && view.Damage != nil {
			err = r.checkExists(ctx)
		}
		if err != nil {
			return nil, err
		}
		data := buffer[:min(compareSize, r.Size()-off)]
		clear(buffer[len(data):])
		if n, err := restored.ReadAt(data, int64(off)); n < len(data) {
			return nil, fmt.Errorf("read the restored volume at byte %d: %w", off+uint64(n), err)
		}
		var blocks index.Bitmap
		for at := 0; at < len(data); at += BlockSize {
			if e := view.Find(first + uint16(at/BlockSize)); !matches(e, buffer[at:at+BlockSize]) {
				blocks.Set(e.Block)
			}
		}
		differing = blocks.AppendTo(differing, segment, block.Extent{Len: r.Size()})
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return differing[:min(len(differing), maxDifferences)], nil
}

func matches(e index.Entry, content []byte) bool {
	if e.HasData() {
		return index.Sum(content) == e.Hash
	}
	return e.Slot == index.Zero && bytes.Equal(content, zeroBlock[:])
}
