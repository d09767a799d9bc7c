//go:build caskzfs

package dmu

/*
#cgo CFLAGS: -O2 -g -Wall -D_GNU_SOURCE -D_LARGEFILE64_SOURCE -D_REENTRANT
#cgo CFLAGS: -isystem /usr/include/zfs/include -isystem /usr/include/zfs/lib/libspl/include
#cgo CFLAGS: -isystem /usr/include/zfs/lib/libspl/include/os/linux -isystem /usr/include/zfs/include/os/linux/zfs
#cgo LDFLAGS: -Wl,--allow-multiple-definition -Wl,--wrap=space_map_alloc -Wl,--wrap=arc_read -ljemalloc
#include "shim.h"

#cgo noescape cask_read
#cgo nocallback cask_read
#cgo noescape cask_info
#cgo nocallback cask_info
*/
import "C"

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu/internal/journal"
)

// Bounds on what runs at once.
const (
	maxReaders = 16 // each may keep a thread that waits for the disk
	maxFlushes = 1  // flushes that come meanwhile share the next one
)

// Store is a volume on an extent. It implements store.Store.
type Store struct {
	opt    Options
	lock   *lockedExtent
	info   store.Info // only BlockSize
	direct bool       // the extent's file is used without the page cache

	readers chan struct{}
	flushes group[error]
	calls   sync.WaitGroup // goroutines in ZFS

	suspended chan struct{} // closed by the watcher; checkExtentFile may say why
	bytes     atomic.Uint64 // the extent's file needs at least this size
	stop      chan struct{} // ends the watcher
	watcher   sync.WaitGroup
	resting   atomic.Bool   // the watcher checks seldom; only it changes this
	wake      chan struct{} // capacity 1: ends its rest
	thorough  atomic.Int32  // trims that are to take all free space

	use        sync.RWMutex  // each call holds it for reading, and Close for writing
	uses       atomic.Uint64 // changes and reads so far; status queries do not count
	stuckCalls stuckDetector // calls that are in ZFS
	vol        *C.cask_vol
	closed     bool

	mu     sync.Mutex
	failed error // the first error of a change; there are no changes after it
	meta   []byte
	mark   history.Seq
	frozen []*frozen
	size   uint64 // bytes

	journal     *journal.Journal
	flushing    sync.Mutex // held while the disk flushes spills
	journaled   bool       // the journal gets writes
	bypassUntil time.Time  // but not before this; only Apply uses it

	snaps snapshots
	keep  keptState
}

func newStore(o Options, vol *C.cask_vol, lock *lockedExtent) *Store {
	s := &Store{
		opt: o, vol: vol, lock: lock,
		readers:   make(chan struct{}, maxReaders),
		flushes:   group[error]{slots: make(chan struct{}, maxFlushes)},
		suspended: make(chan struct{}),
		stop:      make(chan struct{}),
		wake:      make(chan struct{}, 1),
	}
	w := s.readInfo()
	s.info = store.Info{BlockSize: uint32(w[1])}
	s.size, s.mark = uint64(w[0]), history.Seq(w[2])
	s.journal = journal.New(journalBackend{s}, journal.Config{Record: int(w[1]), Table: tableSize, Ring: ringBytes, Spill: C.CASK_SPILL_BYTES})
	return s
}

func (s *Store) readInfo() (w [C.CASK_INFO_WORDS]C.uint64_t) {
	C.cask_info(s.vol, &w[0])
	return w
}

// checkExtentFile returns an error if the extent's file was deleted or truncated. ZFS would keep
// writing to a deleted file, and would extend a truncated one again.
func (s *Store) checkExtentFile() error {
	needed := s.bytes.Load() // before the size: both may grow
	size, err := s.lock.size()
	if err == nil && size < needed {
		return fmt.Errorf("extent %s has %d bytes, its pool needs %d: it was cut off while it was in use: %w",
			s.opt.Path, size, needed, store.ErrTruncated)
	}
	return err
}

// enter begins a call, and leave ends it.
func (s *Store) enter(what string) error {
	s.use.RLock()
	if s.closed {
		s.use.RUnlock()
		return fmt.Errorf("%s of extent %s: %w", what, s.opt.Path, store.ErrClosed)
	}
	return nil
}

func (s *Store) leave() { s.use.RUnlock() }

// enterChange begins a call that changes the store.
func (s *Store) enterChange(what string) error {
	if err := s.enter(what); err != nil {
		return err
	}
	s.uses.Add(1)
	if s.wakeWatcher() { // its last check may be too long ago
		if lost := s.checkExtentFile(); lost != nil {
			_ = s.recordFailure(lost)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		s.leave()
		return fmt.Errorf("%s after a failure, close the store and open it again: %w", what, s.failed)
	}
	return nil
}

// recordFailure remembers the first error of a change, and returns err.
func (s *Store) recordFailure(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == nil {
		s.failed = err
	}
	return err
}

// Describe says in one line what the store is and how it does its I/O.
func (s *Store) Describe() string {
	how := Engine() + ", through the page cache"
	switch {
	case s.opt.VhostUser != nil:
		how = "vhost-user"
	case s.direct:
		how = Engine() + ", O_DIRECT"
	}
	if id := s.KeyID(); id != "" {
		how += ", encrypted with key " + id
	}
	if !s.journaled {
		how += ", without the journal"
	}
	return fmt.Sprintf("%s, %d bytes in blocks of %d, I/O by %s", s.opt.Path, s.Info().Size, s.info.BlockSize, how)
}

// Info implements store.Store.
func (s *Store) Info() store.Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.info
	i.Mark, i.Size = s.mark, s.size
	return i
}

// Space implements store.Sized.
func (s *Store) Space() (store.Space, error) {
	if err := s.enter("space"); err != nil {
		return store.Space{}, err
	}
	defer s.leave()
	var used, available C.uint64_t
	C.cask_space(s.vol, &used, &available)
	return store.Space{Used: uint64(used), Size: uint64(used + available)}, nil
}

// Apply implements store.Store.
func (s *Store) Apply(ops []store.Op) error {
	if err := s.enterChange("apply"); err != nil {
		return err
	}
	defer s.leave()
	if err := s.Info().Check(ops); err != nil {
		return fmt.Errorf("extent %s: %w", s.opt.Path, err)
	}
	for done := 0; done < len(ops); {
		n, err := s.applyJournaled(ops[done:])
		if err != nil {
			return s.recordFailure(err)
		}
		var e C.int
		if n == 0 {
			n, e = s.applySome(ops[done:])
		}
		done += n
		switch {
		case e == 0:
		case isWriteOrUnmap(&ops[done]) && s.isCorrupt(e):
			if done, err = s.applyUntilCorrupt(ops, done); err != nil {
				return err
			}
		default:
			return s.recordFailure(s.newCallError("apply to", e))
		}
	}
	return nil
}

// applySome performs the first operations: one that concerns snapshots, or all before the
// next such one. It returns how many were performed.
func (s *Store) applySome(ops []store.Op) (int, C.int) {
	switch o := &ops[0]; o.Kind {
	case store.Snapshot:
		return countApplied(s.takeSnapshot(o))
	case store.DropSnapshot:
		return countApplied(s.dropSnapshot(o))
	case store.Rebase:
		if e := s.dropAfter(o.Base); e != 0 {
			return 0, e
		}
		return s.applyPlain(ops[:1])
	case store.Resize:
		return s.applyPlain(ops[:1])
	}
	n := slices.IndexFunc(ops, func(o store.Op) bool { return !isWriteOrUnmap(&o) })
	if n < 0 {
		n = len(ops)
	}
	return s.applyPlain(ops[:n])
}

// isWriteOrUnmap reports whether o changes content and nothing else.
func isWriteOrUnmap(o *store.Op) bool { return o.Kind == store.Write || o.Kind == store.Unmap }

// countApplied converts the code of a single operation to the result of a batch.
func countApplied(e C.int) (int, C.int) {
	if e != 0 {
		return 0, e
	}
	return 1, 0
}

// ReadAt implements store.Store.
func (s *Store) ReadAt(p []byte, off uint64) error {
	if err := s.enter("read"); err != nil {
		return err
	}
	defer s.leave()
	if err := s.Info().CheckRead(len(p), off); err != nil {
		return fmt.Errorf("extent %s: %w", s.opt.Path, err)
	}
	for _, rest := range s.journal.Read(p, off) {
		if e := s.read(p[rest.Off-off:][:rest.Len], rest.Off); e != 0 {
			return fmt.Errorf("read of %d+%d: %w", off, len(p), s.newCallError("read", e))
		}
	}
	return nil
}

// read fills p, which is not empty.
func (s *Store) read(p []byte, off uint64) C.int {
	s.uses.Add(1)
	s.readers <- struct{}{}
	defer func() { <-s.readers }()
	if e := batchedReads.read(s, p, off); e != C.int(syscall.EAGAIN) {
		return e
	}
	return s.readViaBuffer(p, func(to unsafe.Pointer) C.int {
		return C.cask_read(s.vol, C.uint64_t(off), C.uint64_t(len(p)), to)
	})
}

// Flush implements store.Store.
func (s *Store) Flush() error {
	if err := s.enterChange("flush"); err != nil {
		return err
	}
	defer s.leave()
	return s.flushes.do(func() error {
		if inUse, err := s.journal.Flush(); inUse {
			return cmp.Or(s.Err(), err)
		}
		return s.newCallError("flush", s.callGuarded(func() C.int { return C.cask_flush(s.vol) }))
	})
}

// Grow implements store.Grower.
func (s *Store) Grow() error {
	if err := s.enterChange("grow"); err != nil {
		return err
	}
	defer s.leave()
	if err := s.lock.refreshSize(); err != nil {
		return err
	}
	if e := s.callGuarded(func() C.int { return C.cask_expand(s.vol) }); e != 0 {
		return s.newCallError("expand the pool on", e)
	}
	s.noteBytes()
	return nil
}

// noteBytes remembers which size the extent's file needs.
func (s *Store) noteBytes() {
	if l, err := readLabel(s.opt.Path); err == nil {
		s.bytes.Store(l.bytes)
	}
}

// sync makes everything stable.
func (s *Store) sync() C.int {
	return s.callGuarded(func() C.int { return C.cask_sync(s.vol) })
}

// Close implements store.Meta. A suspended pool cannot be closed: its extent
// stays locked until the process ends.
func (s *Store) Close() error {
	s.use.Lock()
	defer s.use.Unlock()
	if s.closed {
		return fmt.Errorf("close of extent %s: %w", s.opt.Path, store.ErrClosed)
	}
	s.closed = true
	err := s.closePool()
	if s.vol != nil {
		return err
	}
	return errors.Join(err, s.lock.Close())
}

// closePool ends all use of the pool. Then vol is nil, unless the call was abandoned.
func (s *Store) closePool() error {
	drained := s.journal.Drain()
	if drained != nil {
		C.cask_journal_failed(s.vol)
	}
	e := s.sync()
	close(s.stop)
	s.watcher.Wait()
	if end := s.closeAll(); e == 0 || isAbandoned(end) {
		e = end
	}
	if isAbandoned(e) {
		return s.newCallError("close", e)
	}
	pinned.unpinFinished()
	s.vol = nil
	return errors.Join(drained, newExtentError("close", s.opt.Path, e))
}

var (
	_ store.Store  = (*Store)(nil)
	_ store.Grower = (*Store)(nil)
	_ store.Sized  = (*Store)(nil)
)
