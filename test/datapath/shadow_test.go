//go:build caskzfs

package datapath

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

const (
	sectorSize = 512
	mib        = 1 << 20
)

// stamp is the number of the write that a sector has. The sector's bytes follow from its stamp
// and its position.
type stamp uint32

const (
	zeroes     stamp = 0
	unreadable stamp = math.MaxUint32
	garbage    stamp = math.MaxUint32 - 1 // no write had these bytes at this position
)

func (s stamp) String() string {
	switch s {
	case zeroes:
		return "zeroes"
	case unreadable:
		return "a medium error"
	case garbage:
		return "garbage"
	}
	return fmt.Sprintf("write #%d", uint32(s))
}

// isNoise reports whether the sector cannot be compressed. The others are mostly zeroes, so some
// records fit into their block pointers.
func (s stamp) isNoise() bool { return s%4 != 0 }

func fillSector(p []byte, s stamp, sector int) {
	clear(p)
	if s == zeroes {
		return
	}
	n := 32
	if s.isNoise() {
		n = sectorSize
	}
	x := uint64(s)<<32 | uint64(sector)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(p[i:], x)
		x = (x ^ x>>29 + 0x9e3779b97f4a7c15) * 0xbf58476d1ce4e5b9
	}
}

// image is the content of a volume or a snapshot: a stamp for each sector.
type image []stamp

func (m image) size() uint64 { return uint64(len(m)) * sectorSize }

// at returns zeroes beyond the end, which is what a volume has there when it grows.
func (m image) at(sector int) stamp {
	if sector >= len(m) {
		return zeroes
	}
	return m[sector]
}

func sectorsOf(e block.Extent) (from, to int) {
	return int(e.Off / sectorSize), int(e.End() / sectorSize)
}

func extentOf(sector int) block.Extent {
	return block.Extent{Off: uint64(sector) * sectorSize, Len: sectorSize}
}

// reader fills p from byte off.
type reader func(p []byte, off uint64) error

// readImage reads e. Where an error is one of damage, it reads record by record.
func readImage(read reader, e block.Extent, record uint64, isDamage func(error) bool) (image, error) {
	var out image
	buffer, want := make([]byte, min(e.Len, mib)), make([]byte, sectorSize)
	for off, slowUntil := e.Off, uint64(0); off < e.End(); {
		p := buffer[:min(e.End()-off, mib)]
		if off < slowUntil {
			p = p[:min(uint64(len(p)), record-off%record)]
		}
		switch err := read(p, off); {
		case err == nil:
			for sector := range slices.Chunk(p, sectorSize) {
				s := stamp(binary.LittleEndian.Uint32(sector[4:]))
				if fillSector(want, s, int(e.Off/sectorSize)+len(out)); !bytes.Equal(sector, want) {
					s = garbage
				}
				out = append(out, s)
			}
		case !isDamage(err):
			return nil, fmt.Errorf("read %d+%d: %w", off, len(p), err)
		case off >= slowUntil:
			slowUntil = off + uint64(len(p))
			continue
		default:
			out = append(out, slices.Repeat(image{unreadable}, len(p)/sectorSize)...)
		}
		off += uint64(len(p))
	}
	return out, nil
}

// snapshot is the shadow copy of a snapshot.
type snapshot struct {
	store.SnapshotInfo
	image image
}

// shadow is what a volume must have.
type shadow struct {
	live      image
	older     map[int][]stamp // by sector: what it had before writes that are not flushed
	snapshots []snapshot
	deleted   []snapshot // the latest ones: backup programs ask for the changes since these
}

// set notes a change that is not flushed.
func (s *shadow) set(e block.Extent, to stamp) {
	for i, end := sectorsOf(e); i < end; i++ {
		if s.live[i] != to {
			s.older[i] = append(s.older[i], s.live[i])
			s.live[i] = to
		}
	}
}

func (s *shadow) markStable(e block.Extent) {
	for i, end := sectorsOf(e); i < end; i++ {
		delete(s.older, i)
	}
}

func (s *shadow) markFlushed() { clear(s.older) }

// maySurvive reports whether a sector may have this content after a crash.
func (s *shadow) maySurvive(sector int, got stamp) bool {
	return got == s.live[sector] || slices.Contains(s.older[sector], got)
}

// findUnlisted returns a sector that differs between two images and is not in the list.
func findUnlisted(list block.Set, before, after image) (sector int, found bool) {
	for i, s := range after {
		if s != before.at(i) && !list.Overlaps(extentOf(i)) {
			return i, true
		}
	}
	return 0, false
}
