package series

import (
	"context"
	"errors"
	"fmt"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/pkg/block"
)

// comparePage is how much one page of Differing reads.
const comparePage = 64 << 20

// MayHaveChanged reports whether there is a manifest after the one with that number. It costs one request without a
// body. It is wrong if that manifest is deleted already, or the series is gone: call State from time to time anyway.
func (s *Series) MayHaveChanged(ctx context.Context, manifest uint64) (bool, error) {
	_, err := s.getManifest(ctx, manifest+1)
	if errors.Is(err, bucket.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Differing lists, in pages like a [Lister], where r differs from a copy of any earlier content. It reads all of the
// copy and no part, so it serves where the point of that copy has expired. What either cannot read counts as different.
func (r *Reader) Differing(ctx context.Context, other ReaderAt, from uint64) (differing block.Set, next uint64, err error) {
	buffer := make([]byte, compareSize)
	start := from - from%compareSize
	for off := start; off < r.Size(); off += compareSize {
		if off-start >= comparePage {
			return differing, off, nil
		}
		segment, first := index.Locate(off)
		view, err := r.view(ctx, segment)
		if err != nil {
			return nil, 0, err
		}
		data := buffer[:min(compareSize, r.Size()-off)]
		clear(buffer[len(data):])
		unreadable := other.ReadAt(ctx, data, off)
		if unreadable != nil && !errors.Is(unreadable, block.ErrMedium) {
			return nil, 0, fmt.Errorf("read the copy at byte %d: %w", off, unreadable)
		}
		var blocks index.Bitmap
		for at := 0; at < len(data); at += BlockSize {
			if e := view.Find(first + uint16(at/BlockSize)); unreadable != nil || !matches(e, buffer[at:at+BlockSize]) {
				blocks.Set(e.Block)
			}
		}
		differing = blocks.AppendTo(differing, segment, block.Extent{Off: from, Len: r.Size() - from})
	}
	return differing, 0, nil
}
