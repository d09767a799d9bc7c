package zvol

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// frozenID is the first ID of frozen content. No record has such a number, so the next Open
// destroys what a crash has left.
const frozenID = 1 << 63

// frozen is a snapshot that is not listed.
type frozen struct {
	s      *Store
	x      taken
	info   store.Info
	closed atomic.Bool
}

// Freeze implements store.Comparer.
func (s *Store) Freeze() (store.Frozen, error) {
	if err := s.enterChange("freeze"); err != nil {
		return nil, err
	}
	defer s.leave()
	for name := range s.thawed.Range {
		_ = s.destroyFrozen(name.(string)) // it stays noted
	}
	s.frozen++
	f := &frozen{s: s, info: s.Info(), x: taken{name: fmt.Sprint(frozenName, s.frozen), id: frozenID + s.frozen, seq: uint64(s.st.mark)}}
	if err := s.m.node.Snapshot(f.x); err != nil {
		return nil, fmt.Errorf("freeze volume %s: %w", s.name, err)
	}
	return f, nil
}

// enter begins a call, and leave ends it.
func (f *frozen) enter() (leave func(), err error) {
	if err := f.s.enter("frozen content"); err != nil {
		return nil, err
	}
	f.s.past.use.RLock()
	leave = func() {
		f.s.past.use.RUnlock()
		f.s.leave()
	}
	if f.closed.Load() {
		leave()
		return nil, fmt.Errorf("frozen content of volume %s: %w", f.s.name, store.ErrClosed)
	}
	return leave, nil
}

// Digests implements store.Frozen. It reads the content. A block of zeroes has the same digest
// as one that does not exist.
func (f *frozen) Digests(e block.Extent, piece uint64) ([]store.Digest, error) {
	if err := f.info.CheckDigests(e, piece, store.DigestUnit); err != nil {
		return nil, err
	}
	leave, err := f.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	var out []store.Digest
	buf := make([]byte, store.DigestUnit)
	err = f.s.past.read(f.s.m.node, f.x, func(d device) error {
		for off := e.Off; off < e.End(); off += piece {
			one, err := f.digest(d, block.Extent{Off: off, Len: min(piece, e.End()-off)}, buf)
			if err != nil {
				return err
			}
			out = append(out, one)
		}
		return nil
	})
	if errors.Is(err, store.ErrCorrupt) {
		_ = f.s.BeginScrub() // it never fails. Its findings are repaired
	}
	if err != nil {
		return nil, fmt.Errorf("frozen content of volume %s: %w", f.s.name, err)
	}
	return out, nil
}

// digest computes the digest of e, one buffer at a time. It skips buffers of zeroes, and
// includes the place of the others.
func (f *frozen) digest(d device, e block.Extent, buf []byte) (out store.Digest, err error) {
	h, bs := sha256.New(), int(f.info.BlockSize)
	for off := e.Off; off < e.End(); off += uint64(len(buf)) {
		p := buf[:min(uint64(len(buf)), e.End()-off)]
		if err := d.ReadAt(p, off); err != nil {
			return out, fmt.Errorf("read at %d: %w", off, err)
		}
		out.Read += uint64(len(p))
		held := out.Held
		for at := 0; at < len(p); at += bs {
			if n := min(bs, len(p)-at); !zeroes(p[at : at+n]) {
				out.Held += uint64(n)
			}
		}
		if out.Held > held { // a hash takes all
			_, _ = h.Write(le.AppendUint64(nil, off))
			_, _ = h.Write(p)
		}
	}
	if out.Held > 0 {
		sum := h.Sum(nil)
		out.Sum = [2]uint64{le.Uint64(sum), le.Uint64(sum[8:])}
	}
	return out, nil
}

func zeroes(p []byte) bool {
	for ; len(p) >= 8; p = p[8:] {
		if le.Uint64(p) != 0 {
			return false
		}
	}
	for _, b := range p {
		if b != 0 {
			return false
		}
	}
	return true
}

// ReadAt implements store.Frozen.
func (f *frozen) ReadAt(p []byte, off uint64) error {
	leave, err := f.enter()
	if err != nil {
		return err
	}
	defer leave()
	return f.s.readPast(f.x, f.info.Size, func(uint64) error { return f.info.CheckRead(len(p), off) }, p, off)
}

// Close implements store.Frozen.
func (f *frozen) Close() error {
	if err := f.s.enter("frozen content"); err != nil {
		return nil // the next Open destroys it
	}
	defer f.s.leave()
	if f.closed.Swap(true) {
		return nil
	}
	return f.s.destroyFrozen(f.x.name)
}

// destroyFrozen leaves what it cannot destroy to the next Freeze or Open.
func (s *Store) destroyFrozen(name string) error {
	if err := s.still(func() error { return s.m.node.Destroy(name) }); err != nil {
		s.thawed.Store(name, true)
		return fmt.Errorf("frozen content of volume %s: %w", s.name, err)
	}
	s.thawed.Delete(name)
	return nil
}
