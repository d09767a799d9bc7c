package series

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

const checkpointInterval = 2 * time.Minute

// errBadRun ends a write that has met damage which no verification has recorded.
var errBadRun = errors.New("a run of the index is unreadable")

// Write adds a point, and creates the series if necessary. It sends only blocks that differ from an earlier point.
//
// If the owner has written a point of that name before, Write returns that point, even a deleted one, and changes
// nothing. A long write stores drafts, from which the next write continues if this one is cut off.
// Of two writes at the same time, one fails with [ErrConflict].
func (s *Series) Write(ctx context.Context, r Request) (Point, error) {
	if err := r.check(); err != nil {
		return Point{}, err
	}
	if !s.options.Keys.CanWrite() {
		return Point{}, fmt.Errorf("%w: a backup needs a recipient, and the cluster's key or a private key", ErrKey)
	}
	for inspect, conflict := false, error(nil); ; {
		h, o, err := s.loadOrCreate(ctx, r.Owner)
		if err == nil && h.skipped() > 1 {
			h, err = s.repeat(ctx)
		}
		if err != nil {
			return Point{}, err
		}
		if p := h.point(r.Name); p != nil && p.Owner == r.Owner {
			return p.export(), nil
		}
		if err := cmp.Or(h.checkRequest(r), conflict); err != nil {
			return Point{}, err
		}
		p, err := newWrite(s, h, o, r).run(ctx, inspect)
		switch {
		case errors.Is(err, ErrConflict): // the winner may have written the same point
			conflict = err
		case errors.Is(err, errBadRun) && !inspect:
			inspect = true
		default:
			return p, err
		}
	}
}

// checkRequest refuses a write before it sends anything.
func (m *manifest) checkRequest(r Request) error {
	if err := m.checkOwner(r.Owner); err != nil {
		return err
	}
	if p := m.point(r.Name); p != nil {
		return fmt.Errorf("%w: %q has written a point %s to series %s: choose another name", ErrInvalid, p.Owner, r.Name, m.Series)
	}
	if r.Keep == 0 && (len(m.Points) >= MaxPoints || m.countMembers()+len(r.Members) > maxAllMembers) {
		return m.full()
	}
	return nil
}

func (m *manifest) full() error {
	return fmt.Errorf("%w: series %s is full: it holds up to %d points with %d volumes in all, including deleted ones: keep fewer",
		ErrInvalid, m.Series, MaxPoints, maxAllMembers)
}

// write is one attempt to add a point.
type write struct {
	series  *Series
	request Request
	first   *head // the manifest at the start
	objects *objects
	parts   *pack.Writer
	index   *index.Writer

	// What the next manifest of this write depends on.
	lastWrite string
	startedOn []uint64 // numbers of points; the first draft takes over their role

	members      []memberRecord // as far as they are written; Root is zero if nothing is
	resent       int            // positions of the plan that this write has passed
	allowance    int            // see tuning.lookupAllowance
	progress     Progress
	checkpointed struct {
		at      time.Time
		changed uint64
	}
}

func newWrite(s *Series, h *head, o *objects, r Request) *write {
	w := &write{series: s, request: r, first: h, objects: o, index: s.newIndexWriter(h, o), lastWrite: h.LastWrite, allowance: s.tuning.lookupAllowance}
	w.parts = &pack.Writer{Place: o.partPlace, Recipients: s.options.Keys.recipients, Size: s.tuning.partSize, Begun: h.last,
		Options: func() bucket.PutOptions { return s.putOptions(h) }}
	w.checkpointed.at = time.Now()
	return w
}

// run reads the whole index of the earlier point if inspect is set, and replaces what is damaged.
func (w *write) run(ctx context.Context, inspect bool) (Point, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		_, _ = w.parts.Wait(), w.index.Packs.Wait() // they matter only if all else succeeded, and flush has seen them then
	}()
	origins := make([]origin, len(w.request.Members))
	for i, source := range w.request.Members {
		origins[i] = w.chooseOrigin(source)
		origins[i].inspect = origins[i].inspect || inspect
		w.members = append(w.members, memberRecord{Name: source.Name, Size: source.Size, Snapshot: source.Snapshot,
			claim: source.Claim, spec: source.Spec, Root: origins[i].start, Checked: origins[i].checked})
		w.progress.Total += source.Size
	}
	for i, source := range w.request.Members {
		if err := w.writeMember(ctx, i, origins[i]); err != nil {
			return Point{}, fmt.Errorf("volume %q: %w", source.Name, err)
		}
		w.members[i].Checked = w.first.last
	}
	if err := w.resend(ctx); err != nil {
		return Point{}, err
	}
	return w.finish(ctx)
}

func (w *write) finish(ctx context.Context) (Point, error) {
	var added pointRecord
	_, err := w.commit(ctx, func(m *manifest, now time.Time) error {
		added = w.record(m, now)
		m.Points, m.Draft, m.Owner.Released = append(m.Points, added), nil, w.request.Release
		m.Resend = m.Resend.advance(w.first.Resend, w.resent)
		if w.request.Keep > 0 {
			m.deleteOldest(w.request.Keep, now)
			m.expire(now.Add(-w.request.KeepDeleted))
		}
		for {
			if ok, err := m.hasRoom(); ok || err != nil {
				return err
			}
			if w.request.Keep == 0 || !m.expireEarly() {
				return m.full()
			}
		}
	})
	if err != nil {
		return Point{}, err
	}
	if w.request.Keep == 0 || w.request.Release { // the next manifest may be far off
		// After an error the point is stored, too. But without conditional writes, a verification can replace its manifest.
		if h, err := w.series.repeat(ctx); err == nil && !h.hasPoint(added.Number) {
			return Point{}, fmt.Errorf("%w: the manifest that added point %s to %s was replaced: try again", ErrConflict, added.Name, h.Series)
		}
	}
	w.report(w.progress.Total)
	return added.export(), nil
}

func (w *write) record(m *manifest, now time.Time) pointRecord {
	p := pointRecord{Name: w.request.Name, Number: m.Number, Time: w.request.Time.UTC(), Stored: now, Owner: w.request.Owner,
		Notes: maps.Clone(w.request.Notes), Recipients: w.series.options.Keys.fingerprint, Stats: w.stats(),
		Members: slices.DeleteFunc(slices.Clone(w.members), func(m memberRecord) bool { return m.Root.IsZero() })}
	if p.Time.IsZero() {
		p.Time = w.first.now
	}
	return p
}

func (w *write) checkpointIsDue() bool {
	changed := w.progress.Changed - w.checkpointed.changed
	return changed >= w.series.tuning.checkpointBytes || changed > 0 && time.Since(w.checkpointed.at) >= checkpointInterval
}

// checkpoint stores the members as a draft. Its content is of no instant, and only saves the next write some sending.
func (w *write) checkpoint(ctx context.Context) error {
	h, err := w.commit(ctx, func(m *manifest, now time.Time) error {
		m.Draft = new(w.record(m, now))
		return nil
	})
	if err != nil {
		return err
	}
	w.lastWrite, w.startedOn, w.parts.Begun, w.index.Packs.Begun = h.LastWrite, nil, h.last, h.last
	w.checkpointed.at, w.checkpointed.changed = time.Now(), w.progress.Changed
	return nil
}

// commit stores a manifest that refers to the objects of this write, unless any of them may have been deleted.
func (w *write) commit(ctx context.Context, edit change) (*head, error) {
	if err := errors.Join(w.parts.Seal(ctx), w.index.Packs.Flush(ctx)); err != nil {
		return nil, err
	}
	if err := w.parts.Wait(); err != nil {
		return nil, err
	}
	token := rand.Text()
	return w.series.update(ctx, func(m *manifest, now time.Time) error {
		if m.LastWrite == token {
			return errUnchanged
		}
		if err := w.checkStillValid(m); err != nil {
			return err
		}
		m.LastWrite = token
		if err := edit(m, now); err != nil {
			return err
		}
		return w.series.options.Keys.wrapForRecipients(m, w.objects.key)
	})
}

func (w *write) checkStillValid(m *manifest) error {
	if m.LastWrite != w.lastWrite {
		// Write looks at the owner again. So it also notices if this write had succeeded before a takeover.
		return fmt.Errorf("%w: %s got another point or owner during this backup: try again", ErrConflict, m.Series)
	}
	if m.Floor > w.parts.Begun || slices.ContainsFunc(w.startedOn, func(n uint64) bool { return !m.hasPoint(n) }) {
		return fmt.Errorf("%w: objects of %s that this backup needs have expired: try again", ErrConflict, m.Series)
	}
	return m.checkOwner(w.request.Owner)
}

func (w *write) stats() Stats {
	stats := w.progress.Stats
	stats.Uploaded = w.parts.Uploaded() + w.index.Packs.Uploaded()
	return stats
}

func (w *write) report(done uint64) {
	w.progress.Done = max(w.progress.Done, done)
	if w.request.Progress != nil {
		w.request.Progress(Progress{w.stats(), w.progress.Done, w.progress.Total})
	}
}
