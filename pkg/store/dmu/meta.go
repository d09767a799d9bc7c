//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"fmt"
	"slices"
	"syscall"
	"unsafe"

	"github.com/cask-storage/cask/pkg/store"
)

func (s *Store) loadMeta() error {
	var n C.uint64_t
	b := make([]byte, store.MaxMeta)
	e := C.cask_get_meta(s.vol, unsafe.Pointer(&b[0]), C.uint64_t(len(b)), &n)
	if e == C.int(syscall.ENOENT) {
		return nil
	}
	if e != 0 {
		return newExtentError("read the metadata of", s.opt.Path, e)
	}
	s.meta = b[:n:n]
	return nil
}

// Meta implements store.Meta.
func (s *Store) Meta() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.meta)
}

// SetMeta implements store.Meta.
func (s *Store) SetMeta(b []byte) error {
	if err := store.CheckMeta(b); err != nil {
		return fmt.Errorf("extent %s: %w", s.opt.Path, err)
	}
	if err := s.enterDrained("set meta"); err != nil {
		return err
	}
	defer s.leave()
	own := append(make([]byte, 0, len(b)+1), b...)
	e := s.callGuarded(func() C.int {
		return C.cask_set_meta(s.vol, unsafe.Pointer(unsafe.SliceData(own)), C.uint64_t(len(own)))
	})
	if e != 0 {
		return s.recordFailure(s.newCallError("set the metadata of", e))
	}
	s.mu.Lock()
	s.meta = own
	s.mu.Unlock()
	return nil
}
