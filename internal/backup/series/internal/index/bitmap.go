package index

import (
	"iter"
	"math"
	"math/bits"

	"github.com/cask-storage/cask/pkg/block"
)

// Bitmap is a set of the blocks of one segment.
type Bitmap [SegmentBlocks / 64]uint64

// All returns the set of all blocks.
func All() *Bitmap {
	var b Bitmap
	for i := range b {
		b[i] = math.MaxUint64
	}
	return &b
}

// Set adds a block.
func (b *Bitmap) Set(block uint16) { b[block/64] |= 1 << (block % 64) }

// Has reports whether a block is in the set.
func (b *Bitmap) Has(block uint16) bool { return b[block/64]&(1<<(block%64)) != 0 }

// Add adds the blocks of o.
func (b *Bitmap) Add(o *Bitmap) {
	for i := range b {
		b[i] |= o[i]
	}
}

// Without returns a new set of the blocks that o lacks.
func (b *Bitmap) Without(o *Bitmap) *Bitmap {
	rest := *b
	for i := range rest {
		rest[i] &^= o[i]
	}
	return &rest
}

// Count returns the number of blocks.
func (b *Bitmap) Count() (n int) {
	for _, word := range b {
		n += bits.OnesCount64(word)
	}
	return n
}

// Blocks yields the blocks in ascending order.
func (b *Bitmap) Blocks() iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for i, word := range b {
			for ; word != 0; word &= word - 1 {
				if !yield(uint16(i*64 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// AppendTo appends the bytes of the blocks that are within a range. The set must end before them.
func (b *Bitmap) AppendTo(set block.Set, segment uint32, within block.Extent) block.Set {
	for n := range b.Blocks() {
		off := Offset(segment, n)
		start, end := max(off, within.Off), min(off+BlockSize, within.End())
		switch last := len(set) - 1; {
		case start >= end:
		case last >= 0 && set[last].End() == start:
			set[last].Len += end - start
		default:
			set = append(set, block.Extent{Off: start, Len: end - start})
		}
	}
	return set
}

// Offset returns the first byte of a block.
func Offset(segment uint32, block uint16) uint64 {
	return uint64(segment)*SegmentSize + uint64(block)*BlockSize
}

// Locate returns the block that has a byte.
func Locate(off uint64) (segment uint32, block uint16) {
	return uint32(off / SegmentSize), uint16(off % SegmentSize / BlockSize)
}

// Segments returns the number of segments of a volume.
func Segments(size uint64) uint32 { return uint32((size + SegmentSize - 1) / SegmentSize) }
