package target

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

const rollbackDepth = 8 // pieces in flight

// UndoSnapshot names the snapshot that has the content from before a rollback. It exists from
// before the rollback's first write until the content is whole and stable again. A rollback to
// it undoes an interrupted rollback.
const UndoSnapshot = "before-rollback"

// ErrNotRolledBack is returned, together with the cause, for a rollback that is not possible.
// The volume has the content from before the rollback.
var ErrNotRolledBack = errors.New("the volume keeps its content")

// RollBack gives the volume the content of a snapshot again, by ordinary writes of what changed
// since. So all snapshots stay.
//
// After nil or ErrNotRolledBack the content is whole. After any other error it may be a mixture:
// no host may use the volume, and no snapshot may be taken, until another call has made it whole.
// That call may be on another target, and for another snapshot. If the error is block.ErrMedium,
// the content from before is damaged too, and only another snapshot helps.
func (t *Target) RollBack(ctx context.Context, to store.SnapshotInfo) error {
	t.rollbacks.begun.Add(1)
	defer t.rollbacks.ended.Add(1)
	if to.Name == UndoSnapshot {
		return t.restoreSnapshot(ctx, to)
	}
	err := t.prepareRollback(ctx, to)
	if err == nil {
		err = t.restoreSnapshot(ctx, to)
	}
	if !preventsRollback(err) {
		return err
	}
	if undoErr := t.undoRollback(ctx); undoErr != nil {
		return fmt.Errorf("%s; undo the rollback: %w", err.Error(), undoErr) // only undoErr says whether to try again
	}
	return fmt.Errorf("%w: %w", ErrNotRolledBack, err)
}

// preventsRollback reports whether another attempt would fail in the same way.
func preventsRollback(err error) bool {
	final := []error{block.ErrMedium, block.ErrNoSpace, volume.ErrNoSnapshot, ErrTooManySnapshots}
	return slices.ContainsFunc(final, func(class error) bool { return errors.Is(err, class) })
}

// prepareRollback reads all that the rollback needs, so that existing damage stops it before its
// first write. Then it takes UndoSnapshot, unless an interrupted rollback has left that.
func (t *Target) prepareRollback(ctx context.Context, to store.SnapshotInfo) error {
	err := t.forChangedPieces(ctx, to, func(e block.Extent) error {
		_, err := t.readPiece(ctx, to, e)
		return err
	})
	if err != nil {
		return err
	}
	if _, exists, err := t.findUndo(ctx); exists || err != nil {
		return err
	}
	_, err = t.TakeSnapshot(ctx, UndoSnapshot)
	return err
}

func (t *Target) findUndo(ctx context.Context) (undo store.SnapshotInfo, exists bool, err error) {
	all, err := t.Snapshots(ctx)
	for _, s := range all {
		if s.Name == UndoSnapshot {
			return s.SnapshotInfo, true, nil
		}
	}
	return undo, false, err
}

func (t *Target) undoRollback(ctx context.Context) error {
	undo, exists, err := t.findUndo(ctx)
	if !exists {
		return err
	}
	return t.restoreSnapshot(ctx, undo)
}

// restoreSnapshot writes the content of a snapshot, and drops UndoSnapshot when all of it is stable.
func (t *Target) restoreSnapshot(ctx context.Context, from store.SnapshotInfo) error {
	session, err := t.recovered(ctx)
	if err != nil {
		return err
	}
	if err := t.forChangedPieces(ctx, from, func(e block.Extent) error { return t.restorePiece(ctx, from, e) }); err != nil {
		return err
	}
	if err := t.flushSession(ctx, session); err != nil {
		return err
	}
	return t.DropSnapshot(ctx, UndoSnapshot)
}

// forChangedPieces calls f for what has changed since a snapshot, until a call fails. It waits
// for the calls in flight, so that none of their writes comes after an undo.
func (t *Target) forChangedPieces(ctx context.Context, since store.SnapshotInfo, f func(block.Extent) error) error {
	return volume.Lister(t.Changed).Each(ctx, store.Span{Since: since.Seq}, 0, func(changed block.Set) error {
		return forPieces(ctx, changed, rollbackDepth, f)
	})
}

// readPiece returns zeroes where the volume has grown since the snapshot.
func (t *Target) readPiece(ctx context.Context, from store.SnapshotInfo, e block.Extent) ([]byte, error) {
	p := make([]byte, e.Len)
	if e.Off >= from.Size {
		return p, nil
	}
	if err := t.ReadSnapshot(ctx, from.Seq, p[:min(e.Len, from.Size-e.Off)], e.Off); err != nil {
		return nil, fmt.Errorf("read bytes %v of snapshot %s: %w", e, from.Name, err)
	}
	return p, nil
}

func (t *Target) restorePiece(ctx context.Context, from store.SnapshotInfo, e block.Extent) error {
	p, err := t.readPiece(ctx, from, e)
	if err != nil {
		return err
	}
	return t.writePiece(ctx, e, p)
}

func (t *Target) writePiece(ctx context.Context, e block.Extent, p []byte) error {
	r := volume.Request{Op: block.OpWrite, Extent: e, Bufs: [][]byte{p}}
	if replication.Zero(p) {
		r.Op, r.Bufs = block.OpUnmap, nil
	}
	_, err := t.do(ctx, r)
	return err
}
