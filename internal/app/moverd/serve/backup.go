package serve

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

const (
	firstAnswer = 15 * time.Second // requests wait for so long for the first attempt to open the backup
	openAgain   = 3 * time.Second
	sameCause   = 5 * time.Minute // a failure after a longer time without any is described again
)

var errSize = errors.New("the backup has another size")

// backup is what the mover serves.
type backup struct {
	env    *task.Env
	id     backups.ID
	size   int64
	tried  chan struct{} // closed when reader or failure is set
	reopen chan struct{} // capacity 1

	mu      sync.Mutex
	reader  *series.Reader
	failure error // of the last attempt to open it
	said    saidRefusal
}

// saidRefusal keeps the words for a cause. Those of the store change with each request, and the
// Volume's status must not.
type saidRefusal struct {
	snapshotio.Refusal
	class string
	last  time.Time
}

func newBackup(env *task.Env, id backups.ID, size int64) *backup {
	return &backup{env: env, id: id, size: size, tried: make(chan struct{}), reopen: make(chan struct{}, 1),
		failure: fmt.Errorf("BackupStore %s has not answered yet; check its endpoint, and the network: %w", id.Store, bucket.ErrUnavailable)}
}

// keepOpen opens the backup, and again after a failure, until ctx ends.
func (b *backup) keepOpen(ctx context.Context) {
	answer := sync.OnceFunc(func() { close(b.tried) })
	defer time.AfterFunc(firstAnswer, answer).Stop()
	for {
		reader, err := b.open(ctx)
		b.mu.Lock()
		b.reader, b.failure = reader, err
		b.mu.Unlock()
		answer()
		if err == nil {
			b.env.Log.Info("the backup is open", "backup", b.id.String())
			select {
			case <-ctx.Done():
			case <-b.reopen:
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(openAgain):
		}
	}
}

// open reads the Secrets each time.
func (b *backup) open(ctx context.Context) (*series.Reader, error) {
	if err := b.env.RequirePrivateKey(); err != nil {
		return nil, err
	}
	s, err := b.env.OpenSeries(b.id.Series)
	if err != nil {
		return nil, err
	}
	r, err := s.Open(ctx, b.id.Point, b.id.Member)
	if err == nil && r.Size() != uint64(b.size) { //nolint:gosec // a negative size is another one too
		return nil, fmt.Errorf("%w: %d bytes, not the %d of the Volume's spec.source.size; create the claim again", errSize, r.Size(), b.size)
	}
	return r, err
}

// use calls f with the open backup, and gives its error the class that the target needs.
func (b *backup) use(ctx context.Context, seq history.Seq, f func(*series.Reader) error) error {
	if seq != mover.ServedSeq {
		return volume.ErrNoSnapshot
	}
	select {
	case <-b.tried:
	case <-ctx.Done():
		return ctx.Err()
	}
	b.mu.Lock()
	reader, err := b.reader, b.failure
	b.mu.Unlock()
	if err != nil {
		return b.refuse(err)
	}
	if err = f(reader); err == nil || ctx.Err() != nil || errors.Is(err, block.ErrMedium) || errors.Is(err, block.ErrRange) {
		return err
	}
	if !errors.Is(err, bucket.ErrUnavailable) { // new credentials may help; and probes must learn of an expiry
		select {
		case b.reopen <- struct{}{}:
		default:
		}
	}
	return b.refuse(err)
}

// refuse never returns block.ErrMedium.
func (b *backup) refuse(err error) error {
	if errors.Is(err, series.ErrNoPoint) || errors.Is(err, series.ErrNoSeries) {
		return volume.ErrNoSnapshot
	}
	reason := reasonOf(err)
	class := reason + task.ReasonOf(err)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.said.class != class || time.Since(b.said.last) > sameCause {
		b.said = saidRefusal{Refusal: snapshotio.Refusal{Reason: reason, Message: err.Error()}, class: class}
		b.env.Log.Warn("cannot read the backup", "backup", b.id.String(), "err", err)
	}
	b.said.last = time.Now()
	return b.said.Refusal
}

func reasonOf(err error) string {
	switch {
	case errors.Is(err, series.ErrKey), errors.Is(err, series.ErrInvalid):
		return target.ReasonSourceKeyWrong
	case task.ReasonOf(err) == mover.ReasonKey:
		return target.ReasonSourceKeyMissing
	case errors.Is(err, errSize), errors.Is(err, series.ErrDamaged), errors.Is(err, series.ErrVersion):
		return target.ReasonSourceInvalid
	}
	return target.ReasonSourceUnreachable
}
