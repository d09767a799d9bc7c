package origin

import (
	"context"
	"fmt"

	"github.com/cask-storage/cask/pkg/block"
)

// atOnce is the number of chunks that Copy copies at once. The requests of hosts for them
// wait meanwhile.
const atOnce = 4

// Copy copies everything that is not copied yet, one piece after the other. When it returns
// nil, that is stable, and the source is not needed any more.
func (d *Device) Copy(ctx context.Context) error {
	select {
	case <-d.loaded:
	case <-ctx.Done():
		return ctx.Err()
	}
	d.mu.Lock()
	err := d.err
	d.mu.Unlock()
	if err != nil || d.whole.Load() {
		return err
	}
	for from, all := uint64(0), chunksOf(d.cfg.Size); from < all; {
		if err := ctx.Err(); err != nil {
			return err
		}
		next, err := d.copyFrom(ctx, from)
		if err != nil {
			return fmt.Errorf("copy from byte %d: %w", from*Chunk, err)
		}
		from = next
	}
	if err := d.do(&block.Request{Op: block.OpFlush}); err != nil {
		return err
	}
	first := header(d.cfg.Size, complete)
	if err := d.do(&block.Request{Op: block.OpWrite, Extent: block.Extent{Len: headBytes}, Bufs: [][]byte{first}, FUA: true}); err != nil {
		return err
	}
	d.whole.Store(true)
	return nil
}

// copyFrom copies the next chunks that are not copied, and returns the number of the chunk
// after them.
func (d *Device) copyFrom(ctx context.Context, from uint64) (next uint64, err error) {
	d.mu.Lock()
	s, set := d.placed.run(span{from, min(from+atOnce, chunksOf(d.cfg.Size))})
	d.mu.Unlock()
	if set {
		return s.to, nil
	}
	d.lock(s)
	defer d.unlock(s)
	d.mu.Lock()
	run, set := d.placed.run(s) // a host may have written there meanwhile
	d.mu.Unlock()
	if set {
		return run.to, nil
	}
	if err := d.fetch(ctx, run); err != nil {
		return 0, err
	}
	return run.to, d.mark(run)
}
