package gate

import (
	"encoding/binary"
	"slices"
)

// NFS 4.1 (RFC 8881).
const (
	opPutFH, opPutRootFH, opSetAttr, opSequence = 22, 24, 34, 53
	ownerBits                                   = 1<<(36-32) | 1<<(37-32) // in the second word of a bitmap
)

// terminateOwner appends four zeroes to the attributes of a SETATTR that sets an owner or a group.
// Ganesha 9.14 parses such a number as a C string (name2id). If it is the last attribute, and has 4 or
// 8 digits and so no padding, Ganesha reads on into its heap, and fails or sets another ID.
// Any other record is returned as it is.
func terminateOwner(record []byte) []byte {
	c := cursor{record: record, at: 8}
	isCall := c.word() == typeCall
	c.at += 12 // the versions and the program
	isCompound := c.word() == 1
	for range 2 { // credential and verifier
		c.word()
		c.skipOpaque()
	}
	c.skipOpaque() // the tag
	c.at += 8      // the minor version, and the number of operations
	if !isCall || !isCompound || !c.findSetAttr() {
		return record
	}
	c.at += 16
	words := c.word()
	if c.word(); words < 2 || words > 3 || c.word()&ownerBits == 0 {
		return record
	}
	c.at += 4 * int(words-2)
	lengthAt := c.at
	if c.skipOpaque(); c.at > len(record) {
		return record
	}
	mended := slices.Concat(record[:c.at], make([]byte, 4), record[c.at:])
	binary.BigEndian.PutUint32(mended, lastFragment|uint32(len(mended)-4))
	binary.BigEndian.PutUint32(mended[lengthAt:], uint32(c.at-lengthAt))
	return mended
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

// findSetAttr skips the operations that clients put before it.
func (c *cursor) findSetAttr() bool {
	for {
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
}
