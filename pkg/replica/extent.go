package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/store"
)

// Extents is a Backing that uses an extent of a pool directory.
type Extents struct {
	Ctx    context.Context // for calls of Engine
	Engine ioc.Engine
	Dir    string // of the pool, as this process sees it
	Name   string // of the extent
	// OpenStore and CreateStore get the path of the extent's file.
	OpenStore   func(path string) (store.Store, error)
	CreateStore func(path string, size uint64) (store.Store, error)
	Log         *slog.Logger
	// Logf takes the lines of the log when Log is nil.
	//
	// Deprecated: set Log.
	Logf func(format string, args ...any)
}

// ExtentName is the name of a replica's extent.
func ExtentName(id Identity) string { return id.Volume + "-" + id.Replica }

// ExtentSize is store.ExtentSize.
func ExtentSize(size uint64) uint64 { return store.ExtentSize(size) }

// SnapshotRoom is store.SnapshotRoom.
func SnapshotRoom(kept uint64) uint64 { return store.SnapshotRoom(kept) }

// Open implements Backing. It waits until the IO container is available.
func (x Extents) Open() (store.Store, error) {
	ext, err := x.Engine.Open(x.Ctx, x.Name)
	for errors.Is(err, ioc.ErrUnavailable) {
		logs.Of(x.Log, x.Logf).Warn("waiting for the IO container", "err", err)
		select {
		case <-x.Ctx.Done():
			return nil, errors.Join(x.Ctx.Err(), err)
		case <-time.After(time.Second):
		}
		ext, err = x.Engine.Open(x.Ctx, x.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("extent %s: %w", x.Name, classify(err))
	}
	return x.OpenStore(filepath.Join(x.Dir, ext.Path))
}

// Create implements Backing. It uses an extent that has no store yet because of a crash.
func (x Extents) Create(size uint64) (store.Store, error) {
	path, err := x.Engine.Create(x.Ctx, x.Name, ExtentSize(size))
	if errors.Is(err, ioc.ErrExists) {
		var ext ioc.Extent
		if err = x.Engine.Grow(x.Ctx, x.Name, ExtentSize(size)); err == nil {
			ext, err = x.Engine.Open(x.Ctx, x.Name)
		}
		path = ext.Path
	}
	if err != nil {
		return nil, fmt.Errorf("extent %s: %w", x.Name, classify(err))
	}
	return x.CreateStore(filepath.Join(x.Dir, path), size)
}

// Grow makes the extent large enough for a volume of size bytes, and for what its snapshots
// may keep.
func (x Extents) Grow(s store.Store, size uint64) error {
	var kept uint64
	if sized, ok := s.(store.Sized); ok && len(s.Snapshots()) > 0 {
		space, err := sized.Space()
		if err != nil {
			return err
		}
		kept = space.Used
	}
	return x.grow(s, size, kept)
}

// GrowForSnapshot makes the extent large enough to keep so many bytes besides the volume.
func (x Extents) GrowForSnapshot(s store.Store, kept uint64) error {
	return x.grow(s, s.Info().Size, kept)
}

// grow makes the extent larger, and tells the store.
func (x Extents) grow(s store.Store, size, kept uint64) error {
	const mib = 1 << 20
	extent := ExtentSize(size) + (kept+mib-1)/mib*mib
	if err := checkGrowth(s, extent); err != nil {
		return fmt.Errorf("extent %s: %w", x.Name, err)
	}
	if err := x.Engine.Grow(x.Ctx, x.Name, extent); err != nil {
		return fmt.Errorf("extent %s: %w", x.Name, classify(err))
	}
	if g, ok := s.(store.Grower); ok {
		return g.Grow()
	}
	return nil
}

// classify maps the IO container's error classes to the store's. It is the only place
// that does.
func classify(err error) error {
	for _, m := range []struct{ from, to error }{
		{ioc.ErrNotFound, store.ErrNotFound},
		{ioc.ErrMissing, ErrMissing},
		{ioc.ErrTruncated, store.ErrTruncated},
		{ioc.ErrNoSpace, store.ErrNoSpace},
		{ioc.ErrForeign, errForeign},
		{ioc.ErrTooNew, store.ErrFormat},
		{ioc.ErrBusy, store.ErrInUse},
	} {
		if errors.Is(err, m.from) {
			return fmt.Errorf("%w: %w", m.to, err)
		}
	}
	return fmt.Errorf("%w: %w", store.ErrIO, err)
}
