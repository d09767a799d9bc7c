package dmu

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/vhostuser"
)

// The bounds and defaults of Options.
const (
	DefaultPool = "cask"
	// With 4 KiB, large writes need nearly twice the CPU time. With 16 KiB, writes of 8 KiB
	// need a third more.
	DefaultBlockSize = 8 << 10
	DefaultIdle      = 30 * time.Second // a volume in use hardly ever pauses so long
	DefaultMemory    = 384 << 20        // a bound; see arc
	MinMemory        = 192 << 20        // queues, tables and ZFS may need that much at once
	MinExtent        = 64 << 20         // ZFS takes no smaller device
	defaultHostID    = 0xca5c           // any but 0, which is none
	minBlockSize     = 4 << 10          // a sector of the pool
	maxBlockSize     = 128 << 10        // larger ones need a feature of the pool
	minDedupBlock    = 64 << 10         // the table has an entry for each
	minParents       = 10 << 20         // the indirect blocks of 1.25 GiB
	minCache         = 16 << 20         // of ZFS: for reading ahead, and the upper indirect blocks
)

// Options say where a store is and how it is made.
type Options struct {
	Path        string // of the extent, an existing file
	Pool        string // zpool name; DefaultPool when empty
	Size        uint64 // bytes, a multiple of BlockSize; Create only
	BlockSize   uint32 // volblocksize, a power of two; DefaultBlockSize when 0; Create only
	Compression string // "lz4", the default, "zstd" or "off"; Create only
	Memory      uint64 // bytes that the process may use; DefaultMemory when 0
	IO          IO     // engine; that of the first store counts
	HostID      uint32 // ZFS's host ID of the process; that of the first store counts
	// Deduplicate makes Create deduplicate the volume, which then has no journal. For Open it only
	// gives the journal's memory to ZFS.
	Deduplicate bool
	// Idle is how long a store is not used before it releases its cache; DefaultIdle
	// when 0.
	Idle time.Duration
	// NoJournal sends all writes through the DMU and its intent log. A journal that a crash
	// has left is still replayed.
	NoJournal bool
	// AcceptLoss lets Open succeed although damage stops the replay. If the journal or the log
	// is damaged, the store then has an older state, which its mark names. If an indirect block
	// is, Lost names what is below it.
	AcceptLoss bool
	// VhostUser, if it is set, is the back end that serves the extent. Path then is a file or
	// directory that all users of this extent lock.
	VhostUser vhostuser.Source
	// Keys open an encrypted extent. Create encrypts with the first one, if there is one.
	Keys diskkey.Ring

	readOnly bool // set by Inspect
}

// compressions are those of Options, in the order of C's numbers (shim.h).
var compressions = []string{"off", "lz4", "zstd"}

// IO is how the extent's file is read and written.
type IO int

// The engines.
const (
	IOAuto    IO = iota // the first that works of io_uring, Linux AIO and threads
	IOUring             // the same
	IOThreads           // system calls on a few threads
	IOAIO               // Linux AIO, or threads where it does not work
)

func (i IO) String() string {
	switch i {
	case IOUring:
		return "io_uring"
	case IOThreads:
		return "threads"
	case IOAIO:
		return "aio"
	}
	return "auto"
}

// UnmarshalText reads the name of an engine.
func (i *IO) UnmarshalText(b []byte) error {
	for k := IOAuto; k <= IOAIO; k++ {
		if k.String() == string(b) {
			*i = k
			return nil
		}
	}
	return fmt.Errorf("I/O engine %q is not known, give auto, io_uring, aio or threads: %w", b, block.ErrRange)
}

// MarshalText returns the name of the engine.
func (i IO) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// withDefaults fills in the defaults.
func (o Options) withDefaults() (Options, error) {
	if o.Path == "" {
		return o, fmt.Errorf("no path of an extent given: %w", block.ErrRange)
	}
	abs, err := filepath.Abs(o.Path)
	if err != nil {
		return o, fmt.Errorf("extent %s: %w", o.Path, err)
	}
	o.Path = abs
	if o.Pool == "" {
		o.Pool = DefaultPool
	}
	if o.BlockSize == 0 {
		o.BlockSize = DefaultBlockSize
	}
	if o.Compression == "" {
		o.Compression = "lz4"
	}
	if o.Memory == 0 {
		o.Memory = DefaultMemory
	}
	o.NoJournal = o.NoJournal || o.Deduplicate
	if o.Idle == 0 {
		o.Idle = DefaultIdle
	}
	if o.HostID == 0 {
		o.HostID = defaultHostID
	}
	if o.Memory < MinMemory {
		return o, fmt.Errorf("extent %s: %d bytes of memory are too few, give at least %d: %w",
			o.Path, o.Memory, MinMemory, block.ErrRange)
	}
	return o, nil
}

// checkCreate validates what only Create uses.
func (o Options) checkCreate() error {
	bs := uint64(o.BlockSize)
	if bs < minBlockSize || bs > maxBlockSize || bs&(bs-1) != 0 {
		return fmt.Errorf("extent %s: block size %d is not a power of two from %d to %d: %w",
			o.Path, bs, minBlockSize, maxBlockSize, block.ErrRange)
	}
	if o.Deduplicate && bs < minDedupBlock {
		return fmt.Errorf("extent %s: deduplication needs a block size of at least %d: %w", o.Path, minDedupBlock, block.ErrRange)
	}
	if o.Size == 0 || o.Size%bs != 0 {
		return fmt.Errorf("extent %s: size %d is not a multiple of the block size %d: %w",
			o.Path, o.Size, bs, block.ErrRange)
	}
	if !slices.Contains(compressions, o.Compression) {
		return fmt.Errorf("extent %s: unknown compression %q, use one of %v: %w",
			o.Path, o.Compression, compressions, block.ErrRange)
	}
	return nil
}

// arcBytes and dirtyBytes are the shares of Memory for ZFS's cache (ARC) and for dirty data. The
// rest is for the log, network buffers, Go and fragmentation. Write-backs need no cache, so it is
// small unless Memory is above its default.
func (o Options) arcBytes() uint64 {
	if o.NoJournal {
		return o.Memory / 3
	}
	return minCache + o.moreCache()/2
}

// tableBytes limits the deduplication table on the disk. It has several copies there, so one of
// them fits into ZFS's cache with some data.
func (o Options) tableBytes() uint64 { return o.Memory / tableShare }

// tableShare is changed only by tests.
var tableShare uint64 = 3

func (o Options) dirtyBytes() uint64 { return o.Memory / 8 }

// cachedParents is how many indirect blocks the store's own cache has. Each takes 4 KiB, and has the
// pointers to 64 records.
func (o Options) cachedParents() uint64 { return (minParents + o.moreCache()/2) / 4096 }

func (o Options) moreCache() uint64 {
	return min(o.Memory/3, max(o.Memory, DefaultMemory)-DefaultMemory)
}
