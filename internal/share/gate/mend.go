package gate

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// NFS 4.2 (RFC 8881, RFC 7862).
const (
	opPutFH, opPutRootFH, opSetAttr, opSequence = 22, 24, 34, 53
	opCommit, opCreate, opDeallocate            = 5, 6, 62
	attrSize, attrMode, attrOwner, attrGroup    = 4, 33, 36, 37
	typeDirectory, stateIDSize                  = 2, 16
)

// mend works around three faults of Ganesha 9.14. Any other record is returned as it is.
func mend(record []byte) []byte {
	c := cursor{record: record, at: 8}
	countAt, isCompound := c.skipHeader()
	if !isCompound {
		return record
	}
	switch c.findMainOp() {
	case opSetAttr:
		c.at += stateIDSize
		c.record = dropIdleStickyBit(c)
		return terminateOwner(c)
	case opCreate:
		if c.word() == typeDirectory {
			c.skipOpaque() // the name
			return dropIdleStickyBit(c)
		}
	case opDeallocate:
		return appendCommit(record, countAt)
	}
	return record
}

// dropIdleStickyBit clears the sticky bit of a mode that has no execute bit, where it has no effect.
// Ganesha takes such a directory for a referral, and then refuses all access to it, chmod too.
func dropIdleStickyBit(c cursor) []byte {
	const sticky, execute = 0o1000, 0o111
	words, low, high := c.word(), c.word(), c.word()
	if words < 2 || words > 3 || low&^(1<<attrSize) != 0 || bits.TrailingZeros32(high)+32 != attrMode {
		return c.record
	}
	c.at += 4*int(words-2) + 4 + 8*bits.OnesCount32(low) // the rest of the bitmap, the length, and the size
	mode := c.word()
	if mode&(sticky|execute) != sticky {
		return c.record
	}
	mended := slices.Clone(c.record)
	binary.BigEndian.PutUint32(mended[c.at-4:], mode&^sticky)
	return mended
}

// appendCommit makes a hole stable. XFS writes the zeroes at its edges like data, and Ganesha does
// not sync them. A client has nothing to commit, and so not even its fsync would. It ignores the
// additional result.
func appendCommit(record []byte, countAt int) []byte {
	mended := slices.Concat(record, []byte{0, 0, 0, opCommit}, make([]byte, 12))
	binary.BigEndian.PutUint32(mended, lastFragment|uint32(len(mended)-4))
	binary.BigEndian.PutUint32(mended[countAt:], binary.BigEndian.Uint32(record[countAt:])+1)
	return mended
}

// terminateOwner appends a NUL to an owner or a group of 4 or 8 digits that ends the attributes
// of a SETATTR. Ganesha parses the number as a C string (name2id). Without padding after it, Ganesha
// reads on into its heap, and fails or sets another ID.
func terminateOwner(c cursor) []byte {
	record := c.record
	if !c.endsWithOwner() {
		return record
	}
	lengthAt := c.at
	if c.skipOpaque(); c.at > len(record) {
		return record
	}
	for _, digits := range []int{4, 8} {
		start := c.at - digits
		if start-4 <= lengthAt || int(binary.BigEndian.Uint32(record[start-4:])) != digits || len(bytes.Trim(record[start:c.at], "0123456789")) > 0 {
			continue
		}
		mended := slices.Concat(record[:c.at], make([]byte, 4), record[c.at:])
		binary.BigEndian.PutUint32(mended, lastFragment|uint32(len(mended)-4))
		binary.BigEndian.PutUint32(mended[lengthAt:], uint32(c.at-lengthAt))
		binary.BigEndian.PutUint32(mended[start-4:], uint32(digits+1))
		return mended
	}
	return record
}

// cursor reads zeroes past the end.
type cursor struct {
	record []byte
	at     int
}

func (c *cursor) word() uint32 {
	if c.at += 4; c.at > len(c.record) {
		return 0
	}
	return binary.BigEndian.Uint32(c.record[c.at-4:])
}

func (c *cursor) skipOpaque() {
	length := min(c.word(), uint32(len(c.record)))
	c.at += int(length+3) &^ 3
}

// skipHeader returns where the number of operations is.
func (c *cursor) skipHeader() (countAt int, isCompound bool) {
	isCall := c.word() == typeCall
	c.at += 12 // the versions and the program
	procedure := c.word()
	for range 2 { // credential and verifier
		c.word()
		c.skipOpaque()
	}
	c.skipOpaque() // the tag
	c.at += 8      // the minor version, and that number
	return c.at - 4, isCall && procedure == 1
}

// findMainOp skips the operations that only choose a file.
func (c *cursor) findMainOp() uint32 {
	for {
		switch op := c.word(); op {
		case opSequence:
			c.at += 32
		case opPutFH:
			c.skipOpaque()
		case opPutRootFH:
		default:
			return op
		}
	}
}

// endsWithOwner skips the bitmap, whose highest bit must be that of the owner or the group.
func (c *cursor) endsWithOwner() bool {
	words := c.word()
	c.word()
	highest := 32 + bits.Len32(c.word()) - 1
	return (highest == attrOwner || highest == attrGroup) && (words == 2 || words == 3 && c.word() == 0)
}
