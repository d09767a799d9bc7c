package vhostuser

import (
	"encoding/binary"
	"fmt"
	"net"
	"syscall"
)

// The requests of a front end.
const (
	getFeatures         = 1
	setFeatures         = 2
	setOwner            = 3
	setMemTable         = 5
	setRingSize         = 8
	setRingAddress      = 9
	setRingBase         = 10
	setRingKick         = 12
	setRingCall         = 13
	getProtocolFeatures = 15
	setProtocolFeatures = 16
	setRingEnable       = 18
	getConfig           = 24
)

const (
	flagVersion = 1
	flagReply   = 4
)

type header struct{ Request, Flags, Size uint32 }

// talk sends and receives messages. After an error it does nothing.
type talk struct {
	conn *net.UnixConn
	err  error
}

// send takes a body of a fixed size, and descriptors to pass.
func (t *talk) send(request uint32, body any, fds ...int) {
	var b, rights []byte
	for _, part := range []any{header{request, flagVersion, uint32(binary.Size(body))}, body} {
		if t.err == nil {
			b, t.err = binary.Append(b, binary.NativeEndian, part)
		}
	}
	if len(fds) > 0 {
		rights = syscall.UnixRights(fds...)
	}
	if t.err == nil {
		_, _, t.err = t.conn.WriteMsgUnix(b, rights, nil)
	}
}

// ask reads an answer that has exactly the size of reply.
func (t *talk) ask(request uint32, body, reply any) {
	var h header
	if t.send(request, body); t.err == nil {
		t.err = binary.Read(t.conn, binary.NativeEndian, &h)
	}
	t.require(h == header{request, flagVersion | flagReply, uint32(binary.Size(reply))}, fmt.Sprintf("answers request %d with %+v", request, h))
	if t.err == nil {
		t.err = binary.Read(t.conn, binary.NativeEndian, reply)
	}
}

func (t *talk) number(request uint32) (n uint64) {
	t.ask(request, struct{}{}, &n)
	return n
}

func (t *talk) require(ok bool, otherwise string) {
	if t.err == nil && !ok {
		t.err = fmt.Errorf("%w: its back end %s", ErrRefused, otherwise)
	}
}
