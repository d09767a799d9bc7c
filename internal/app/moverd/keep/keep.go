// Package keep has the commands of cask-mover that take and keep backups: probe, upload, describe
// and maintain. internal/rules/mover has their tasks and results. Each can be repeated after any
// failure.
package keep

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// Probe checks the recipients, and tries each operation on the bucket.
func Probe(ctx context.Context, env *task.Env) (any, error) {
	if _, err := env.Keys(); err != nil {
		return nil, err
	}
	b, err := env.OpenBucket()
	if err != nil {
		return nil, err
	}
	found, err := bucket.Probe(ctx, b)
	if err != nil {
		return nil, err
	}
	if env.Store.LockDays > 0 && !found.Locking {
		return nil, fmt.Errorf("%w: enable Object Lock for bucket %s, or remove spec.lockDays", bucket.ErrNoLocking, env.Store.Bucket)
	}
	return mover.Probed{ConditionalWrites: found.ConditionalWrites}, nil
}

// Describe finds a backup, also one that is deleted and has not expired. It needs no key.
func Describe(ctx context.Context, env *task.Env) (any, error) {
	var t mover.Describe
	if err := env.DecodeTask(&t); err != nil {
		return nil, err
	}
	point, err := findPoint(ctx, env, t.Series, t.Point)
	if err != nil {
		return nil, err
	}
	member, found := point.Member(t.Member)
	if !found {
		return nil, fmt.Errorf("%w: the ID names none of the %d volumes of point %s; see kubectl cask backups", series.ErrNoPoint, len(point.Members), t.Point)
	}
	return described(point, member), nil
}

func findPoint(ctx context.Context, env *task.Env, seriesName, name string) (series.Point, error) {
	s, err := env.OpenSeries(seriesName)
	if err != nil {
		return series.Point{}, err
	}
	state, err := s.State(ctx)
	point, found := state.Point(name)
	if err == nil && !found {
		err = fmt.Errorf("%w in series %s: it may have expired; see kubectl cask backups", series.ErrNoPoint, seriesName)
	}
	return point, err
}

func described(p series.Point, m series.Member) mover.Described {
	d := mover.Described{Progress: progressOf(series.Progress{Stats: p.Stats}), Size: int64(m.Size), TakenAt: p.Time, Lost: int64(m.Lost)}
	if claim := access.ClaimOf(m); claim.Name != "" {
		d.Claim = fmt.Sprintf("%.63s/%.253s", claim.Namespace, claim.Name)
	}
	return d
}

func progressOf(p series.Progress) mover.Progress {
	return mover.Progress{Read: int64(p.Read), Sent: int64(p.Uploaded), Position: int64(p.Done)}
}

// Maintain records deletions and expires. A full run also renews locks, and frees space.
func Maintain(ctx context.Context, env *task.Env) (any, error) {
	var t mover.Maintain
	if err := env.DecodeTask(&t); err != nil {
		return nil, err
	}
	parsed, err := settings.StoreOf(env.Store.BackupStoreSpec)
	if err != nil {
		return nil, task.Fail(mover.ReasonInvalid, err)
	}
	s, err := env.OpenSeries(t.Series)
	if err != nil {
		return nil, err
	}
	if err = s.Delete(ctx, t.Delete...); err == nil && !t.Hold {
		_, err = s.Expire(ctx, parsed.KeepDeleted)
	}
	var done mover.Maintained
	if err == nil && t.Full {
		done.Settled, err = tidy(ctx, s, t)
	}
	if errors.Is(err, series.ErrNoSeries) { // no upload has begun
		return mover.Maintained{Settled: true}, nil
	}
	return done, explainKey(err)
}

// tidy reports whether a later call would find nothing to do, apart from locks.
func tidy(ctx context.Context, s *series.Series, t mover.Maintain) (settled bool, err error) {
	state, err := s.State(ctx)
	if err != nil {
		return false, err
	}
	grace := series.DefaultGrace
	if t.Final && len(state.Points) == 0 { // no upload will use these parts again
		grace = series.NoGrace
	}
	renewal := s.RenewLocks(ctx)
	collected, err := s.Collect(ctx, grace)
	waits := slices.ContainsFunc(state.Points, func(p series.Point) bool { return !p.Deleted.IsZero() || state.Now.Sub(p.Stored) <= grace })
	return !waits && collected.Locked == 0 && (len(state.Points) > 0 || collected.Stored == 0), errors.Join(renewal, err)
}

// explainKey adds the next step for a series that the cluster's key does not open.
func explainKey(err error) error {
	if errors.Is(err, series.ErrKey) {
		return fmt.Errorf("%w; the Secret cask-backup-key has changed: restore it, or name the private key in the store's spec.identitySecret", err)
	}
	return err
}
