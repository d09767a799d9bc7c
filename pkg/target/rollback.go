package target

import (
	"cmp"
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

const rollbackDepth = 8 // pieces under way

// RollBack gives the volume the content of a snapshot again, by ordinary writes of what changed
// since. So all snapshots stay, and it can be repeated after an interruption. No host may use
// the volume until it has returned nil.
func (t *Target) RollBack(ctx context.Context, to store.SnapshotInfo) error {
	session, err := t.recovered(ctx)
	if err != nil {
		return err
	}
	err = volume.Lister(t.Changed).Each(ctx, store.Span{Since: to.Seq}, 0, func(changed block.Set) error {
		return t.restore(ctx, to, changed)
	})
	if err == nil {
		_, err = t.do(ctx, volume.Request{Op: block.OpFlush})
	}
	if now, _, _ := t.Session(); err == nil && now != session {
		return block.ErrSessionOver
	}
	return err
}

func (t *Target) restore(ctx context.Context, from store.SnapshotInfo, changed block.Set) error {
	pieces, running := errgroup.WithContext(ctx)
	pieces.SetLimit(rollbackDepth)
	for _, e := range changed {
		for off := e.Off; off < e.End() && running.Err() == nil; off += replication.MaxData {
			piece := block.Extent{Off: off, Len: min(replication.MaxData, e.End()-off)}
			pieces.Go(func() error { return t.restorePiece(running, from, piece) }) // ends with running
		}
	}
	return cmp.Or(pieces.Wait(), ctx.Err())
}

// restorePiece writes zeroes where the volume has grown since the snapshot.
func (t *Target) restorePiece(ctx context.Context, from store.SnapshotInfo, e block.Extent) error {
	p := make([]byte, e.Len)
	if e.Off < from.Size {
		if err := t.ReadSnapshot(ctx, from.Seq, p[:min(e.Len, from.Size-e.Off)], e.Off); err != nil {
			return fmt.Errorf("read bytes %v of the snapshot: %w", e, err)
		}
	}
	r := volume.Request{Op: block.OpWrite, Extent: e, Bufs: [][]byte{p}}
	if replication.Zero(p) {
		r.Op, r.Bufs = block.OpUnmap, nil
	}
	_, err := t.do(ctx, r)
	return err
}
