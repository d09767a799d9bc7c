package nfs

import (
	"encoding/binary"
	"errors"
	"net"
)

// ErrProtocol means that a reply is not what the protocol prescribes.
var ErrProtocol = errors.New("malformed reply from the NFS server")

// inlineLimit is the size up to which data is copied into a message.
const inlineLimit = 8 << 10

func padding(n int) int { return -n & 3 }

// encoder writes XDR (RFC 4506).
type encoder struct {
	parts net.Buffers // before b
	b     []byte
}

func (e *encoder) u32(values ...uint32) {
	for _, v := range values {
		e.b = binary.BigEndian.AppendUint32(e.b, v)
	}
}

func (e *encoder) u64(values ...uint64) {
	for _, v := range values {
		e.b = binary.BigEndian.AppendUint64(e.b, v)
	}
}

func (e *encoder) flag(v bool) {
	if v {
		e.u32(1)
	} else {
		e.u32(0)
	}
}

func (e *encoder) fixed(b []byte) { e.b = append(e.b, b...) }

func (e *encoder) text(s string) { e.opaque([]byte(s)) }

// opaque keeps a reference to large data.
func (e *encoder) opaque(b []byte) {
	e.u32(uint32(len(b)))
	if len(b) > inlineLimit {
		e.parts, e.b = append(e.parts, e.b, b), nil
	} else {
		e.fixed(b)
	}
	e.fixed(make([]byte, padding(len(b))))
}

// decoder reads XDR. After an error it returns zeroes.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) fail() { d.b, d.err = nil, ErrProtocol }

// take returns a part of the reply, or nothing if that is too short.
func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	part := d.b[:n]
	d.b = d.b[n:]
	return part
}

func (d *decoder) u32() uint32 {
	if b := d.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (d *decoder) u64() uint64 { return uint64(d.u32())<<32 | uint64(d.u32()) }

func (d *decoder) flag() bool { return d.u32() != 0 }

func (d *decoder) fixed(into []byte) { copy(into, d.take(uint64(len(into)))) }

func (d *decoder) opaque(limit int) []byte {
	n := d.u32()
	if uint64(n) > uint64(limit) {
		d.fail()
	}
	b := d.take(uint64(n))
	d.take(uint64(padding(len(b))))
	return b
}

// bitmap has the attributes 0 to 63. The client asks for no others.
func (d *decoder) bitmap() (bits uint64) {
	words := decoder{b: d.take(4 * uint64(d.u32()))}
	bits = uint64(words.u32())
	return bits | uint64(words.u32())<<32
}

func (e *encoder) bitmap(bits uint64) { e.u32(2, uint32(bits), uint32(bits>>32)) }
