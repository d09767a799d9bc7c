package series

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

// DefaultGrace is the age at which Collect deletes an object that nothing refers to.
const DefaultGrace = 7 * 24 * time.Hour

// NoGrace has Collect delete such objects at any age, also those of the present second of the store's clock.
const NoGrace time.Duration = 1

// Collected is the result of Collect. It counts parts and index objects.
type Collected struct {
	Objects int   // that were deleted
	Bytes   int64 // that these had
	Locked  int   // objects that are not needed, but still locked
	Stored  int64 // bytes that are left
}

// Collect deletes the objects that no point needs and that are older than grace by the store's clock. Zero means
// [DefaultGrace]. It also chooses the mostly dead parts that the next writes empty. It reads the whole index.
//
// Any grace is safe. A write that has an object older than grace, and no draft since, fails with [ErrConflict].
// If some of the index is unreadable, Collect deletes nothing and returns [ErrDamaged].
func (s *Series) Collect(ctx context.Context, grace time.Duration) (Collected, error) {
	if grace < 0 {
		return Collected{}, fmt.Errorf("%w: objects cannot be kept for %v", ErrInvalid, grace)
	}
	h, o, err := s.loadUnlocked(ctx)
	if err != nil {
		return Collected{}, err
	}
	o = s.newObjects(o.key)
	parts, err := listPacks(ctx, o.partPlace)
	if err != nil {
		return Collected{}, err
	}
	indexes, err := listPacks(ctx, o.indexPlace)
	if err != nil || len(parts)+len(indexes) == 0 {
		return Collected{}, err
	}
	c := collection{series: s, cutoff: h.now.Add(-cmp.Or(grace, DefaultGrace)), packs: slices.Concat(parts, indexes)}
	if grace == NoGrace {
		c.cutoff = h.now.Add(DefaultGrace)
	}
	if h, err = c.fence(ctx, h); err != nil {
		return Collected{}, err
	}
	used, err := o.survey(ctx, h.manifest)
	if err != nil {
		return Collected{}, err
	}
	if len(used.unreadable) > 0 {
		return Collected{}, fmt.Errorf("%w: %d index objects of series %s are unreadable, so nothing is deleted: verify it, and delete the points that are damaged",
			ErrDamaged, len(used.unreadable), s.name)
	}
	if err := c.sweep(ctx, h, used); err != nil {
		return c.result, err
	}
	if err := s.planResend(ctx, h, o, parts); err != nil {
		return c.result, err
	}
	return c.result, s.pruneManifests(ctx, h.Number)
}

// collection is one call of Collect.
type collection struct {
	series *Series
	cutoff time.Time
	packs  []storedPack
	floor  uint64 // that a manifest of this call has

	mu     sync.Mutex
	result Collected
}

func (c *collection) isOld(p storedPack) bool {
	return !p.modified.IsZero() && !p.modified.After(c.cutoff)
}

// fence forbids the writers of old objects to finish, and drops an old draft. What the manifest that it returns does
// not refer to, no later one will. Storing it also proves that it is the newest, whatever a listing has left out.
func (c *collection) fence(ctx context.Context, h *head) (*head, error) {
	for _, p := range c.packs {
		if c.isOld(p) && p.id.Begun <= h.last {
			c.floor = max(c.floor, p.id.Begun+1)
		}
	}
	if c.floor == 0 {
		return h, nil
	}
	_, err := c.series.update(ctx, func(m *manifest, _ time.Time) error {
		if m.Floor = max(m.Floor, c.floor); m.Draft != nil && !m.Draft.Stored.After(c.cutoff) {
			m.Draft, m.LastWrite = nil, rand.Text()
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c.series.repeat(ctx)
}

func (c *collection) sweep(ctx context.Context, h *head, used survey) error {
	for _, page := range h.Resend.Pages {
		used.index[page.Object] = true
	}
	var garbage []storedPack
	for _, p := range c.packs {
		c.result.Stored += p.size
		if !used.parts[p.id] && !used.index[p.id] && c.isOld(p) && p.id.Begun < min(c.floor, h.Floor) {
			garbage = append(garbage, p)
		}
	}
	return forEach(ctx, garbage, requestsInFlight, func(ctx context.Context, p storedPack) error {
		err := c.series.bucket.Delete(ctx, p.key)
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case errors.Is(err, bucket.ErrLocked):
			c.result.Locked++
			return nil
		case err == nil:
			c.result.Objects++
			c.result.Bytes += p.size
			c.result.Stored -= p.size
		}
		return err
	})
}

// RenewLocks locks all that the points need for Options.Lock from now on. It reads the whole index, and makes up to
// three requests for each object. An object stays locked only if this is called more often than locks end.
func (s *Series) RenewLocks(ctx context.Context) error {
	if s.options.Lock == 0 {
		return nil
	}
	h, o, err := s.loadUnlocked(ctx)
	if err != nil || len(h.Points) == 0 {
		return err
	}
	used, err := s.newObjects(o.key).survey(ctx, h.manifest)
	if err != nil {
		return err
	}
	keys := []string{s.manifestKey(h.Number), s.manifestKey(h.Number - 1)}
	for id := range used.index {
		keys = append(keys, o.indexPlace.Keys(id)...)
	}
	for id := range used.parts {
		keys = append(keys, o.partPlace.Keys(id)...)
	}
	until := s.putOptions(h).RetainUntil
	return forEach(ctx, keys, requestsInFlight, func(ctx context.Context, key string) error {
		if err := s.bucket.Retain(ctx, key, until); !errors.Is(err, bucket.ErrNotFound) { // Verify reports that
			return err
		}
		return nil
	})
}
