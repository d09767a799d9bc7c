// Package store defines where a replica keeps its volume. One Store is one replica's copy of
// one volume. There are three implementations: pkg/store/dmu on the DMU of ZFS in user space,
// pkg/store/zvol on the zvols of a kernel that has ZFS, and pkg/store/memstore in memory, with
// crashes. All pass the conformance suite in storetest.
//
// # Contract
//
// A store has the content, which is a range of bytes, a mark (a Seq) and a small metadata
// record. Apply changes content and mark in one step. After a crash the store has the result
// of a prefix of the operations, with at least all before the last completed Flush. The mark
// says exactly which prefix. Only Flush, SetMeta, Close, Keep, Return, and the operations
// Snapshot, Resize and Rebase make earlier operations stable.
//
// # Lists of changes
//
// Changed(since) must list a block if one of these operations has touched it:
//
//  1. A Write or Unmap with a Seq after since that gave the block other content than it had
//     just before. That also holds if a later operation has brought the old content back.
//  2. A Write or Unmap without a Seq, applied when the mark was at least since, whatever the
//     block had before. Such content comes from another replica. This store has missed the
//     operations that led to it, so zeroes over a hole can stand for a write and its unmap.
//  3. Whatever 1 and 2 list for the Base of a Rebase, if since is between that Base and the
//     Seq of the Rebase. A since beyond the mark counts as the mark.
//
// The list need not have anything else. An operation with a Seq that leaves the content as it
// is, such as the unmap of a hole, may leave no trace. The list may have any other block, up
// to the whole volume. Crashes, dropped snapshots and a full table may make it longer, never
// shorter. Return forgets all that was done after Keep.
//
// # Damage
//
// A block that cannot be read stays so until it is changed as a whole. Snapshots, the kept state
// and frozen content may share the block, and its damage. Repairing the volume does not repair
// them.
//
// # Concurrency
//
// One goroutine at a time calls Apply, SetMeta, Keep, Return, DropKept and Close. Any number
// of others may call everything else meanwhile. A Flush covers the Apply calls that returned
// before it began.
//
// # Snapshots
//
// A snapshot is the content after all operations before the one that took it. Its name is the
// Seq of that operation. After a crash it exists if the mark is at least that Seq, and below
// the Seq of the operation that dropped it.
package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/buffer"
	"github.com/cask-storage/cask/pkg/history"
)

// Kind says what an Op does.
type Kind uint8

// The kinds.
const (
	Write Kind = iota + 1 // Data replaces the Extent's content
	Unmap                 // the Extent reads as zeroes, and its space is freed
	// Rebase moves the mark to Seq without changing content. It forgets the states after
	// Base: every block that was or will be changed after Base counts as changed. It drops
	// the snapshots after Base. Extent.Len, if it is not 0, is the new size. The caller has
	// unmapped everything beyond it.
	Rebase
	// Snapshot keeps the content as it is under Name. It is stable, with all operations
	// before it, when Apply returns. It only moves the mark when Name is in use, or when
	// there are MaxSnapshots. So each replica does the same.
	Snapshot
	// DropSnapshot drops the snapshot that operation Base took, if it exists.
	DropSnapshot
	// Resize adds the Extent, which begins at the size, to the content. It reads as zeroes.
	// It is stable, with all operations before it, when Apply returns. The store must have
	// the space for it already: see Grower.
	Resize
)

// Op is one change. Ops of one Apply happen in order.
type Op struct {
	Kind   Kind
	Seq    history.Seq    // the new mark, greater than the old one; 0: the mark stays
	Base   history.Seq    // Rebase: at most the mark; DropSnapshot: the snapshot's Seq
	Extent block.Extent   // Write, Unmap: aligned to 512 bytes; Rebase, Resize: see there
	Data   []byte         // Write only, len == Extent.Len; the store keeps it after Apply only if Own is set
	Own    *buffer.Buffer // the buffer of Data, which the store may hold; nil: Go's memory
	Name   string         // Snapshot only
}

// Bounds of snapshots. Names of this length fit into an operation on the wire, and into ZFS.
const (
	MaxName      = 63 // bytes
	MaxSnapshots = 1024
)

// MaxMeta bounds the metadata record, in bytes.
const MaxMeta = 8 << 10

// Info is a store's shape and state.
type Info struct {
	Size      uint64      // bytes
	BlockSize uint32      // record size of the volume, bytes
	Mark      history.Seq // of the last operation
}

// Store is one replica's copy of one volume.
type Store interface {
	Info() Info
	// Apply performs ops in order. After an error, only operations before the failed one
	// have happened, and the store must be closed, unless the error is a CorruptError. When
	// Apply returns, ops may not be stable yet.
	Apply(ops []Op) error
	// ReadAt fills p from byte off. It sees every Apply that returned before. After
	// ErrSuspended, p may still be written to.
	ReadAt(p []byte, off uint64) error
	// Flush returns once everything applied before it is stable.
	Flush() error
	Past
	Meta
}

// SnapshotInfo is a snapshot.
type SnapshotInfo struct {
	Name string
	Seq  history.Seq // of the operation that took it
	Size uint64      // of the volume then, bytes
}

// Span is the history after Since, up to the snapshot of operation Snapshot.
type Span struct{ Since, Snapshot history.Seq }

// Past is the part of a Store that knows earlier states.
type Past interface {
	// Changed lists the blocks that have changed after since, ascending and merged. The package
	// comment says which ones it must list. With since 0 these include all that have data.
	Changed(since history.Seq) ([]block.Extent, error)
	// Snapshots lists them, ascending by Seq.
	Snapshots() []SnapshotInfo
	// ReadSnapshot fills p from byte off of the snapshot that operation seq took;
	// ErrNotFound when it does not exist.
	ReadSnapshot(seq history.Seq, p []byte, off uint64) error
	// ChangedIn is Changed as it was when the snapshot was taken; ErrNotFound when the
	// snapshot does not exist.
	ChangedIn(s Span) ([]block.Extent, error)
	Keeper
}

// Keeper keeps one earlier state while the store follows another history: content, size,
// mark, record and snapshots. When one of its snapshots is dropped meanwhile, it leaves the
// list, and Return brings it back.
type Keeper interface {
	// Keep keeps the present state, and drops the one that was kept before. It is stable,
	// with all operations before it, when Keep returns.
	Keep() error
	// Kept describes the kept state; false: there is none.
	Kept() (Kept, bool)
	// ReadKept fills p from byte off of the kept state.
	ReadKept(p []byte, off uint64) error
	// ChangedSinceKeep lists the blocks whose content differs from the kept state, ascending
	// and merged, within the present size. It may list more.
	ChangedSinceKeep() ([]block.Extent, error)
	// Return takes mark, size, snapshots, and what Changed knows, from the kept state. That
	// remains. The caller has restored the content before, by Apply without Seq. If the store
	// was smaller, the caller has made it larger first (Rebase). If it was larger, nothing is
	// allocated beyond the kept size. All is stable when Return returns. After an interrupted
	// Return the mark means nothing until Return is called again.
	Return() error
	// DropKept drops the kept state. It also works after a failure because of missing space.
	DropKept() error
}

// Kept describes a kept state.
type Kept struct {
	Mark history.Seq
	Size uint64 // bytes
	Meta []byte
}

// Meta is the part of a Store that has the replica's own record, and that closes the store.
type Meta interface {
	// Meta returns a copy of the last record set, nil when there is none.
	Meta() []byte
	// SetMeta replaces the record. The record, and everything applied before, is stable when
	// SetMeta returns.
	SetMeta(b []byte) error
	// Close flushes and releases the store.
	Close() error
}

// Scrubber is a Store that can verify in the background that all its blocks are readable. Any
// goroutine may call it.
type Scrubber interface {
	// BeginScrub begins a scrub, or continues a paused one.
	BeginScrub() error
	PauseScrub() error
	Scrubbing() (ScrubStatus, error)
	// Rotten returns the blocks that a scrub or a read has found unreadable since the last
	// call. others counts blocks that are not content, or were too many to list.
	Rotten() (blocks block.Set, others uint64, err error)
}

// Checker is a Store that finds out itself when no change can succeed any more. Err says why,
// and is nil while the store works. Any goroutine may call it.
type Checker interface{ Err() error }

// Recoverer is a Store that may lose content when it is opened after a crash. An interrupted
// operation changes a block in part, and the rest of that block cannot be read. Any goroutine
// may call it.
type Recoverer interface {
	// Lost returns what reads as zeroes because its content was lost. It does so after each
	// open until ForgetLost.
	Lost() (block.Set, error)
	ForgetLost() error
}

// Grower is a Store on an extent that can become larger. Grow lets the store use the new
// space. Any goroutine may call it.
type Grower interface{ Grow() error }

// Sized is a Store on an extent, which limits its space. Any goroutine may call it.
type Sized interface {
	// Space returns what the store has in memory about it, without I/O.
	Space() (Space, error)
}

// Space is the space of an extent, in bytes.
type Space struct {
	Used uint64 // by the content, the store's own data and earlier states
	Size uint64 // that can be used in all; when Used reaches it, writes fail
}

// ScrubStatus describes the running scrub, or the last one.
type ScrubStatus struct {
	Running, Paused bool
	Done, Total     uint64    // of the allocated bytes
	Errors          uint64    // unreadable blocks
	Ended           time.Time // of the last scrub; zero when there was none
}

// Comparer is a Store that can be compared with another one without reading the content: its
// engine has checksums of each block.
type Comparer interface {
	// Freeze keeps the present content while the store changes. It ends with its Close, with
	// the store's, or with a crash. Only the goroutine that calls Apply may call it.
	Freeze() (Frozen, error)
}

// Frozen is content that does not change. Any goroutine may call it.
type Frozen interface {
	// Digests returns the digests of the pieces of e. Each piece has piece bytes, but the last
	// one may have fewer; see CheckDigests. When the digests of two stores are equal, the
	// content is. When they differ, the content may still be equal: a block of zeroes differs
	// from one that does not exist, and so do blocks with different compression.
	Digests(e block.Extent, piece uint64) ([]Digest, error)
	// ReadAt fills p from byte off.
	ReadAt(p []byte, off uint64) error
	// Close waits for other calls, and drops the frozen content.
	Close() error
}

// Digest describes a piece of the content.
type Digest struct {
	Sum  [2]uint64 // zero: the piece is empty
	Held uint64    // bytes that the piece takes
	Read uint64    // bytes that were read for it, from the disk or a cache
}

// The error classes; test with errors.Is.
var (
	ErrNotFound  = errors.New("extent does not exist or holds no volume")
	ErrTruncated = errors.New("extent is shorter than it was created")
	ErrCorrupt   = errors.New("checksum does not match")
	ErrInUse     = errors.New("extent is in use by another process")
	ErrNoSpace   = errors.New("no space left in the extent")
	ErrFormat    = errors.New("extent is of a newer or foreign format")
	ErrSuspended = errors.New("pool is suspended after failed writes")
	ErrIO        = errors.New("input/output error")
	ErrClosed    = errors.New("store is closed")
	ErrNotKept   = errors.New("no earlier state is kept")
	ErrKey       = errors.New("the key of the extent is missing")
)

// KeyError says which key an encrypted extent needs. The error is of class ErrKey.
type KeyError struct{ ID string }

func (e KeyError) Error() string {
	return "it is encrypted with key " + e.ID + ", which was not given; nothing was changed"
}

// Unwrap gives the error its class, ErrKey.
func (KeyError) Unwrap() error { return ErrKey }

// CorruptError is what Apply returns when it meets a damaged block. The store remains usable.
// The error is of class ErrCorrupt.
type CorruptError struct {
	Done int // how many operations were performed
	// Blocks are the unreadable blocks that the next operation changes in part. A write of the
	// whole block repairs it. Empty: metadata is damaged, and no change there can succeed.
	Blocks block.Set
	Err    error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("after %d operations: blocks %v: %v", e.Done, e.Blocks, e.Err)
}

// Unwrap gives the error its class, ErrCorrupt.
func (e *CorruptError) Unwrap() error { return e.Err }
