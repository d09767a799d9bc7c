package series

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/lru"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

// The caches of a Series, in bytes. They fill only as far as it reads.
const (
	indexCacheSize = 8 << 20
	partCacheSize  = 32 << 20
	aheadCacheSize = 48 << 20
)

const maxSeries = 1 << 20 // of a bucket

// Options of a Series.
type Options struct {
	Keys Keys
	// Lock, unless it is zero, locks each new object for that long. See [Series.RenewLocks].
	Lock time.Duration
}

// Series is a handle for one series. Keep it: it has the caches, and remembers where the manifests end.
type Series struct {
	bucket  bucket.Bucket
	name    string
	options Options
	tuning  tuning

	mu      sync.Mutex
	known   *head    // the last one that was read
	objects *objects // nil until a key has opened the series
}

// tuning has the sizes that tests make smaller.
type tuning struct {
	partSize, indexSize int
	checkpointBytes     uint64 // of changed blocks between two drafts
	lookupAllowance     int    // bytes of the index that a write may read however little has changed
}

// objects reads the packs of a series.
type objects struct {
	key                   seriesKey
	partPlace, indexPlace pack.Place
	index                 *index.Store
	parts                 *pack.Reader
	ahead                 *lru.Cache[slot, []byte] // see readBlock
}

// New returns a handle. It does not contact the bucket, and the series need not exist.
func New(b bucket.Bucket, name string, options Options) (*Series, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	if options.Lock < 0 {
		return nil, fmt.Errorf("%w: objects cannot be locked for %v", ErrInvalid, options.Lock)
	}
	return &Series{bucket: b, name: name, options: options,
		tuning: tuning{partSize: 16 << 20, indexSize: 4 << 20, checkpointBytes: 1 << 30, lookupAllowance: 1 << 20}}, nil
}

// Names lists the directories of a bucket that may be series, in order. For other directories State gives [ErrNoSeries].
func Names(ctx context.Context, b bucket.Bucket) ([]string, error) {
	var names []string
	for page, err := range bucket.Pages(ctx, b, bucket.ListOptions{Shallow: true}) {
		if err != nil {
			return nil, err
		}
		for _, directory := range page.Directories {
			if name := strings.TrimSuffix(directory, "/"); CheckName(name) == nil {
				names = append(names, name)
			}
		}
		if len(names) > maxSeries {
			return nil, fmt.Errorf("%w: the bucket has more than %d directories: give the backups a prefix of their own", ErrInvalid, maxSeries)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Name returns the name of the series.
func (s *Series) Name() string { return s.name }

// State reads the newest manifest. It needs no key, and usually three requests.
func (s *Series) State(ctx context.Context) (State, error) {
	h, err := s.loadHead(ctx)
	if err != nil {
		return State{}, err
	}
	return s.stateOf(h), nil
}

func (s *Series) stateOf(h *head) State {
	_, err := s.unlock(h)
	state := State{Name: s.name, Manifest: h.Number, Now: h.now, Owner: h.Owner, Handovers: slices.Clone(h.Handovers),
		Authentic: err == nil, DamagedManifests: h.skipped()}
	state.Owner.Notes = maps.Clone(h.Owner.Notes)
	for i := range h.Points {
		state.Points = append(state.Points, h.Points[i].export())
	}
	return state
}

// unlock authenticates a manifest. Once a key has done that, the handle accepts no other.
func (s *Series) unlock(h *head) (*objects, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects == nil {
		key, ok := s.options.Keys.unwrap(h.manifest, h.signedBy)
		if !ok {
			return nil, fmt.Errorf("%w: series %s was written with other keys: give the private key of one of its recipients", ErrKey, s.name)
		}
		s.objects = s.newObjects(key)
	}
	if !s.objects.key.public().Equal(h.signedBy) {
		return nil, fmt.Errorf("%w: %s is signed with another key than the manifests before it: find out who has written to the bucket",
			ErrKey, s.manifestKey(h.Number))
	}
	return s.objects, nil
}

// newObjects returns a reader with empty caches.
func (s *Series) newObjects(key seriesKey) *objects {
	o := &objects{key: key, ahead: lru.New[slot, []byte](aheadCacheSize),
		partPlace:  pack.Place{Bucket: s.bucket, Prefix: s.name + "/parts/", MACKey: key.mac},
		indexPlace: pack.Place{Bucket: s.bucket, Prefix: s.name + "/index/", MACKey: key.mac, Mirrored: true}}
	o.index = index.NewStore(pack.NewReader(o.indexPlace, []age.Identity{key.identity}, indexCacheSize))
	o.parts = pack.NewReader(o.partPlace, s.options.Keys.identities, partCacheSize)
	return o
}

// loadUnlocked reads the newest manifest, and authenticates it.
func (s *Series) loadUnlocked(ctx context.Context) (*head, *objects, error) {
	h, err := s.loadHead(ctx)
	if err != nil {
		return nil, nil, err
	}
	o, err := s.unlock(h)
	return h, o, err
}

// putOptions locks from the store's time on, so that a wrong clock here cannot lock an object for years.
func (s *Series) putOptions(h *head) bucket.PutOptions {
	if s.options.Lock == 0 {
		return bucket.PutOptions{}
	}
	return bucket.PutOptions{RetainUntil: h.now.Add(time.Since(h.readAt) + s.options.Lock)}
}

func (s *Series) newIndexWriter(h *head, o *objects) *index.Writer {
	return &index.Writer{Store: o.index, Packs: &pack.Writer{Place: o.indexPlace, Recipients: []age.Recipient{o.key.identity.Recipient()},
		Size: s.tuning.indexSize, Begun: h.last, Options: func() bucket.PutOptions { return s.putOptions(h) }}}
}
