package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/pkg/block"
)

const (
	pieceBytes   = 1 << 20
	piecesAtOnce = 16
	rangesNamed  = 16
)

// WriteImage writes a backup to a new, sparse file. The file gets its name only when it is
// complete. Of a damaged backup the rest is left in PATH.partial, and the error names the ranges.
func WriteImage(ctx context.Context, r *series.Reader, path string) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s exists, and is not overwritten; name a new file", path), err)
	}
	partial := path + ".partial"
	f, err := os.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	w := &imageWriter{from: r, to: f}
	if err = f.Truncate(int64(r.Size())); err == nil { //nolint:gosec // at most series.MaxSize
		err = w.writeAll(ctx)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(partial))
	}
	if lost := block.SetOf(w.lost...); len(lost) > 0 {
		return fmt.Errorf("the backup is damaged: %s has zeroes in place of %d bytes, in %d ranges (offset+length in bytes) that begin with %v",
			partial, lost.Bytes(), len(lost), lost[:min(len(lost), rangesNamed)])
	}
	return os.Rename(partial, path)
}

type imageWriter struct {
	from *series.Reader
	to   *os.File

	mu   sync.Mutex
	lost []block.Extent
}

func (w *imageWriter) writeAll(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(piecesAtOnce + 1)
	g.Go(func() error { // ends with the list, or with ctx
		for from := uint64(0); ; {
			data, next, err := w.from.Allocated(ctx, from)
			for _, e := range data {
				for off := e.Off; off < e.End() && ctx.Err() == nil; off += pieceBytes {
					piece := block.Extent{Off: off, Len: min(pieceBytes, e.End()-off)}
					g.Go(func() error { return w.writePiece(ctx, piece) }) // ends with the piece, or with ctx
				}
			}
			if from = next; err != nil || next == 0 || ctx.Err() != nil {
				return errors.Join(err, ctx.Err())
			}
		}
	})
	return g.Wait()
}

func (w *imageWriter) writePiece(ctx context.Context, e block.Extent) error {
	p := make([]byte, e.Len)
	err := w.from.ReadAt(ctx, p, e.Off)
	if damage, ok := errors.AsType[*series.MediumError](err); ok {
		w.mu.Lock()
		w.lost = append(w.lost, damage.Ranges...)
		w.mu.Unlock()
	} else if err != nil {
		return err
	}
	_, err = w.to.WriteAt(p, int64(e.Off)) //nolint:gosec // at most series.MaxSize
	return err
}
