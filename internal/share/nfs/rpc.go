package nfs

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/cask-storage/cask/pkg/block/buffer"
)

// ONC RPC (RFC 5531).
const (
	program, version, minorVersion = 100003, 4, 2
	procCompound                   = 1
	authSys                        = 1
	lastFragment                   = 1 << 31
	maxAuth                        = 400

	maxReply = MaxData + 8<<10
)

// User is who a call is made for (AUTH_SYS). The zero value is root.
type User struct {
	UID, GID uint32
	Groups   []uint32
}

// encodeCall returns a record with one compound. Its transaction ID is still zero.
func encodeCall(as User, ops []Op) net.Buffers {
	e := encoder{b: make([]byte, 0, 512)}
	e.u32(0, 0, 0, 2, program, version, procCompound)
	e.u32(authSys, uint32(20+4*len(as.Groups)), 0, 0, as.UID, as.GID, uint32(len(as.Groups)))
	e.u32(as.Groups...)
	e.u32(0, 0, 0, minorVersion, uint32(len(ops))) // no verifier, no tag
	for _, op := range ops {
		if e.u32(op.code); op.args != nil {
			op.args(&e)
		}
	}
	record, size := append(e.parts, e.b), -4
	for _, part := range record {
		size += len(part)
	}
	binary.BigEndian.PutUint32(record[0], lastFragment|uint32(size))
	return record
}

// decodeReply returns how many operations have succeeded, and the error of the next.
func decodeReply(reply []byte, ops []Op) (int, error) {
	d := decoder{b: reply}
	d.u32()
	isReply, accepted := d.u32() == 1, d.u32() == 0
	d.u32()
	d.opaque(maxAuth)
	if !isReply || !accepted || d.u32() != 0 {
		return 0, fmt.Errorf("%w: it has rejected the call", ErrProtocol)
	}
	overall := Status(d.u32())
	d.opaque(maxOwner)
	results := d.u32()
	for i, op := range ops {
		if uint32(i) == results && overall != 0 && d.err == nil {
			return i, overall
		}
		code, status := d.u32(), Status(d.u32())
		switch {
		case status == 0 && code != op.code:
			d.fail()
		case status == 0 && op.result != nil:
			op.result(&d)
		case status == ErrDenied && op.denied != nil:
			op.denied(&d)
		}
		if d.err != nil {
			return i, fmt.Errorf("%w: operation %d", d.err, op.code)
		}
		if status != 0 {
			return i, status
		}
	}
	return len(ops), nil
}

// readRecord reads one record of at most maxReply bytes.
func readRecord(r io.Reader) (*buffer.Buffer, error) {
	var record *buffer.Buffer
	for size, last := 0, false; !last; {
		var mark [4]byte
		if _, err := io.ReadFull(r, mark[:]); err != nil {
			return nil, err
		}
		word := binary.BigEndian.Uint32(mark[:])
		length := int(word &^ lastFragment)
		if last = word&lastFragment != 0; length < 4 || length > maxReply-size {
			return nil, fmt.Errorf("%w: a fragment of %d bytes after %d", ErrProtocol, length, size)
		}
		if record == nil && last {
			record = buffer.Get(length)
		} else if record == nil {
			record = buffer.Get(maxReply)
		}
		record.B = record.B[:size+length]
		if _, err := io.ReadFull(r, record.B[size:]); err != nil {
			return nil, err
		}
		size += length
	}
	return record, nil
}

// conn matches the replies on one connection with their calls.
type conn struct {
	net.Conn
	broken chan struct{} // closed when the reader has ended

	writing sync.Mutex

	mu      sync.Mutex
	waiting map[uint32]chan *buffer.Buffer
}

func newConn(nc net.Conn) *conn {
	c := &conn{Conn: nc, broken: make(chan struct{}), waiting: map[uint32]chan *buffer.Buffer{}}
	go c.read() // ends when the connection does
	return c
}

func (c *conn) read() {
	defer close(c.broken)
	defer c.Close()
	for r := bufio.NewReaderSize(c.Conn, 16<<10); ; {
		reply, err := readRecord(r)
		if err != nil {
			return
		}
		xid := binary.BigEndian.Uint32(reply.B)
		c.mu.Lock()
		to := c.waiting[xid]
		delete(c.waiting, xid)
		c.mu.Unlock()
		if to == nil {
			reply.Free()
		} else {
			to <- reply
		}
	}
}

// exchange sends a record, and returns the reply. That is nil if the connection has broken.
func (c *conn) exchange(xid uint32, record net.Buffers) *buffer.Buffer {
	answer := make(chan *buffer.Buffer, 1)
	c.mu.Lock()
	c.waiting[xid] = answer
	c.mu.Unlock()
	binary.BigEndian.PutUint32(record[0][4:], xid)
	c.writing.Lock()
	if _, err := record.WriteTo(c.Conn); err != nil {
		c.Close()
	}
	c.writing.Unlock()
	select {
	case reply := <-answer:
		return reply
	case <-c.broken:
		return nil
	}
}

func (c *conn) isBroken() bool {
	select {
	case <-c.broken:
		return true
	default:
		return false
	}
}
