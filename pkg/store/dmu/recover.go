//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"syscall"
	"unsafe"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu/internal/journal"
)

// startJournal brings the pool up to date after a crash, and makes the ring if there is none.
// A pool without room for a ring works without the journal.
func (s *Store) startJournal() error {
	key := new(C.uint64_t)
	if e := s.callGuarded(func() C.int { return C.cask_ring_key(s.vol, key) }); e != 0 {
		return s.newCallError("read the features of", e)
	}
	find := func() C.int { return C.cask_ring_find(s.vol) }
	e := s.callGuarded(find)
	if *key != 0 {
		if err := s.replayJournal(journal.Key(*key), e); err != nil {
			return err
		}
	}
	if s.opt.NoJournal || s.deduplicates() { // a write-back cannot change the deduplication table
		return nil
	}
	if e == C.int(syscall.ENOENT) {
		if e = s.callGuarded(func() C.int { return C.cask_ring_make(s.vol) }); e == 0 {
			e = s.callGuarded(find)
		}
	}
	if s.journaled = e == 0; isAbandoned(e) {
		return s.newCallError("create the journal of", e)
	}
	return nil
}

// replayJournal applies the ring's writes to the pool. The mark moves last, in the TXG that
// removes the key, so an interrupted replay starts over.
func (s *Store) replayJournal(key journal.Key, found C.int) error {
	m, err := s.readRing(key, found)
	if err != nil && !s.opt.AcceptLoss {
		return fmt.Errorf("extent %s: %w; %s", s.opt.Path, err, adviceAcceptLoss)
	}
	pins := new(runtime.Pinner)
	if e := s.callAsync(C.cask_call{kind: C.CASK_CALL_REDO, n: C.uint64_t(len(m.Writes))}, encodeOps(m.Writes, pins), pins).code; e != 0 {
		err := s.newCallError("replay the journal of", e)
		if errors.Is(err, store.ErrCorrupt) {
			return fmt.Errorf("%w; %s", err, adviceAcceptLoss)
		}
		return err
	}
	if err := (journalBackend{s}).WriteBack(journal.WriteBack{Mark: m.Mark}); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mark = history.Seq(s.readInfo()[2])
	return nil
}

// readRing returns what the pool lacks. With an error it returns the part that can be used.
func (s *Store) readRing(key journal.Key, found C.int) (journal.Missing, error) {
	if found != 0 {
		return journal.Missing{}, fmt.Errorf("the pool needs its journal, which cannot be found (%s): %w", syscall.Errno(found).Error(), store.ErrCorrupt)
	}
	ring := journal.Aligned(ringBytes)
	var unread error
	if e := s.callGuarded(func() C.int { return C.cask_ring_read(s.vol, unsafe.Pointer(&ring[0])) }); isAbandoned(e) {
		return journal.Missing{}, classifyErrno(e)
	} else if e != 0 {
		unread = fmt.Errorf("the journal cannot be read (%s): %w", syscall.Errno(e).Error(), store.ErrCorrupt)
	}
	m, err := journal.Recover(ring, key)
	if invalid := s.Info().Check(m.Writes); invalid != nil {
		return journal.Missing{}, fmt.Errorf("the journal does not fit the volume (%v): %w", invalid, store.ErrCorrupt) //nolint:errorlint // one class
	}
	return m, cmp.Or(unread, err)
}
