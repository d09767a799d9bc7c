//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

var _ store.Describer = (*Store)(nil)

// SetDescription implements store.Describer.
func (s *Store) SetDescription(b []byte) error {
	if len(b) == 0 || len(b) > store.MaxDescription {
		return fmt.Errorf("extent %s: a description has 1 to %d bytes, not %d: %w", s.opt.Path, store.MaxDescription, len(b), block.ErrRange)
	}
	if err := s.enterDrained("set the description"); err != nil {
		return err
	}
	defer s.leave()
	own := slices.Clone(b)
	e := s.callGuarded(func() C.int { return C.cask_set_description(s.vol, unsafe.Pointer(&own[0]), C.uint64_t(len(own))) })
	if isAbandoned(e) {
		return s.recordFailure(s.newCallError("describe the volume on", e))
	}
	return newExtentError("describe the volume on", s.opt.Path, e)
}
