package origin

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/pkg/block"
)

// The number of pieces that Copy works on at the same time.
const (
	inFlight       = 6
	remoteInFlight = 16
)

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
	pieces, run := inFlight, d.pacePiece
	if d.cfg.Remote {
		pieces, run = remoteInFlight, d.copyRemotePiece
	}
	g.SetLimit(pieces + 1)
	g.Go(func() error { // ends with the source's list, or with ctx
		return d.planPieces(ctx, func(p piece) {
			if !d.allCopied(p.span) {
				g.Go(func() error { return run(ctx, p) }) // ends with the piece, or with ctx
			}
		})
	})
	return g.Wait()
}

// copyRemotePiece reads p before it waits for its turn and its lock. So neither hosts nor other
// pieces wait for the source. What a host writes meanwhile stays: copyPiece skips it.
func (d *Device) copyRemotePiece(ctx context.Context, p piece) error {
	if !p.hole {
		e := p.extent(d.cfg.Size)
		data := make([]byte, e.Len)
		if err := d.readSource(ctx, data, e.Off); err == nil {
			p.data = data
		} else if !errors.Is(err, errUnreadable) { // damage is narrowed down by copyRun
			return fmt.Errorf("copy from byte %d: %w", e.Off, d.failed(err))
		}
	}
	return d.pacePiece(ctx, p)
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
		if err := d.copyRun(ctx, p.within(run)); err != nil {
			return fmt.Errorf("copy from byte %d: %w", run.from*Chunk, err)
		}
	}
	return nil
}

// copyRun copies chunks that are locked and not copied. It skips those that the source cannot read.
func (d *Device) copyRun(ctx context.Context, p piece) error {
	e := p.extent(d.cfg.Size)
	var err error
	if p.hole || p.data != nil {
		err = d.store(e, p.data)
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
