package zvol

import (
	"fmt"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// shape is how a volume is made.
type shape struct {
	size      uint64 // bytes, a multiple of blockSize
	blockSize uint32 // bytes, a power of two
	ring      uint64 // bytes
}

// Bounds of a volume's blocks, in bytes. Larger ones need a feature of the pool.
const (
	minBlockSize = 4 << 10
	maxBlockSize = 128 << 10
)

func (sh shape) check() error {
	bs := uint64(sh.blockSize)
	if bs < minBlockSize || bs > maxBlockSize || bs&(bs-1) != 0 {
		return fmt.Errorf("block size %d is not a power of two from %d to %d: %w", bs, minBlockSize, maxBlockSize, block.ErrRange)
	}
	if sh.size == 0 || sh.size%bs != 0 {
		return fmt.Errorf("size %d is not a multiple of the block size %d: %w", sh.size, bs, block.ErrRange)
	}
	return nil
}

// format writes the log of an empty volume. It is stable.
func format(log device, sh shape) error {
	st := &state{size: sh.size}
	st.table.fit(sh.size)
	j := &journal{dev: log, ring: sh.ring, super: super{ring: sh.ring, blockSize: sh.blockSize}}
	return j.checkpoint(st, 1)
}

// open performs what the log has, and opens the store. It owns the machine, also after an
// error.
func open(name string, m machine) (*Store, error) {
	s := &Store{name: name, m: m}
	err := s.load()
	if err == nil {
		return s, nil
	}
	err = m.explain(err)
	_ = m.close() // err is more important
	return nil, fmt.Errorf("open volume %s: %w", name, err)
}

func (s *Store) load() (err error) {
	if s.j, s.st, err = openJournal(s.m.log); err != nil {
		return err
	}
	s.blockSize = s.j.super.blockSize
	if s.actual, err = s.m.node.Snapshots(); err != nil {
		return err
	}
	if err := s.j.scan(s.redo); err != nil {
		return err
	}
	s.st.have(s.actual)
	// Records that a crash has left behind the last one must never count as new ones.
	if err := s.checkpoint(s.j.super.incarnation + 1); err != nil {
		return err
	}
	return s.settle()
}

// redo performs a record of the log again. It may have been performed before.
func (s *Store) redo(r *record) error {
	was := s.st.size
	if r.kind == kind(store.Write) || r.kind == kind(store.Unmap) {
		if err := s.again(r); err != nil {
			return fmt.Errorf("do record %d again: %w", r.number, err)
		}
	}
	if err := s.st.apply(r, s.j.readSlot); err != nil {
		return err
	}
	if s.st.size == was {
		return nil
	}
	return s.m.node.Resize(s.st.size)
}
