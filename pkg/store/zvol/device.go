package zvol

import (
	"errors"
	"fmt"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// device is a zvol or a snapshot of one. Any number of goroutines may call ReadAt at any time.
// Errors have the classes of package store. A block that cannot be read is store.ErrCorrupt,
// also for a change of a part of it.
//
// The package's doc says which writes survive a loss of power. A write or a discard may
// survive in part.
type device interface {
	ReadAt(p []byte, off uint64) error
	WriteAt(p []byte, off uint64) error // off and len(p) are multiples of a sector
	// Discard frees the whole blocks of e. They read as zeroes.
	Discard(e block.Extent) error
	// Flush returns when everything written before is stable.
	Flush() error
	Close() error
}

// node is what a store needs of ZFS besides reading and writing. When a call returns, its
// change is stable, with all that was written to both devices before. Any goroutine may call
// it.
type node interface {
	Snapshot(x taken) error // of vol
	Snapshots() ([]taken, error)
	Rename(from, to string) error
	Destroy(name string) error
	// OpenSnapshot opens a snapshot for reading. The caller closes it before the snapshot is
	// renamed or destroyed.
	OpenSnapshot(name string) (device, error)
	Resize(size uint64) error // of vol; what is beyond the size is lost
}

// upkeep is what a store asks of ZFS about space and keys. Any goroutine may call it.
type upkeep interface {
	ChangeKey(k diskkey.Key) error
	Usage() (usage, error)
	// SyncIfScarce syncs a TXG if little space is left. ZFS drops an intent log that it has no
	// space to replay, so a flush of vol is not enough then.
	SyncIfScarce() error
}

// taken is a snapshot of vol in ZFS.
type taken struct {
	name string
	id   uint64 // cask:id; 0: it is not the store's
	seq  uint64 // cask:seq, for users
}

// machine is what a store works on. Only one process has it open.
type machine struct {
	vol, log device
	node     node
	upkeep   upkeep
	keyID    string // that has opened it; empty: it is not encrypted
}

// fullBelow is the available space at which ZFS may refuse a change, in bytes.
const fullBelow = 128 << 20

// explain corrects the class of an I/O error: the block layer also says EIO for a quota. A target
// waits for a replica that is full, but may give up the writes of one that is broken.
func (m machine) explain(err error) error {
	if !errors.Is(err, store.ErrIO) {
		return err
	}
	u, unknown := m.upkeep.Usage()
	if unknown == nil && u.Available < fullBelow {
		return fmt.Errorf("%w: the zpool is full, or a quota is reached: %w", store.ErrNoSpace, err)
	}
	return errors.Join(err, unknown)
}

// close closes the devices, log first. The last close of a zvol commits its intent log, and
// vol must not be ahead of log.
func (m machine) close() error { return errors.Join(m.log.Close(), m.vol.Close()) }
