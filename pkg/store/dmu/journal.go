//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"runtime"
	"time"
	"unsafe"

	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu/internal/journal"
)

const ringBytes = C.CASK_RING_BYTES

// tableSize is that of the journal, which has two. Only tests change it.
var tableSize = 4 << 20

// bypassFor is how long writes go through the DMU and its log after an operation that the journal
// does not accept. Unmaps come in bursts, and each switch between the two paths costs two TXGs.
// Only tests change it.
var bypassFor = time.Second

// applyJournaled writes a prefix of ops to the journal, and returns its length. If that is 0, the
// journal is drained, so the next operation may go to the DMU.
func (s *Store) applyJournaled(ops []store.Op) (n int, err error) {
	if err := s.Err(); err != nil { // memory would take the writes
		return 0, err
	}
	if s.journaled && time.Now().After(s.bypassUntil) {
		n, err = s.journal.Write(ops)
		if n == 0 && isWriteOrUnmap(&ops[0]) {
			s.bypassUntil = time.Now().Add(bypassFor)
		}
	}
	if n == 0 && err == nil {
		return 0, s.journal.Drain()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range n {
		s.mark = max(s.mark, ops[i].Seq)
	}
	return n, err
}

// enterDrained begins a change that needs the pool to have all operations.
func (s *Store) enterDrained(what string) error {
	if err := s.enterChange(what); err != nil {
		return err
	}
	err := s.journal.Drain()
	if err != nil {
		s.leave()
	}
	return err
}

// journalBackend implements journal.Pool on the store's ZFS pool.
type journalBackend struct{ s *Store }

// encodeRecords writes records as C expects them, and pins their data.
func encodeRecords(records []journal.Record, pins *runtime.Pinner) []uint64 {
	words := make([]uint64, 0, len(records)*C.CASK_RECORD_WORDS)
	for _, r := range records {
		var data, rewritten uint64
		if r.Data != nil {
			pins.Pin(&r.Data[0])
			data = uint64(uintptr(unsafe.Pointer(&r.Data[0])))
		}
		if r.Rewritten {
			rewritten = 1
		}
		words = append(words, r.Number, data, rewritten)
	}
	return words
}

// Load implements journal.Pool.
func (b journalBackend) Load(records []journal.Record) bool {
	pins, n := new(runtime.Pinner), C.uint64_t(len(records))
	if n > maxInlineOps {
		return b.s.callAsync(C.cask_call{kind: C.CASK_CALL_LOAD, n: n}, encodeRecords(records, pins), pins).code == 0
	}
	return b.s.callGuarded(func() C.int {
		defer pins.Unpin()
		words := encodeRecords(records, pins)
		return C.cask_load(b.s.vol, (*C.uint64_t)(unsafe.Pointer(&words[0])), n)
	}) == 0
}

// Append implements journal.Pool.
func (b journalBackend) Append(p []byte, off int) error {
	return b.s.newCallError("write the journal of", b.s.callGuarded(func() C.int {
		return C.cask_ring_write(b.s.vol, C.uint64_t(off), C.uint64_t(len(p)), unsafe.Pointer(&p[0]))
	}))
}

// CanWait implements journal.Pool.
func (b journalBackend) CanWait() bool { return C.cask_can_wait(b.s.vol) != 0 }

// Spill implements journal.Pool. The disk flushes the records in the background. Otherwise they
// would pile up in its cache, and all requests would wait for one long flush.
func (b journalBackend) Spill(records []journal.Record) error {
	err := b.writeRecords(C.cask_call{kind: C.CASK_CALL_SPILL}, records)
	if err == nil && b.s.flushing.TryLock() {
		go func() { // WriteBack waits for it; an error suspends the pool
			defer b.s.flushing.Unlock()
			b.s.callAsync(C.cask_call{kind: C.CASK_CALL_FLUSH_SPILLS}, nil, new(runtime.Pinner))
		}()
	}
	return err
}

// WriteBack implements journal.Pool. The kernel reports a lost write to one flush only, so that
// of the spills must have ended before the pool points to them.
func (b journalBackend) WriteBack(w journal.WriteBack) error {
	b.s.flushing.Lock()
	defer b.s.flushing.Unlock()
	return b.writeRecords(C.cask_call{kind: C.CASK_CALL_WRITE_BACK, seq: C.uint64_t(w.Mark.Seq), tainted: C._Bool(w.Mark.Tainted), key: C.uint64_t(w.Key)}, w.Records)
}

func (b journalBackend) writeRecords(call C.cask_call, records []journal.Record) error {
	pins := new(runtime.Pinner)
	call.n = C.uint64_t(len(records))
	return b.s.newCallError("write the journal's records to", b.s.callAsync(call, encodeRecords(records, pins), pins).code)
}
