package series

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

const (
	maxManifestNumber = 1e12 - 1 // it has 12 digits
	keptManifests     = 8        // older ones are deleted
)

// head is the newest manifest that is intact.
type head struct {
	*manifest
	signedBy ed25519.PublicKey
	last     uint64            // the highest number that is taken; above Number if those manifests are corrupt
	digest   [sha256.Size]byte // of the object with that number
	now      time.Time         // by the store's clock
	readAt   time.Time         // the same instant by the local clock
}

func (h *head) skipped() int { return int(h.last - h.Number) }

func (s *Series) manifestPrefix() string { return s.name + "/manifests/" }

func (s *Series) manifestKey(n uint64) string { return fmt.Sprintf("%s%012d", s.manifestPrefix(), n) }

// manifestNumber returns 0 for the key of another object.
func (s *Series) manifestNumber(key string) uint64 {
	n, err := strconv.ParseUint(strings.TrimPrefix(key, s.manifestPrefix()), 10, 64)
	if err != nil || n > maxManifestNumber || s.manifestKey(n) != key {
		return 0
	}
	return n
}

// getManifest returns no bytes for an object that is too large, so that it counts as corrupt.
func (s *Series) getManifest(ctx context.Context, n uint64) ([]byte, error) {
	data, err := s.bucket.Get(ctx, s.manifestKey(n), maxManifestSize)
	if errors.Is(err, bucket.ErrTooLarge) {
		return nil, nil
	}
	return data, err
}

// loadHead reads the newest manifest from the bucket.
func (s *Series) loadHead(ctx context.Context) (*head, error) {
	s.mu.Lock()
	known := s.known
	s.mu.Unlock()
	for range 4 {
		h, err := s.findLast(ctx, known)
		if err == nil {
			err = s.readHead(ctx, h, known)
		}
		if errors.Is(err, bucket.ErrNotFound) { // others have added manifests meanwhile, and deleted this one
			continue
		}
		s.mu.Lock()
		if err == nil {
			s.known = h
		} else if errors.Is(err, ErrNoSeries) {
			s.known, s.objects = nil, nil
		}
		s.mu.Unlock()
		return h, err
	}
	return nil, fmt.Errorf("%w: it lists a manifest of series %s that it does not have: try again", bucket.ErrUnavailable, s.name)
}

// findLast returns a head with the highest number and the time.
func (s *Series) findLast(ctx context.Context, known *head) (*head, error) {
	h := &head{now: time.Now().UTC().Truncate(time.Second), readAt: time.Now()}
	if known != nil {
		if err := s.listLast(ctx, h, known.last-1); err != nil {
			return nil, err
		}
	}
	if h.last == 0 {
		if err := s.listLast(ctx, h, 0); err != nil {
			return nil, err
		}
	}
	for ; h.last < maxManifestNumber; h.last++ { // the listing may have been late or short
		if _, err := s.getManifest(ctx, h.last+1); errors.Is(err, bucket.ErrNotFound) {
			break
		} else if err != nil {
			return nil, err
		}
	}
	if h.last == 0 {
		return nil, fmt.Errorf("%w: %s has no manifest: check the name, the bucket and the prefix", ErrNoSeries, s.name)
	}
	return h, nil
}

// listLast raises h.last to the highest number above after. Object lock can keep many manifests, so it skips ahead.
func (s *Series) listLast(ctx context.Context, h *head, after uint64) error {
	for skip := uint64(0); ; {
		from := min(max(after, h.last)+skip, maxManifestNumber)
		more, err := s.listPage(ctx, h, from)
		switch found := h.last > from; {
		case err != nil:
			return err
		case found && more:
			skip = 2*skip + bucket.MaxPageSize
		case !found && skip > 0:
			skip = 0
		default:
			return nil
		}
	}
}

// listPage raises h.last by the first page that has a number above after.
func (s *Series) listPage(ctx context.Context, h *head, after uint64) (more bool, err error) {
	for page, err := range bucket.Pages(ctx, s.bucket, bucket.ListOptions{Prefix: s.manifestPrefix(), After: s.manifestKey(after)}) {
		if err != nil {
			return false, err
		}
		if !page.Now.IsZero() {
			h.now, h.readAt = page.Now.UTC(), time.Now()
		}
		for _, object := range page.Objects {
			h.last = max(h.last, s.manifestNumber(object.Key))
		}
		if h.last > after {
			return page.Next != "", nil
		}
	}
	return false, nil
}

// readHead reads manifest h.last. If that is corrupt, it takes the newest one that is not.
func (s *Series) readHead(ctx context.Context, h, known *head) error {
	var damage error
	for n := h.last; n > 0 && h.last-n < keptManifests; n-- {
		err := s.readManifest(ctx, h, n, known)
		if errors.Is(err, ErrDamaged) { // the download may have been corrupted on its way
			err = s.readManifest(ctx, h, n, known)
		}
		switch {
		case damage != nil && errors.Is(err, bucket.ErrNotFound):
			return damage
		case !errors.Is(err, ErrDamaged):
			return err
		case damage == nil:
			damage = err
		}
	}
	return damage
}

func (s *Series) readManifest(ctx context.Context, h *head, n uint64, known *head) error {
	data, err := s.getManifest(ctx, n)
	if err != nil {
		return err
	}
	if n == h.last {
		h.digest = sha256.Sum256(data)
		if known != nil && known.Number == n && known.last == n && known.digest == h.digest {
			h.manifest, h.signedBy = known.manifest, known.signedBy
			return nil
		}
	}
	m, signedBy, err := openManifest(data)
	if errors.Is(err, ErrVersion) {
		return fmt.Errorf("%s: %w", s.manifestKey(n), err)
	}
	if err != nil {
		// Only the text: the cause can be of the class for invalid requests.
		return fmt.Errorf("%w: %s: %s: restore or delete that object", ErrDamaged, s.manifestKey(n), err.Error())
	}
	if m.Series != s.name || m.Number != n {
		return fmt.Errorf("%w: %s is manifest %d of series %.220q: give it that name again, or delete it", ErrDamaged, s.manifestKey(n), m.Number, m.Series)
	}
	h.manifest, h.signedBy = m, signedBy
	return nil
}
