package gate

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// NFS 4.1 (RFC 8881).
const (
	opPutFH, opPutRootFH, opSetAttr, opSequence = 22, 24, 34, 53
	attrOwner, attrGroup                        = 36, 37
)

// terminateOwner appends a NUL to an owner or a group of 4 or 8 digits that ends the attributes
// of a SETATTR. Ganesha 9.14 parses the number as a C string (name2id). Without padding after it, Ganesha
// reads on into its heap, and fails or sets another ID. Any other record is returned as it is.
func terminateOwner(record []byte) []byte {
	c := cursor{record: record, at: 8}
	if !c.findSetAttr() || !c.endsWithOwner() {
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

// findSetAttr skips the header of a compound, and the operations that clients put before a SETATTR.
func (c *cursor) findSetAttr() bool {
	isCall := c.word() == typeCall
	c.at += 12 // the versions and the program
	isCompound := c.word() == 1
	for range 2 { // credential and verifier
		c.word()
		c.skipOpaque()
	}
	c.skipOpaque() // the tag
	c.at += 8      // the minor version, and the number of operations
	for isCall && isCompound {
		switch c.word() {
		case opSequence:
			c.at += 32
		case opPutFH:
			c.skipOpaque()
		case opPutRootFH:
		case opSetAttr:
			return true
		default:
			return false
		}
	}
	return false
}

// endsWithOwner skips the state and the bitmap, whose highest bit must be that of the owner or the group.
func (c *cursor) endsWithOwner() bool {
	c.at += 16
	words := c.word()
	c.word()
	highest := 32 + bits.Len32(c.word()) - 1
	return (highest == attrOwner || highest == attrGroup) && (words == 2 || words == 3 && c.word() == 0)
}
