//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"fmt"
	"syscall"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// isCorrupt reports whether e, of a read or a change, means that a block is damaged. Either its
// checksum is wrong, or the disk cannot read the block or an indirect block above it (EIO;
// runtime_vdev.c). When a disk can read nothing, ZFS suspends the pool.
func (s *Store) isCorrupt(e C.int) bool {
	return e == errCksum || e == C.int(syscall.EIO) && C.cask_suspended(s.vol) == 0
}

// applyUntilCorrupt continues at ops[done], where a transaction has hit a corrupt block. That
// transaction changed nothing, so this applies its operations one by one, up to the one that
// partly overwrites a corrupt block. It returns how many of ops are applied.
func (s *Store) applyUntilCorrupt(ops []store.Op, done int) (int, error) {
	for {
		failed := &store.CorruptError{Done: done, Blocks: s.findCorruptEdges(&ops[done]),
			Err: fmt.Errorf("apply to extent %s: %w", s.opt.Path, store.ErrCorrupt)}
		if len(failed.Blocks) > 0 {
			return done, failed
		}
		n, e := s.applyPlain(ops[done : done+1])
		done += n
		switch {
		case s.isCorrupt(e):
			return done, failed
		case e != 0:
			return done, s.recordFailure(s.newCallError("apply to", e))
		case done == len(ops) || !isWriteOrUnmap(&ops[done]):
			return done, nil
		}
	}
}

// findCorruptEdges lists the unreadable blocks that o overwrites only in part.
func (s *Store) findCorruptEdges(o *store.Op) (out block.Set) {
	if !isWriteOrUnmap(o) || o.Extent.Len == 0 {
		return nil
	}
	bs := uint64(s.info.BlockSize)
	one := make([]byte, 1)
	for _, at := range []uint64{o.Extent.Off, o.Extent.End() - 1} {
		b := block.Extent{Off: at - at%bs, Len: bs}
		whole := b.Off >= o.Extent.Off && b.End() <= o.Extent.End()
		if !whole && s.read(one, b.Off) == errCksum {
			out = out.With(b)
		}
	}
	return out
}
