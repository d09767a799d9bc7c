//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

var _ store.AllocationLister = (*Store)(nil)

// AllocatedIn implements store.AllocationLister.
func (s *Store) AllocatedIn(snapshot history.Seq) ([]block.Extent, error) {
	if err := s.enter("allocated"); err != nil {
		return nil, err
	}
	defer s.leave()
	o, err := s.acquireSnapshot(snapshot)
	if err != nil {
		return nil, err
	}
	defer s.releaseSnapshot(o)
	return s.collectExtents(0, maxExtents, func(pairs, n *C.uint64_t) C.int {
		return C.cask_snap_allocated(s.vol, o.c, pairs, maxExtents, n)
	})
}
