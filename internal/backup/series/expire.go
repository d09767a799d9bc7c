package series

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Delete marks points as deleted, with the store's time. They can be read until they expire.
// A point or a series that does not exist is no error.
func (s *Series) Delete(ctx context.Context, names ...string) error {
	marked := false
	mark := func(m *manifest, now time.Time) error {
		for _, name := range names {
			if p := m.point(name); p != nil && p.Deleted.IsZero() {
				p.Deleted, marked = now, true
			}
		}
		if !marked {
			return errUnchanged
		}
		return nil
	}
	_, err := s.update(ctx, mark)
	if err == nil && marked { // callers forget the point now, so the loss of one manifest must not bring it back
		_, err = s.update(ctx, mark)
	}
	if errors.Is(err, ErrNoSeries) {
		return nil
	}
	return err
}

func (s *Series) noPoint(name string) error {
	return fmt.Errorf("%w: series %s has no point %.220q: it may have expired", ErrNoPoint, s.name, name)
}

// Expire removes the points that were deleted at least keepDeleted ago by the store's clock, and returns their names.
// It changes only the manifest. [Series.Collect] frees the space.
func (s *Series) Expire(ctx context.Context, keepDeleted time.Duration) (names []string, err error) {
	if keepDeleted < 0 {
		return nil, fmt.Errorf("%w: deleted points cannot be kept for %v", ErrInvalid, keepDeleted)
	}
	_, err = s.update(ctx, func(m *manifest, now time.Time) error {
		if names = m.expire(now.Add(-keepDeleted)); len(names) == 0 {
			return errUnchanged
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

// expire removes the points that were deleted until then.
func (m *manifest) expire(until time.Time) (names []string) {
	m.Points = slices.DeleteFunc(m.Points, func(p pointRecord) bool {
		due := !p.Deleted.IsZero() && !p.Deleted.After(until)
		if due {
			names = append(names, p.Name)
		}
		return due
	})
	return names
}

// deleteOldest deletes all points but the newest and those that former owners need.
func (m *manifest) deleteOldest(keep int, now time.Time) {
	for i := range slices.Backward(m.Points) {
		p := &m.Points[i]
		if !p.Deleted.IsZero() {
			continue
		}
		if keep--; keep < 0 && !slices.ContainsFunc(m.Handovers, func(h Handover) bool { return h.Point == p.Name }) {
			p.Deleted = now
		}
	}
}

// expireEarly removes the older half of the deleted points. It reports whether there were any.
func (m *manifest) expireEarly() bool {
	deleted := 0
	for _, p := range m.Points {
		if !p.Deleted.IsZero() {
			deleted++
		}
	}
	left := (deleted + 1) / 2
	m.Points = slices.DeleteFunc(m.Points, func(p pointRecord) bool {
		if p.Deleted.IsZero() {
			return false
		}
		left--
		return left >= 0
	})
	return deleted > 0
}
