package origin

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/pkg/block"
)

// inFlight is the number of pieces that Copy works on at the same time.
const inFlight = 6

// Copy copies everything that is not copied yet. When it returns nil, the copy is stable and
// the source is not needed any more. If the source cannot read some chunks, Copy copies all
// others and returns an error of class block.ErrMedium. Unreadable lists those chunks.
func (d *Device) Copy(ctx context.Context) error {
	if err := d.WriteHead(ctx); err != nil || d.whole.Load() {
		return err
	}
	if err := d.copyPieces(ctx); err != nil {
		return err
	}
	if err := d.do(&block.Request{Op: block.OpFlush}); err != nil {
		return err
	}
	if bad := d.Unreadable(); len(bad) > 0 {
		return fmt.Errorf("the source cannot read %d bytes, from byte %d on: %w", bad.Bytes(), bad[0].Off, block.ErrMedium)
	}
	if err := d.writeState(complete); err != nil {
		return err
	}
	d.whole.Store(true)
	return nil
}

// copyPieces makes one pass over the source.
func (d *Device) copyPieces(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(inFlight + 1)
	g.Go(func() error { // ends with the source's list, or with ctx
		return d.planPieces(ctx, func(p piece) {
			if !d.allCopied(p.span) {
				g.Go(func() error { return d.pacePiece(ctx, p) }) // ends with the piece, or with ctx
			}
		})
	})
	return g.Wait()
}

// pacePiece copies p when Config.Pace allows it.
func (d *Device) pacePiece(ctx context.Context, p piece) error {
	if d.cfg.Pace == nil {
		return d.copyPiece(ctx, p)
	}
	bytes := p.extent(d.cfg.Size).Len
	if p.hole {
		bytes = 0
	}
	return d.cfg.Pace(ctx, bytes, func() error { return d.copyPiece(ctx, p) })
}

// copyPiece copies the chunks of p that are not copied.
func (d *Device) copyPiece(ctx context.Context, p piece) error {
	d.lock(p.span)
	defer d.unlock(p.span)
	for rest := p.span; rest.from < rest.to; {
		d.mu.Lock()
		run, copied := d.copied.run(rest)
		d.mu.Unlock()
		rest.from = run.to
		if copied {
			continue
		}
		if err := d.copyRun(ctx, piece{run, p.hole}); err != nil {
			return fmt.Errorf("copy from byte %d: %w", run.from*Chunk, err)
		}
	}
	return nil
}

// copyRun copies chunks that are locked and not copied. It skips those that the source cannot read.
func (d *Device) copyRun(ctx context.Context, p piece) error {
	e := p.extent(d.cfg.Size)
	var err error
	if p.hole {
		err = d.store(e, nil)
	} else {
		err = d.fetch(ctx, e)
	}
	switch {
	case err == nil:
		return d.mark(p.span)
	case !errors.Is(err, errUnreadable):
		return err
	case p.to-p.from == 1:
		return nil // readSource has recorded the chunk
	}
	for c := p.from; c < p.to; c++ {
		if err := d.copyRun(ctx, piece{span: span{c, c + 1}}); err != nil {
			return err
		}
	}
	return nil
}
