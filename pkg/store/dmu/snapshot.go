//go:build caskzfs

package dmu

// #include <stdlib.h>
// #include "shim.h"
import "C"

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"unsafe"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

// maxOpen bounds the snapshots that stay open for reading. Each one takes memory of ZFS.
const maxOpen = 4

// snapshot is a snapshot that operation Seq took. It exists in the store's history when the
// mark is at least Seq, and below drop. After a crash, recoverSnapshot makes that true on the disk.
type snapshot struct {
	store.SnapshotInfo
	txg  uint64      // all that changed after Seq was born after it
	drop history.Seq // the operation that drops it; 0: none
}

// snapshots are those of the volume.
type snapshots struct {
	mu   sync.Mutex
	cond sync.Cond // a reader has ended
	list []snapshot
	open []*openSnapshot // the last one was used last
}

// openSnapshot is a snapshot that is open for reading.
type openSnapshot struct {
	seq  history.Seq
	c    *C.cask_snap
	uses int
}

// loadSnapshots lists the snapshots, and completes what a crash has interrupted.
func (s *Store) loadSnapshots() error {
	s.snaps.cond.L = &s.snaps.mu
	var list []snapshot
	var cookie C.uint64_t
	for {
		var name [C.CASK_NAME]C.char
		var w [C.CASK_SNAP_WORDS]C.uint64_t
		e := C.cask_snap_next(s.vol, &cookie, &name[0], &w[0])
		if e == C.int(syscall.ENOENT) {
			break
		}
		if e != 0 {
			return newExtentError("list the snapshots of", s.opt.Path, e)
		}
		list = append(list, snapshot{
			SnapshotInfo: store.SnapshotInfo{Name: C.GoString(&name[0]), Seq: history.Seq(w[0]), Size: uint64(w[1])},
			drop:         history.Seq(w[2]), txg: uint64(w[3]),
		})
	}
	list, err := s.loadKept(list)
	if err != nil {
		return err
	}
	slices.SortFunc(list, func(a, b snapshot) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, x := range list {
		keep, e := s.recoverSnapshot(x)
		if e != 0 {
			return newExtentError("settle snapshot "+x.Name+" of", s.opt.Path, e)
		}
		if keep {
			x.drop = 0
			s.snaps.list = append(s.snaps.list, x)
		}
	}
	return nil
}

// recoverSnapshot completes or undoes the operation on x that a crash has interrupted. It reports
// whether x stays.
func (s *Store) recoverSnapshot(x snapshot) (bool, C.int) {
	switch {
	case x.Seq > s.mark, x.drop != 0 && x.drop <= s.mark:
		return false, callUnlessSuspended(func() C.int { return s.retireSnapshot(x) })
	case x.drop != 0:
		return true, callUnlessSuspended(bindName(x.Name, func(n *C.char) C.int { return C.cask_snap_doom(s.vol, n, 0) }))
	}
	return true, 0
}

// bindName returns a function that calls f with name as a C string.
func bindName(name string, f func(*C.char) C.int) func() C.int {
	return func() C.int {
		n := C.CString(name)
		defer C.free(unsafe.Pointer(n))
		return f(n)
	}
}

// takeSnapshot performs o. First the snapshot is on the disk, then the mark that says so. Only
// then the operation is complete.
func (s *Store) takeSnapshot(o *store.Op) C.int {
	if store.Takes(s.Snapshots(), o.Name) {
		if e := s.createSnapshot(o); e != 0 {
			return e
		}
		if e := s.noteTaken(o); e != 0 {
			return e
		}
	}
	if e := s.moveMark(o.Seq); e != 0 {
		return e
	}
	return s.callGuarded(func() C.int { return C.cask_flush(s.vol) })
}

func (s *Store) createSnapshot(o *store.Op) C.int {
	return s.callGuarded(bindName(o.Name, func(n *C.char) C.int { return C.cask_snap_take(s.vol, n, C.uint64_t(o.Seq)) }))
}

// markForDrop records on disk that operation seq drops x.
func (s *Store) markForDrop(x snapshot, seq history.Seq) C.int {
	return s.callGuarded(bindName(x.Name, func(n *C.char) C.int { return C.cask_snap_doom(s.vol, n, C.uint64_t(seq)) }))
}

// noteTaken adds the snapshot just taken to the list.
func (s *Store) noteTaken(o *store.Op) C.int {
	x, e := s.describeSnapshot(o)
	if e == 0 {
		s.snaps.add(x)
	}
	return e
}

// describeSnapshot returns the snapshot that o has just taken.
func (s *Store) describeSnapshot(o *store.Op) (snapshot, C.int) {
	var w [C.CASK_SNAP_WORDS]C.uint64_t
	e := s.callGuarded(bindName(o.Name, func(n *C.char) C.int { return C.cask_snap_describe(s.vol, n, &w[0]) }))
	return snapshot{SnapshotInfo: store.SnapshotInfo{Name: o.Name, Seq: history.Seq(w[0]), Size: uint64(w[1])}, txg: uint64(w[3])}, e
}

// moveMark changes only the mark.
func (s *Store) moveMark(seq history.Seq) C.int {
	_, e := s.applyPlain([]store.Op{{Kind: store.Unmap, Seq: seq}})
	return e
}

// dropSnapshot performs o. First the note that o drops the snapshot is on the disk, then the
// mark moves. The snapshot is destroyed last, in the TXG of the mark or a later one.
func (s *Store) dropSnapshot(o *store.Op) C.int {
	x, ok := s.unlistSnapshot(o.Base)
	if ok && o.Seq != 0 {
		if e := s.markForDrop(x, o.Seq); e != 0 {
			return e
		}
	}
	if o.Seq != 0 {
		if e := s.moveMark(o.Seq); e != 0 {
			return e
		}
	}
	if !ok {
		return 0
	}
	return s.callGuarded(func() C.int { return s.retireSnapshot(x) })
}

// retireSnapshot destroys a snapshot that is not listed any more. If it belongs to the kept state, it is
// put aside instead.
func (s *Store) retireSnapshot(x snapshot) C.int {
	if s.keep.includes(x) {
		return s.putAside(x)
	}
	return s.destroySnapshot(x.Name)
}

func (s *Store) destroySnapshot(name string) C.int {
	return bindName(name, func(n *C.char) C.int { return C.cask_snap_destroy(s.vol, n) })()
}

// dropAfter drops every snapshot after base.
func (s *Store) dropAfter(base history.Seq) C.int {
	for _, x := range slices.Backward(s.Snapshots()) {
		if x.Seq <= base {
			break
		}
		if e := s.dropSnapshot(&store.Op{Base: x.Seq}); e != 0 {
			return e
		}
	}
	return 0
}

// unlistSnapshot removes the snapshot of operation seq from the list, and waits for its readers.
func (s *Store) unlistSnapshot(seq history.Seq) (snapshot, bool) {
	s.snaps.mu.Lock()
	defer s.snaps.mu.Unlock()
	i := s.snaps.find(seq)
	if i < 0 {
		return snapshot{}, false
	}
	x := s.snaps.list[i]
	s.snaps.list = slices.Delete(slices.Clone(s.snaps.list), i, i+1)
	for {
		k := slices.IndexFunc(s.snaps.open, func(o *openSnapshot) bool { return o.seq == seq })
		if k < 0 {
			return x, true
		}
		if o := s.snaps.open[k]; o.uses == 0 {
			C.cask_snap_close(o.c)
			s.snaps.open = slices.Delete(s.snaps.open, k, k+1)
			continue
		}
		s.snaps.cond.Wait()
	}
}

// find returns the index of the snapshot of operation seq, or -1. mu is held.
func (n *snapshots) find(seq history.Seq) int {
	return slices.IndexFunc(n.list, func(x snapshot) bool { return x.Seq == seq })
}

// add inserts x in order of Seq. mu is not held.
func (n *snapshots) add(x snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := slices.IndexFunc(n.list, func(o snapshot) bool { return o.Seq > x.Seq })
	if i < 0 {
		i = len(n.list)
	}
	n.list = slices.Insert(slices.Clone(n.list), i, x)
}

// txgOf returns a TXG: all that changed after since was born after it. mu is not held.
func (n *snapshots) txgOf(since history.Seq) (txg uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, x := range n.list {
		if x.Seq <= since {
			txg = x.txg
		}
	}
	return txg
}

// acquireSnapshot opens a snapshot for one reader, unless it is open. releaseSnapshot ends the
// use.
func (s *Store) acquireSnapshot(seq history.Seq) (*openSnapshot, error) {
	n := &s.snaps
	n.mu.Lock()
	defer n.mu.Unlock()
	i := n.find(seq)
	if i < 0 {
		return nil, fmt.Errorf("snapshot of operation %d in extent %s: %w", seq, s.opt.Path, store.ErrNotFound)
	}
	if k := slices.IndexFunc(n.open, func(o *openSnapshot) bool { return o.seq == seq }); k >= 0 {
		o := n.open[k]
		n.open = append(slices.Delete(n.open, k, k+1), o)
		o.uses++
		return o, nil
	}
	for k := 0; k < len(n.open) && len(n.open) >= maxOpen; k++ {
		if n.open[k].uses == 0 {
			C.cask_snap_close(n.open[k].c)
			n.open = slices.Delete(n.open, k, k+1)
			k--
		}
	}
	name, c := n.list[i].Name, new(*C.cask_snap)
	if e := s.callGuarded(bindName(name, func(n *C.char) C.int { return C.cask_snap_open(s.vol, n, c) })); e != 0 {
		return nil, s.newCallError("open snapshot "+name+" of", e)
	}
	o := &openSnapshot{seq: seq, c: *c, uses: 1}
	n.open = append(n.open, o)
	return o, nil
}

func (s *Store) releaseSnapshot(o *openSnapshot) {
	s.snaps.mu.Lock()
	defer s.snaps.mu.Unlock()
	o.uses--
	s.snaps.cond.Broadcast()
}

// closeSnapshots closes the open snapshots. They have no readers any more.
func (s *Store) closeSnapshots() {
	for _, o := range s.snaps.open {
		C.cask_snap_close(o.c)
	}
	s.snaps.open = nil
}

// Snapshots implements store.Past.
func (s *Store) Snapshots() (out []store.SnapshotInfo) {
	s.snaps.mu.Lock()
	defer s.snaps.mu.Unlock()
	for _, x := range s.snaps.list {
		out = append(out, x.SnapshotInfo)
	}
	return out
}

// ReadSnapshot implements store.Past.
func (s *Store) ReadSnapshot(seq history.Seq, p []byte, off uint64) error {
	if err := s.enter("read of a snapshot"); err != nil {
		return err
	}
	defer s.leave()
	s.readers <- struct{}{}
	defer func() { <-s.readers }()
	o, err := s.acquireSnapshot(seq)
	if err != nil {
		return err
	}
	defer s.releaseSnapshot(o)
	if err := (store.Info{Size: uint64(C.cask_snap_size(o.c))}).CheckRead(len(p), off); err != nil {
		return fmt.Errorf("snapshot of operation %d in extent %s: %w", seq, s.opt.Path, err)
	}
	if len(p) == 0 {
		return nil
	}
	if e := s.readSnap(o.c, p, off); e != 0 {
		return fmt.Errorf("read of %d+%d of the snapshot of operation %d: %w", off, len(p), seq, s.newCallError("read", e))
	}
	return nil
}

// readSnap fills p, which is not empty.
func (s *Store) readSnap(c *C.cask_snap, p []byte, off uint64) C.int {
	return s.readViaBuffer(p, func(to unsafe.Pointer) C.int { return C.cask_snap_read(c, C.uint64_t(off), C.uint64_t(len(p)), to) })
}

// ChangedIn implements store.Past.
func (s *Store) ChangedIn(span store.Span) ([]block.Extent, error) {
	if err := s.enter("changed"); err != nil {
		return nil, err
	}
	defer s.leave()
	o, err := s.acquireSnapshot(span.Snapshot)
	if err != nil {
		return nil, err
	}
	defer s.releaseSnapshot(o)
	txg := s.snaps.txgOf(span.Since)
	return s.collectExtents(span.Since, maxExtents, func(pairs *C.uint64_t, n *C.uint64_t) C.int {
		return C.cask_snap_changed(s.vol, o.c, C.uint64_t(span.Since), C.uint64_t(txg), pairs, maxExtents, n)
	})
}
