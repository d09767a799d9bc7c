//go:build caskzfs

package dmu

import (
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

const (
	FaultWrites  = faultWrites
	FaultReads   = faultReads
	FaultFlushes = faultFlushes
	FaultFull    = faultFull
	FaultTrims   = faultTrims
	FaultLooks   = faultLooks
	FaultQuota   = faultQuota
	FaultData    = faultData

	FaultOneFlush = faultOneFlush
)

var (
	SetFaults    = setFaults
	SetBadSector = setBadSector
	SetUndoLog   = setUndoLog
	IOCounts     = ioCounts
)

// SetWatchInterval is for stores that are opened later.
func SetWatchInterval(d time.Duration) { watchInterval = d }

// SetTrimInterval is for stores that are opened later.
func SetTrimInterval(d time.Duration) { trimInterval = d }

// Hang makes a call that never ends, unless it is given up.
func (s *Store) Hang() error { return s.newCallError("hang in", s.callGuarded(never)) }

func never[T any]() T { select {} }

// SetStuckAfter is for stores that are opened later.
func SetStuckAfter(looks int) { stuckAfter = looks }

// Uncache drops from memory all that can be read again.
func (s *Store) Uncache() error {
	if err := s.journal.Drain(); err != nil {
		return err
	}
	e := s.sync()
	s.releaseMemory()
	return newExtentError("sync", s.opt.Path, e)
}

// Reads counts the reads of this process that were done past dbufs, and those that were left
// to the DMU.
func Reads() (past, left uint64) { return batchedReads.past.Load(), batchedReads.left.Load() }

// CrashPoint is where an operation on snapshots is interrupted, as by a crash.
type CrashPoint int

const (
	Taken     CrashPoint = iota // the snapshot is there, the mark does not say so
	Doomed                      // a drop is noted, the mark does not say so
	DoomMoved                   // the mark says that it was dropped, the snapshot is there
)

// Half performs o up to p. Close the store then.
func (s *Store) Half(p CrashPoint, o store.Op) error {
	if err := s.journal.Drain(); err != nil {
		return err
	}
	if p == Taken {
		return s.newCallError("take a snapshot in", s.createSnapshot(&o))
	}
	x, _ := s.unlistSnapshot(o.Base)
	if e := s.markForDrop(x, o.Seq); e != 0 || p == Doomed {
		return s.newCallError("doom a snapshot in", e)
	}
	return s.newCallError("move the mark of", s.moveMark(o.Seq))
}

// HalfReturn performs the first n steps of Return, and HalfDrop the first step of DropKept.
func (s *Store) HalfReturn(n int) error {
	if err := s.journal.Drain(); err != nil {
		return err
	}
	for _, step := range s.listReturnSteps()[:n] {
		if err := s.newCallError("return", step()); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) HalfDrop() error {
	s.closeKept()
	return s.newCallError("drop", s.destroySnapshot(keptName))
}

// ChangedAtMost is Changed with a smaller limit of extents.
func (s *Store) ChangedAtMost(since history.Seq, limit int) ([]block.Extent, error) {
	return s.listChanged(since, limit)
}

// TXG is the last transaction group that is on the disk.
func (s *Store) TXG() uint64 { return uint64(s.readInfo()[3]) }

// CountPinned returns the number of writes whose data the log refers to.
func CountPinned() int {
	pinned.unpinFinished()
	pinned.mu.Lock()
	defer pinned.mu.Unlock()
	return len(pinned.held)
}

// SetBackEndWait is for connections that are lost later.
func SetBackEndWait(d time.Duration) { backEndWait = d }

// SetBypassFor must not be called while a store is in use.
func SetBypassFor(d time.Duration) { bypassFor = d }

// RingBytes is the size of the journal's ring.
const RingBytes = ringBytes

// Journaled reports whether the store has a journal.
func (s *Store) Journaled() bool { return s.journaled }

// SetTableSize is for stores that are opened later. It returns the size before.
func SetTableSize(bytes int) (before int) {
	before, tableSize = tableSize, bytes
	return before
}

// SetTableShare is for stores that are opened later.
func SetTableShare(share uint64) { tableShare = share }

// Spilled is how many bytes of records wait for a write-back on the disk.
func (s *Store) Spilled() int { return int(s.readInfo()[4]) * int(s.info.BlockSize) }

// Sync waits for ZFS's open TXG.
func (s *Store) Sync() error { return s.newCallError("sync", s.sync()) }

// Tick does for the journal what the watcher would do at now.
func (s *Store) Tick(now time.Time) { s.journal.Tick(now) }

// GiveBack drops the caches, and leaves the journal as it is.
func (s *Store) GiveBack() { s.releaseMemory() }

// Trim trims the next metaslab that has something, as the store does once in a while.
func (s *Store) Trim(busy bool) { s.trimNext(busy) }

// SetRestAfter is for stores that are opened later.
func SetRestAfter(d time.Duration) { restAfter = d }

// Resting reports whether the watcher checks seldom.
func (s *Store) Resting() bool { return s.resting.Load() }
