package origin

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/pkg/block"
)

// errUnreadable tells a medium error of the source from one of the device below.
var errUnreadable = errors.New("the source is damaged")

// readSource fills p from the source. If a read within one chunk has a medium error, it records
// that chunk. A longer read does not show which of its chunks is damaged.
func (d *Device) readSource(ctx context.Context, p []byte, off uint64) error {
	err := d.cfg.Source.ReadAt(ctx, p, off)
	if !errors.Is(err, block.ErrMedium) {
		return err
	}
	if s := d.span(block.Extent{Off: off, Len: uint64(len(p))}); s.to-s.from == 1 {
		d.mu.Lock()
		d.unreadable[s.from] = true
		d.mu.Unlock()
	}
	return fmt.Errorf("%w: %w", errUnreadable, err)
}

// Unreadable lists the chunks that are not copied and in which the source had a medium error.
// A chunk leaves the list when the source can read it again, or when a host has overwritten
// the damage.
func (d *Device) Unreadable() block.Set {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []block.Extent
	for c := range d.unreadable {
		if d.copied.has(c) {
			delete(d.unreadable, c)
			continue
		}
		all = append(all, span{c, c + 1}.extent(d.cfg.Size))
	}
	return block.SetOf(all...)
}

// lossUnit is the smallest record of a volume, and so the unit of damage.
const lossUnit = 4096

// ZeroUnreadable gives up the blocks that the source cannot read in the chunks of Unreadable. They
// become zeroes, and the other blocks of these chunks are copied. It returns what was given up.
func (d *Device) ZeroUnreadable(ctx context.Context) (block.Set, error) {
	var mu sync.Mutex
	var lost []block.Extent
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(remoteInFlight)
	for _, e := range d.Unreadable() {
		for s := d.span(e); s.from < s.to && ctx.Err() == nil; s.from++ {
			chunk := span{s.from, s.from + 1}
			g.Go(func() error { // ends with the chunk, or with ctx
				blocks, err := d.salvageChunk(ctx, chunk)
				mu.Lock()
				defer mu.Unlock()
				lost = append(lost, block.SetOf(blocks...)...)
				return err
			})
		}
	}
	err := g.Wait()
	return block.SetOf(lost...), err
}

// salvageChunk copies a chunk block by block, and returns the blocks that it has made zeroes.
func (d *Device) salvageChunk(ctx context.Context, chunk span) (lost []block.Extent, err error) {
	d.lock(chunk)
	defer d.unlock(chunk)
	if d.allCopied(chunk) {
		return nil, nil
	}
	e := chunk.extent(d.cfg.Size)
	data := make([]byte, e.Len)
	for at := uint64(0); at < e.Len; at += lossUnit {
		p := data[at:min(at+lossUnit, e.Len)]
		if err := d.readSource(ctx, p, e.Off+at); errors.Is(err, errUnreadable) {
			clear(p)
			lost = append(lost, block.Extent{Off: e.Off + at, Len: uint64(len(p))})
		} else if err != nil {
			return nil, d.failed(err)
		}
	}
	if err := d.store(e, data); err != nil {
		return nil, err
	}
	return lost, d.mark(chunk)
}
