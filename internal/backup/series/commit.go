package series

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

const (
	maxAttempts = 20 // to take the next number
	maxPruned   = 64 // manifests at a time
)

var (
	errUnchanged = errors.New("the manifest needs no change")
	errOvertaken = errors.New("the manifest is not the newest")
)

// change edits the next manifest, which has its number already. It may be called again, even on a manifest that
// contains its own earlier result. It returns errUnchanged if there is nothing to store.
type change func(m *manifest, now time.Time) error

// update stores a change as the next manifest.
func (s *Series) update(ctx context.Context, edit change) (*head, error) {
	var next *manifest
	for range maxAttempts {
		h, o, err := s.loadUnlocked(ctx)
		if err != nil {
			return nil, err
		}
		next = h.clone()
		next.Number = h.last + 1
		if h.skipped() > 1 { // see repeat
			next.Floor, next.Rewrite = next.Number, next.Number
		}
		if err := edit(next, h.now); errors.Is(err, errUnchanged) {
			return h, nil
		} else if err != nil {
			return nil, err
		}
		if h, err = s.putManifest(ctx, h, next, o.key); !errors.Is(err, errOvertaken) {
			return h, err
		}
	}
	return nil, fmt.Errorf("%w: %d attempts found their manifest's name taken, last %s: try again. If that object was deleted by hand, restore it",
		ErrConflict, maxAttempts, s.manifestKey(next.Number))
}

// repeat stores the state again, so that the loss of one manifest cannot undo the last change.
func (s *Series) repeat(ctx context.Context) (*head, error) {
	return s.update(ctx, func(*manifest, time.Time) error { return nil })
}

// putManifest stores the successor of parent. After errOvertaken, the newest manifest shows whether it counts.
func (s *Series) putManifest(ctx context.Context, parent *head, m *manifest, key seriesKey) (*head, error) {
	data, err := s.encodeManifest(m, key)
	if err != nil {
		return nil, err
	}
	options := s.putOptions(parent)
	options.IfAbsent = true
	putErr := s.bucket.Put(ctx, s.manifestKey(m.Number), data, options)
	if errors.Is(putErr, bucket.ErrNoConditionalWrites) && !errors.Is(putErr, bucket.ErrExists) && m.Owner.ID == "" {
		options.IfAbsent = false // the caller must run one writer at a time
		putErr = s.bucket.Put(ctx, s.manifestKey(m.Number), data, options)
	}
	if errors.Is(putErr, bucket.ErrExists) {
		return nil, errOvertaken
	}
	h, err := s.loadHead(ctx) // also after an error: only the answer may have been lost
	stored := err == nil && h.last == m.Number && h.digest == sha256.Sum256(data)
	switch {
	case putErr != nil && (err != nil || h.last < m.Number):
		return nil, putErr
	case err != nil:
		return nil, err
	case !stored:
		return nil, errOvertaken
	}
	if err := s.checkParent(ctx, parent, m.Number); err != nil {
		return nil, err
	}
	if m.Number%keptManifests == 0 {
		_ = s.pruneManifests(ctx, m.Number) // the change is stored. Collect tries again, and reports the error
	}
	return h, nil
}

func (s *Series) encodeManifest(m *manifest, key seriesKey) ([]byte, error) {
	m.Nonce = rand.Text()
	s.options.Keys.wrapForCluster(m, key)
	text, err := m.marshal()
	if err == nil {
		_, err = unmarshalManifest(text) // never store what readers would take for corrupt
	}
	if err == nil && (len(text) > maxManifestSize || m.Number > maxManifestNumber) {
		err = errors.New("it is too large")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: the next manifest of series %s: %w", ErrInvalid, s.name, err)
	}
	return sealManifest(text, key.signer), nil
}

// checkParent is a second proof that a number was never used before, which does not depend on listings.
// Manifests are deleted in ascending order. So if the number was free because it was deleted, its parent is gone too.
func (s *Series) checkParent(ctx context.Context, parent *head, n uint64) error {
	if parent.last == 0 {
		return nil
	}
	for range 2 { // the first download may have been corrupted on its way
		data, err := s.getManifest(ctx, parent.last)
		if err == nil && sha256.Sum256(data) == parent.digest {
			return nil
		}
		if err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
	}
	s.mu.Lock()
	s.known = nil
	s.mu.Unlock()
	if err := s.bucket.Delete(ctx, s.manifestKey(n)); err != nil {
		return err
	}
	return errOvertaken
}

// pruneManifests deletes old manifests in ascending order, until one is locked.
func (s *Series) pruneManifests(ctx context.Context, newest uint64) error {
	page, err := s.bucket.List(ctx, bucket.ListOptions{Prefix: s.manifestPrefix(), After: s.manifestKey(0), Limit: maxPruned})
	if err != nil {
		return err
	}
	for _, object := range page.Objects {
		if n := s.manifestNumber(object.Key); n == 0 || n+keptManifests > newest {
			continue
		}
		if err := s.bucket.Delete(ctx, object.Key); errors.Is(err, bucket.ErrLocked) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// loadOrCreate stores the first manifest if there is none. It has the key, which the first objects need.
func (s *Series) loadOrCreate(ctx context.Context, owner string) (*head, *objects, error) {
	h, o, err := s.loadUnlocked(ctx)
	if !errors.Is(err, ErrNoSeries) {
		return h, o, err
	}
	empty := &head{now: time.Now(), readAt: time.Now()}
	for page, err := range bucket.Pages(ctx, s.bucket, bucket.ListOptions{Prefix: s.name + "/index/", Limit: 1}) {
		if err != nil {
			return nil, nil, err
		}
		if len(page.Objects) > 0 {
			if h, o, err = s.loadUnlocked(ctx); errors.Is(err, ErrNoSeries) {
				err = fmt.Errorf("%w: series %s has an index but no manifest: restore its manifests, or delete all its objects", ErrDamaged, s.name)
			}
			return h, o, err
		}
		if !page.Now.IsZero() {
			empty.now = page.Now
		}
	}
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, nil, err
	}
	key := newSeriesKey(identity)
	first := &manifest{Version: formatVersion, Series: s.name, Number: 1, Owner: Owner{ID: owner}, LastWrite: rand.Text()}
	if err := s.options.Keys.wrapForRecipients(first, key); err != nil {
		return nil, nil, err
	}
	if _, err := s.putManifest(ctx, empty, first, key); err != nil && !errors.Is(err, errOvertaken) {
		return nil, nil, err
	}
	return s.loadUnlocked(ctx)
}
