//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"fmt"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
)

// maxExtents bounds an answer: 1 MiB of memory.
const maxExtents = 64 << 10

// Changed implements store.Past.
func (s *Store) Changed(since history.Seq) ([]block.Extent, error) {
	return s.listChanged(since, maxExtents)
}

// listChanged returns at most limit extents.
func (s *Store) listChanged(since history.Seq, limit int) ([]block.Extent, error) {
	if err := s.enter("changed"); err != nil {
		return nil, err
	}
	defer s.leave()
	if err := s.journal.Drain(); err != nil {
		return nil, err
	}
	txg := s.snaps.txgOf(since)
	return s.collectExtents(since, limit, func(pairs *C.uint64_t, n *C.uint64_t) C.int {
		return C.cask_changed(s.vol, C.uint64_t(since), C.uint64_t(txg), pairs, C.uint64_t(limit), n)
	})
}

// collectExtents runs call and returns the extents that it finds: those that changed after since.
func (s *Store) collectExtents(since history.Seq, limit int, call func(pairs, n *C.uint64_t) C.int) ([]block.Extent, error) {
	pairs := make([]C.uint64_t, 2*limit)
	var n C.uint64_t
	if e := s.callGuarded(func() C.int { return call(&pairs[0], &n) }); e != 0 {
		return nil, fmt.Errorf("changed since %d: %w", since, s.newCallError("traverse", e))
	}
	out := make([]block.Extent, n)
	for i := range out {
		out[i] = block.Extent{Off: uint64(pairs[2*i]), Len: uint64(pairs[2*i+1])}
	}
	return out, nil
}
