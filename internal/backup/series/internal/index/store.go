package index

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/series/internal/lru"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

const (
	cachedDirectories = 128
	viewCacheSize     = 32 << 20
)

var errUnknown = fmt.Errorf("%w: a directory of the index is unreadable", pack.ErrDamaged)

// Store reads nodes, and checks their hashes.
type Store struct {
	packs       *pack.Reader
	directories *lru.Cache[Ref, Directory]
	views       *lru.Cache[Ref, View] // by the newest run, which is only ever on one stack
	loading     [16]chan struct{}     // locks, so that concurrent readers load a view once
}

// NewStore returns a Store with empty caches.
func NewStore(packs *pack.Reader) *Store {
	s := &Store{packs: packs, directories: lru.New[Ref, Directory](cachedDirectories), views: lru.New[Ref, View](viewCacheSize)}
	for i := range s.loading {
		s.loading[i] = make(chan struct{}, 1)
	}
	return s
}

// Load reads a node and decodes it.
func Load[T any](ctx context.Context, s *Store, ref Ref, decode func([]byte) (T, error)) (node T, err error) {
	if ref.IsZero() {
		return node, nil
	}
	data, err := s.packs.Read(ctx, ref.Ref)
	if err != nil {
		return node, err
	}
	if Sum(data) != ref.Hash {
		return node, fmt.Errorf("%w: index object %s has a node with a wrong hash", pack.ErrDamaged, ref.Object)
	}
	if node, err = decode(data); err != nil {
		return node, fmt.Errorf("%w: index object %s: %w", pack.ErrDamaged, ref.Object, err)
	}
	return node, nil
}

// Root reads a root.
func (s *Store) Root(ctx context.Context, ref Ref) (Root, error) {
	return Load(ctx, s, ref, decodeRoot)
}

// Directory reads a directory. If it is damaged, all its segments are unknown.
func (s *Store) Directory(ctx context.Context, ref Ref) (Directory, error) {
	if directory, ok := s.directories.Get(ref); ok {
		return directory, nil
	}
	directory, err := Load(ctx, s, ref, decodeDirectory)
	if errors.Is(err, pack.ErrDamaged) {
		directory = Directory{}
		for n := range uint32(DirectorySegments) {
			directory[n] = Segment{Unknown: true}
		}
		return directory, nil
	}
	if err != nil {
		return nil, err
	}
	return s.directories.Add(ref, directory, 1), nil
}

// Segment finds a segment by its number in the volume.
func (s *Store) Segment(ctx context.Context, root Root, n uint32) (Segment, error) {
	directory, err := s.Directory(ctx, root[n/DirectorySegments].Ref)
	return directory[n%DirectorySegments], err
}

// View reads all runs of a segment. Damage is in the result, and no error.
func (s *Store) View(ctx context.Context, segment Segment) (View, error) {
	if segment.Unknown {
		return View{Damage: errUnknown}, nil
	}
	runs, failures := make([][]Entry, len(segment.Runs)), make([]error, len(segment.Runs))
	var g errgroup.Group
	for i, run := range segment.Runs {
		g.Go(func() error {
			if runs[i], failures[i] = Load(ctx, s, run.Ref, decodeRun); errors.Is(failures[i], pack.ErrDamaged) {
				return nil
			}
			return failures[i]
		})
	}
	if err := g.Wait(); err != nil {
		return View{}, err
	}
	var view View
	for i, run := range slices.Backward(runs) {
		if view.Damage = failures[i]; view.Damage != nil {
			break
		}
		view.Entries = Overlay(run, view.Entries)
	}
	return view, nil
}

// CachedView is View for readers that come back to a segment.
func (s *Store) CachedView(ctx context.Context, segment Segment) (View, error) {
	if len(segment.Runs) == 0 {
		return s.View(ctx, segment)
	}
	key := segment.Runs[len(segment.Runs)-1].Ref
	if view, ok := s.views.Get(key); ok {
		return view, nil
	}
	turn := s.loading[int(key.Hash[0])%len(s.loading)]
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return View{}, ctx.Err()
	}
	if view, ok := s.views.Get(key); ok {
		return view, nil
	}
	view, err := s.View(ctx, segment)
	if err == nil && view.Damage == nil {
		s.views.Add(key, view, 256+cap(view.Entries)*int(unsafe.Sizeof(Entry{})))
	}
	return view, err
}

// Diff returns the blocks in which two segments may differ. It reads only the runs that they do not share. So a
// block that was stored again with the same content can be in the result. Lost and unknown blocks always are.
func (s *Store) Diff(ctx context.Context, a, b Segment) (*Bitmap, error) {
	if a.Unknown || b.Unknown {
		return All(), nil
	}
	shared := 0
	for a.Lost+b.Lost == 0 && shared < min(len(a.Runs), len(b.Runs)) && a.Runs[shared] == b.Runs[shared] {
		shared++
	}
	var views [2]View
	for i, segment := range []Segment{a, b} {
		var err error
		if views[i], err = s.View(ctx, Segment{Runs: segment.Runs[shared:]}); err != nil {
			return nil, err
		}
		if views[i].Damage != nil {
			return All(), nil //nolint:nilerr // any block may differ
		}
		if shared > 0 {
			views[i].Damage = errUnknown // what it lacks is in the shared runs
		}
	}
	differing := views[0].Select(func(e Entry) bool { return !e.Same(views[1].Find(e.Block)) })
	differing.Add(views[1].Select(func(e Entry) bool { return !e.Same(views[0].Find(e.Block)) }))
	return differing, nil
}
