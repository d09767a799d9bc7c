//go:build caskzfs

package dmu

// #include <stdlib.h>
// #include "shim.h"
import "C"

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"unsafe"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// Keep takes a snapshot. Its Seq is the mark plus one. When a snapshot that existed then is
// dropped later, it is put aside: it gets another name and leaves the list. Its old name is
// free, and Return brings it back. No operation can take a snapshot with such names.
const (
	keptName    = "cask_kept"
	asidePrefix = "cask_kept_" // followed by the old name
)

// keptState is the state that Keep has saved.
type keptState struct {
	use  sync.RWMutex // held for reading while c is in use
	on   bool
	x    snapshot
	c    *C.cask_snap
	meta []byte
	// aside has the snapshots that were put aside. Only the goroutine that changes the
	// store uses it.
	aside []snapshot
}

// includes reports whether x existed when the state was kept.
func (k *keptState) includes(x snapshot) bool { return k.on && x.txg < k.x.txg }

// loadKept removes the kept state, and the snapshots that were put aside, from the list. It
// returns the rest.
func (s *Store) loadKept(list []snapshot) ([]snapshot, error) {
	k := &s.keep
	if i := slices.IndexFunc(list, func(x snapshot) bool { return x.Name == keptName }); i >= 0 {
		k.x = list[i]
		list = slices.Delete(list, i, i+1)
		if err := s.openKept(); err != nil {
			return nil, err
		}
	}
	var rest []snapshot
	for _, x := range list {
		switch name, is := strings.CutPrefix(x.Name, asidePrefix); {
		case !is:
			rest = append(rest, x)
		case k.on:
			x.Name = name
			k.aside = append(k.aside, x)
		default:
			if e := callUnlessSuspended(func() C.int { return s.destroySnapshot(x.Name) }); e != 0 {
				return nil, newExtentError("destroy snapshot "+x.Name+" of", s.opt.Path, e)
			}
		}
	}
	return rest, nil
}

// openKept opens snapshot k.x as the kept state.
func (s *Store) openKept() error {
	k := &s.keep
	name := C.CString(keptName)
	defer C.free(unsafe.Pointer(name))
	b := make([]byte, store.MaxMeta)
	var n C.uint64_t
	e := callUnlessSuspended(func() C.int { return C.cask_snap_open(s.vol, name, &k.c) })
	if e != 0 {
		return newExtentError("open the kept state of", s.opt.Path, e)
	}
	e = C.cask_snap_meta(k.c, unsafe.Pointer(&b[0]), C.uint64_t(len(b)), &n)
	if e != 0 && e != C.int(syscall.ENOENT) { // none was set then
		s.closeKept()
		return newExtentError("read the kept record of", s.opt.Path, e)
	}
	k.on, k.meta = true, b[:n:n]
	return nil
}

func (s *Store) closeKept() {
	if s.keep.c != nil {
		C.cask_snap_close(s.keep.c)
	}
	s.keep.on, s.keep.c = false, nil
}

// putAside renames a snapshot that belongs to the kept state.
func (s *Store) putAside(x snapshot) C.int {
	if e := s.renameSnapshot(x.Name, asidePrefix+x.Name); e != 0 {
		return e
	}
	s.keep.aside = append(s.keep.aside, x)
	return 0
}

func (s *Store) renameSnapshot(from, to string) C.int {
	t := C.CString(to)
	defer C.free(unsafe.Pointer(t))
	return bindName(from, func(n *C.char) C.int { return C.cask_snap_rename(s.vol, n, t) })()
}

// Keep implements store.Keeper. The store remains usable when it fails.
func (s *Store) Keep() error {
	if err := s.DropKept(); err != nil {
		return err
	}
	if err := s.enterDrained("keep"); err != nil {
		return err
	}
	defer s.leave()
	o := &store.Op{Name: keptName, Seq: s.Info().Mark + 1}
	if e := s.createSnapshot(o); e != 0 {
		return s.newCallError("keep the state of", e)
	}
	x, e := s.describeSnapshot(o)
	if e != 0 {
		return s.newCallError("keep the state of", e)
	}
	s.keep.use.Lock()
	defer s.keep.use.Unlock()
	s.keep.x = x
	return s.openKept()
}

// Kept implements store.Keeper.
func (s *Store) Kept() (store.Kept, bool) {
	s.keep.use.RLock()
	defer s.keep.use.RUnlock()
	return store.Kept{Mark: s.keep.x.Seq - 1, Size: s.keep.x.Size, Meta: slices.Clone(s.keep.meta)}, s.keep.on
}

// enterKept begins a use of the kept state. The function that it returns ends the use.
func (s *Store) enterKept(what string) (func(), error) {
	if err := s.enter(what); err != nil {
		return nil, err
	}
	s.keep.use.RLock()
	leave := func() {
		s.keep.use.RUnlock()
		s.leave()
	}
	if !s.keep.on {
		leave()
		return nil, fmt.Errorf("%s of extent %s: %w", what, s.opt.Path, store.ErrNotKept)
	}
	return leave, nil
}

// ReadKept implements store.Keeper.
func (s *Store) ReadKept(p []byte, off uint64) error {
	leave, err := s.enterKept("read of the kept state")
	if err != nil {
		return err
	}
	defer leave()
	if err := (store.Info{Size: s.keep.x.Size}).CheckRead(len(p), off); err != nil || len(p) == 0 {
		return err
	}
	s.readers <- struct{}{}
	defer func() { <-s.readers }()
	return s.newCallError("read the kept state of", s.readSnap(s.keep.c, p, off))
}

// ChangedSinceKeep implements store.Keeper.
func (s *Store) ChangedSinceKeep() ([]block.Extent, error) {
	leave, err := s.enterKept("changed since the kept state")
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := s.journal.Drain(); err != nil {
		return nil, err
	}
	return s.collectExtents(s.keep.x.Seq-1, maxExtents, func(pairs, n *C.uint64_t) C.int {
		return C.cask_changed(s.vol, 0, C.uint64_t(s.keep.x.txg), pairs, maxExtents, n)
	})
}

// Return implements store.Keeper. The order matters after a crash, when the mark says which
// snapshots exist. So later snapshots are destroyed before the mark changes, and those that
// were put aside come back after it.
func (s *Store) Return() error {
	if err := s.enterDrained("return to the kept state"); err != nil {
		return err
	}
	defer s.leave()
	leave, err := s.enterKept("return to the kept state")
	if err != nil {
		return err
	}
	defer leave()
	for _, step := range s.listReturnSteps() {
		if e := step(); e != 0 {
			return s.recordFailure(s.newCallError("return to the kept state of", e))
		}
	}
	return nil
}

// listReturnSteps returns the steps of Return, in order.
func (s *Store) listReturnSteps() []func() C.int {
	return []func() C.int{s.dropLaterSnapshots, s.returnMark, s.restoreAsideSnapshots}
}

func (s *Store) dropLaterSnapshots() C.int {
	s.snaps.mu.Lock()
	later := slices.DeleteFunc(slices.Clone(s.snaps.list), s.keep.includes)
	s.snaps.mu.Unlock()
	for _, x := range later {
		if e := s.dropSnapshot(&store.Op{Base: x.Seq}); e != 0 {
			return e
		}
	}
	return 0
}

func (s *Store) returnMark() C.int {
	e := s.callGuarded(func() C.int { return C.cask_snap_return(s.vol, s.keep.c) })
	if e == 0 {
		s.mu.Lock()
		s.mark, s.size = s.keep.x.Seq-1, s.keep.x.Size
		s.mu.Unlock()
	}
	return e
}

// restoreAsideSnapshots returns the snapshots that were put aside to the list.
func (s *Store) restoreAsideSnapshots() C.int {
	for k := &s.keep; len(k.aside) > 0; k.aside = k.aside[1:] {
		x, hidden := k.aside[0], k.aside[0]
		hidden.Name = asidePrefix + x.Name
		e := s.markForDrop(hidden, 0)
		if e == 0 {
			e = s.callGuarded(func() C.int { return s.renameSnapshot(hidden.Name, x.Name) })
		}
		if e != 0 {
			return e
		}
		s.snaps.add(x)
	}
	return 0
}

// DropKept implements store.Keeper. The snapshots that were put aside go last: without the
// kept state, the next open destroys them.
func (s *Store) DropKept() error {
	if err := s.enter("drop the kept state"); err != nil {
		return err
	}
	defer s.leave()
	k := &s.keep
	k.use.Lock()
	defer k.use.Unlock()
	if !k.on {
		return nil
	}
	s.closeKept()
	errs := []error{s.newCallError("drop the kept state of", s.callGuarded(func() C.int { return s.destroySnapshot(keptName) }))}
	for _, x := range k.aside {
		errs = append(errs, s.newCallError("drop snapshot "+x.Name+" of", s.callGuarded(func() C.int { return s.destroySnapshot(asidePrefix + x.Name) })))
	}
	k.aside = nil
	return errors.Join(errs...)
}
