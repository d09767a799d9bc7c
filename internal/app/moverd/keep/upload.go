package keep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

// A volume that does not answer ends the upload, so that another series gets the turn.
const (
	readTimeout  = 3 * time.Minute // enough for a volume to wake, or its target to move
	listTimeout  = 10 * time.Minute
	listAttempts = 3
)

// Upload adds a snapshot to its series.
func Upload(ctx context.Context, env *task.Env) (any, error) {
	var t mover.Upload
	if err := env.DecodeTask(&t); err != nil {
		return nil, err
	}
	point, err := write(ctx, env, t)
	if err != nil {
		return nil, err
	}
	if !point.Deleted.IsZero() {
		return nil, fmt.Errorf("%w: point %s of series %s is deleted; delete this backup, and take another one", series.ErrNoPoint, t.Point, t.Series)
	}
	env.Log.Info("the backup is stored", "series", t.Series, "point", t.Point, "read", point.Stats.Read, "sent", point.Stats.Uploaded)
	member, _ := point.Member("")
	return described(point, member), nil
}

// write returns the point as it is if the series has it. Without an address it only looks for that.
func write(ctx context.Context, env *task.Env, t mover.Upload) (series.Point, error) {
	if t.Address == "" {
		return findPoint(ctx, env, t.Series, t.Point)
	}
	s, err := env.OpenSeries(t.Series)
	if err != nil {
		return series.Point{}, err
	}
	from := &snapshot{task: t, env: env, reader: snapshotio.NewReader(snapshotio.Options{Address: t.Address, Volume: t.Origin.Volume,
		Seq: history.Seq(t.Origin.Seq), Keys: env.SourceKeys(t.Origin.Volume), Log: env.Log})}
	defer from.reader.Close()
	var progress atomic.Pointer[mover.Progress]
	env.Publish(func() any { return progress.Load() })
	request := series.Request{Name: t.Point, Time: t.TakenAt, Progress: func(p series.Progress) { progress.Store(new(progressOf(p))) },
		Members: []series.Source{{Member: access.MemberOf(t.Origin, t.VolumeUID, t.Size), Data: from, Allocated: from.listAllocated, Changed: from.changedSince}}}
	if t.Group != "" {
		request.Notes = map[string]string{access.NoteGroup: t.Group, access.NoteGroupSize: fmt.Sprint(t.GroupSize)}
	}
	point, err := s.Write(snapshotio.InBackground(ctx), request)
	if member, _ := point.Member(""); err == nil && member.Snapshot != request.Members[0].Snapshot {
		err = fmt.Errorf("series %s already has a point %s of another snapshot; delete this backup, and take another one", t.Series, t.Point)
	}
	return point, explainKey(err)
}

// snapshot is the source of an upload.
type snapshot struct {
	task   mover.Upload
	env    *task.Env
	reader *snapshotio.Reader
}

// explain gives an error of the volume its reason. Damage stays as it is: the backup records it.
func (s *snapshot) explain(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, block.ErrMedium) {
		return err
	}
	return task.Fail(mover.ReasonSource, fmt.Errorf("read the snapshot of volume %s: %w; see kubectl cask explain %[1]s", s.task.Origin.Volume, err))
}

func (s *snapshot) ReadAt(ctx context.Context, p []byte, off uint64) error {
	limited, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return s.explain(ctx, s.reader.ReadAt(limited, p, off))
}

// await waits until the volume answers.
func (s *snapshot) await(ctx context.Context) error {
	if err := s.ReadAt(ctx, make([]byte, 512), 0); !errors.Is(err, block.ErrMedium) {
		return err
	}
	return nil
}

func (s *snapshot) listAllocated(ctx context.Context, from uint64) (block.Set, uint64, error) {
	if err := s.await(ctx); err != nil {
		return nil, 0, err
	}
	limited, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	extents, next, err := s.reader.Allocated(limited, from)
	return extents, next, s.explain(ctx, err)
}

// changedSince returns no list unless the point is an earlier state of the same history.
func (s *snapshot) changedSince(point series.Point, base series.Member) series.Lister {
	if s.task.Full || !slices.Contains(s.task.Bases, point.Name) {
		return nil
	}
	was, now := base.Snapshot, backups.Place{Epoch: s.task.Origin.Epoch, Seq: s.task.Origin.Seq}
	if was.UID != s.task.VolumeUID || !(backups.Place{Epoch: int64(was.Epoch), Seq: int64(was.Seq)}).IsBaseOf(now, s.task.LostEpoch) {
		return nil
	}
	span := store.Span{Since: history.Seq(was.Seq), Snapshot: history.Seq(now.Seq)}
	return func(ctx context.Context, from uint64) (block.Set, uint64, error) {
		return s.listChanged(ctx, span, from)
	}
}

// listChanged calls all the rest changed if a volume that can be read makes no list. That costs
// reads only: blocks with the same hash are not sent.
func (s *snapshot) listChanged(ctx context.Context, span store.Span, from uint64) (block.Set, uint64, error) {
	for range listAttempts {
		if err := s.await(ctx); err != nil {
			return nil, 0, err
		}
		limited, cancel := context.WithTimeout(ctx, listTimeout)
		page, err := s.reader.Changed(limited, span, from)
		cancel()
		if err == nil {
			return page.Extents, page.Next, nil
		}
		s.env.Log.Warn("cannot list the changed blocks", "err", err)
	}
	if size := uint64(s.task.Size); from < size {
		return block.Set{{Off: from, Len: size - from}}, 0, ctx.Err()
	}
	return nil, 0, ctx.Err()
}
