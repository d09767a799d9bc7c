package pdu

import (
	"encoding/binary"
	"io"
	"net"
)

const (
	arenaSize = 16 << 10 // memory of one Batch for headers, padding and digests, bytes
	dataSize  = 1 << 20  // data of a Batch that is Full, bytes
)

// Batch collects bytes to write. It has its own memory for headers, padding and
// digests. It does not copy data, so the data must not change until Flush returns.
type Batch struct {
	arena []byte // fixed capacity: slices of it stay valid
	iov   net.Buffers
	tmp   net.Buffers
	data  int
	pdu   int
}

// NewBatch creates an empty Batch for PDUs with at most n bytes besides their data. n
// is at most 16 KiB.
func NewBatch(n int) Batch { return Batch{arena: make([]byte, 0, arenaSize), pdu: n} }

// Full reports whether the Batch must be flushed before a PDU is added.
func (b *Batch) Full() bool { return cap(b.arena)-len(b.arena) < b.pdu || b.data >= dataSize }

// Empty reports whether there is nothing to flush.
func (b *Batch) Empty() bool { return len(b.iov) == 0 }

// Grow adds n zeroed bytes and returns them. The caller fills them in before Flush.
// There must be room, so check Full before each PDU. If the last piece is directly
// before the new bytes, it is extended.
func (b *Batch) Grow(n int) []byte {
	at := len(b.arena)
	b.arena = b.arena[:at+n]
	p := b.arena[at : at+n : at+n]
	clear(p)
	if last := len(b.iov) - 1; last >= 0 && at > 0 {
		if l := b.iov[last]; len(l) > 0 && &l[len(l)-1] == &b.arena[at-1] {
			start := at - len(l)
			b.iov[last] = b.arena[start : at+n : at+n]
			return p
		}
	}
	b.iov = append(b.iov, p)
	return p
}

// Refer adds data without a copy.
func (b *Batch) Refer(data []byte) {
	if len(data) > 0 {
		b.iov = append(b.iov, data)
		b.data += len(data)
	}
}

// Digest adds a CRC32C.
func (b *Batch) Digest(crc uint32) { binary.LittleEndian.PutUint32(b.Grow(DigestSize), crc) }

// Flush writes everything and empties the Batch.
func (b *Batch) Flush(w io.Writer) error {
	if len(b.iov) == 0 {
		return nil
	}
	b.tmp = b.iov
	err := WriteBuffers(w, &b.tmp)
	clear(b.iov)
	b.iov, b.arena, b.data = b.iov[:0], b.arena[:0], 0
	return err
}

// WriteBuffers is bufs.WriteTo(w), also for a writer outside package net that can write several
// buffers at once.
func WriteBuffers(w io.Writer, bufs *net.Buffers) error {
	if v, ok := w.(interface{ WriteBuffers(net.Buffers) error }); ok {
		return v.WriteBuffers(*bufs)
	}
	_, err := bufs.WriteTo(w)
	return err
}
