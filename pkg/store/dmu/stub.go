//go:build !caskzfs

package dmu

import (
	"context"
	"errors"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

// ErrUnsupported is what Create and Open return in a program that was built
// without the tag caskzfs.
var ErrUnsupported = errors.New("built without the ZFS engine: build on Linux with make build")

// Store is a store.Store that does not work in this build.
type Store struct{}

// Create returns ErrUnsupported.
func Create(Options) (*Store, error) { return nil, ErrUnsupported }

// Open returns ErrUnsupported.
func Open(Options) (*Store, error) { return nil, ErrUnsupported }

// Inspect returns ErrUnsupported.
func Inspect(Options, func(store.View) error) error { return ErrUnsupported }

// WaitForSpace does nothing in this build.
func WaitForSpace(context.Context) {}

// WaitsForSpace returns false in this build.
func WaitsForSpace() bool { return false }

// Engine says nothing in this build.
func Engine() string { return "" }

// Describe says nothing in this build.
func (*Store) Describe() string { return "" }

// KeyID returns no ID in this build.
func (*Store) KeyID() string { return "" }

// Rekey returns ErrUnsupported.
func (*Store) Rekey(diskkey.Ring) error { return ErrUnsupported }

// Report implements store.Reporter.
func (*Store) Report() (store.Report, error) { return store.Report{}, ErrUnsupported }

// Info implements store.Store.
func (*Store) Info() store.Info { return store.Info{} }

// Apply implements store.Store.
func (*Store) Apply([]store.Op) error { return ErrUnsupported }

// ReadAt implements store.Store.
func (*Store) ReadAt([]byte, uint64) error { return ErrUnsupported }

// Flush implements store.Store.
func (*Store) Flush() error { return ErrUnsupported }

// Changed implements store.Past.
func (*Store) Changed(history.Seq) ([]block.Extent, error) { return nil, ErrUnsupported }

// Snapshots implements store.Past.
func (*Store) Snapshots() []store.SnapshotInfo { return nil }

// ReadSnapshot implements store.Past.
func (*Store) ReadSnapshot(history.Seq, []byte, uint64) error { return ErrUnsupported }

// ChangedIn implements store.Past.
func (*Store) ChangedIn(store.Span) ([]block.Extent, error) { return nil, ErrUnsupported }

// Keep implements store.Keeper.
func (*Store) Keep() error { return ErrUnsupported }

// Kept implements store.Keeper.
func (*Store) Kept() (store.Kept, bool) { return store.Kept{}, false }

// ReadKept implements store.Keeper.
func (*Store) ReadKept([]byte, uint64) error { return ErrUnsupported }

// ChangedSinceKeep implements store.Keeper.
func (*Store) ChangedSinceKeep() ([]block.Extent, error) { return nil, ErrUnsupported }

// Return implements store.Keeper.
func (*Store) Return() error { return ErrUnsupported }

// DropKept implements store.Keeper.
func (*Store) DropKept() error { return ErrUnsupported }

// Meta implements store.Meta.
func (*Store) Meta() []byte { return nil }

// SetMeta implements store.Meta.
func (*Store) SetMeta([]byte) error { return ErrUnsupported }

// BeginScrub implements store.Scrubber.
func (*Store) BeginScrub() error { return ErrUnsupported }

// PauseScrub implements store.Scrubber.
func (*Store) PauseScrub() error { return ErrUnsupported }

// Scrubbing implements store.Scrubber.
func (*Store) Scrubbing() (store.ScrubStatus, error) { return store.ScrubStatus{}, ErrUnsupported }

// Rotten implements store.Scrubber.
func (*Store) Rotten() (block.Set, uint64, error) { return nil, 0, ErrUnsupported }

// Lost implements store.Recoverer.
func (*Store) Lost() (block.Set, error) { return nil, ErrUnsupported }

// Freeze implements store.Comparer.
func (*Store) Freeze() (store.Frozen, error) { return nil, ErrUnsupported }

// Grow implements store.Grower.
func (*Store) Grow() error { return ErrUnsupported }

// MaxExtent returns ErrUnsupported.
func (*Store) MaxExtent() (uint64, error) { return 0, ErrUnsupported }

// Space implements store.Sized.
func (*Store) Space() (store.Space, error) { return store.Space{}, ErrUnsupported }

// Close implements store.Meta.
func (*Store) Close() error { return ErrUnsupported }

var _ store.Store = (*Store)(nil)
