package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// pullDepth is the number of pieces in flight. Each may wait for an object store.
const pullDepth = 16

// Pull asks for a snapshot with the content of a point: a state of a volume elsewhere.
type Pull struct {
	Name    string // of the snapshot to take
	Address string // of the server of the point; empty: Base has the point
	Point   history.Seq
	Size    uint64      // of the point; the volume has zeroes after it
	Base    string      // a snapshot that has an earlier point, which is not larger; may be empty
	Since   history.Seq // the point that Base has
}

// Pulled is the result of a Pull.
type Pulled struct {
	Snapshot
	Fetched uint64 // bytes that were read from the server
}

// Puller serves a Pull.
type Puller interface {
	Pull(ctx context.Context, p Pull) (Pulled, error)
}

// PointSource reads one point.
type PointSource interface {
	ReadAt(ctx context.Context, p []byte, off uint64) error
	// Changed lists at least what differs between two points. Point 0 has only zeroes.
	Changed(ctx context.Context, in store.Span, from uint64) (volume.Page, error)
}

// PullOptions say where a point comes from, and where it goes.
type PullOptions struct {
	Pull
	Source PointSource // nil without an Address
	Head   uint64      // bytes at the beginning of the volume that are not content, and stay
}

// PullFrom gives the volume the content of a point, and takes a snapshot of it. No host may use
// the volume meanwhile.
//
// It first undoes all that was written since the base, and then writes what differs between the
// base and the point. So the result does not depend on what an earlier call has left, or on what
// hosts wrote: after an error the content may be a mixture, and another call makes it whole. The
// snapshot never has a mixture.
func (t *Target) PullFrom(ctx context.Context, o PullOptions) (Pulled, error) {
	session, err := t.recovered(ctx)
	if err != nil {
		return Pulled{}, err
	}
	if size := t.Size(); o.Head+o.Size > size {
		return Pulled{}, fmt.Errorf("the point has %d bytes, and the volume only %d", o.Size, size-min(size, o.Head))
	}
	p := &pulling{t: t, PullOptions: o}
	if err := p.findBase(ctx); err != nil {
		return Pulled{}, err
	}
	if err := p.write(ctx); err != nil {
		return Pulled{}, err
	}
	taken, err := t.TakeSnapshot(ctx, o.Name)
	if err != nil {
		return Pulled{}, err
	}
	// Writes that a recovery has lost would be missing in the snapshot.
	return Pulled{taken, p.fetched.Load()}, t.flushSession(ctx, session)
}

// pulling is one call of PullFrom.
type pulling struct {
	PullOptions
	t       *Target
	base    store.SnapshotInfo // the zero value stands for an empty volume
	fetched atomic.Uint64
}

// findBase also drops a snapshot of the wanted name: nothing says that it has the point.
func (p *pulling) findBase(ctx context.Context) error {
	all, err := p.t.Snapshots(ctx)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(all, func(s Snapshot) bool { return s.Name == p.Base }); i >= 0 {
		p.base = all[i].SnapshotInfo
	} else if p.Since = 0; p.Source == nil {
		return fmt.Errorf("snapshot %s: %w", p.Base, volume.ErrNoSnapshot)
	}
	if slices.ContainsFunc(all, func(s Snapshot) bool { return s.Name == p.Name }) {
		return p.t.DropSnapshot(ctx, p.Name)
	}
	return nil
}

func (p *pulling) write(ctx context.Context) error {
	err := volume.Lister(p.t.Changed).Each(ctx, store.Span{Since: p.base.Seq}, p.Head, func(changed block.Set) error {
		content := block.Extent{Off: p.Head, Len: p.t.Size() - p.Head}
		return forPieces(ctx, changed.Within(content), rollbackDepth, func(e block.Extent) error { return p.undoPiece(ctx, e) })
	})
	if err != nil || p.Source == nil {
		return err
	}
	return volume.Lister(p.Source.Changed).Each(ctx, store.Span{Since: p.Since, Snapshot: p.Point}, 0, func(changed block.Set) error {
		return forPieces(ctx, changed.Within(block.Extent{Len: p.Size}), pullDepth, func(e block.Extent) error {
			return p.fetchPiece(ctx, block.Extent{Off: p.Head + e.Off, Len: e.Len})
		})
	})
}

// undoPiece takes the piece from the point if the base is damaged there.
func (p *pulling) undoPiece(ctx context.Context, e block.Extent) error {
	err := p.t.restorePiece(ctx, p.base, e)
	if errors.Is(err, block.ErrMedium) && p.Source != nil {
		return p.fetchPiece(ctx, e)
	}
	return err
}

func (p *pulling) fetchPiece(ctx context.Context, e block.Extent) error {
	data, off := make([]byte, e.Len), e.Off-p.Head
	if off < p.Size {
		if err := p.Source.ReadAt(ctx, data[:min(e.Len, p.Size-off)], off); err != nil {
			return fmt.Errorf("read %d bytes at %d of point %d: %w", e.Len, off, p.Point, err)
		}
	}
	p.fetched.Add(e.Len)
	return p.t.writePiece(ctx, e, data)
}

// forPieces calls f for the pieces of a set, until a call fails. It waits for the calls in flight.
func forPieces(ctx context.Context, set block.Set, depth int, f func(block.Extent) error) error {
	pieces, running := errgroup.WithContext(ctx)
	pieces.SetLimit(depth)
	for _, e := range set {
		for off := e.Off; off < e.End() && running.Err() == nil; off += replication.MaxData {
			piece := block.Extent{Off: off, Len: min(replication.MaxData, e.End()-off)}
			pieces.Go(func() error { return f(piece) }) // ends with ctx
		}
	}
	return cmp.Or(pieces.Wait(), ctx.Err())
}
