package gate

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/block/buffer"
)

// ONC RPC (RFC 5531).
const (
	lastFragment        = 1 << 31
	typeCall, typeReply = 0, 1
)

const (
	smallRecord = 8 << 10 // is forwarded with one write
	copySize    = 256 << 10
)

// forward carries records between a client and the server. When the client is gone, it waits for the
// answers to its calls.
func (g *Gate) forward(ctx context.Context, client net.Conn, as netip.Addr) {
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(as, 0)), Timeout: time.Second}
	server, err := dialer.DialContext(ctx, "tcp", g.opt.Server)
	if err != nil {
		return // the client tries again
	}
	var open atomic.Int64 // calls without a reply
	answered, ended := make(chan struct{}, 1), make(chan struct{})
	go func() { // ends when server is closed; waited for below
		defer close(ended)
		defer client.Close()
		copyRecords(&lenient{to: client}, server, typeReply, func() {
			open.Add(-1)
			select {
			case answered <- struct{}{}:
			default:
			}
		})
	}()
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	copyRecords(server, client, typeCall, func() { open.Add(1) })
	client.Close()
	for timeout := time.After(drainTimeout); open.Load() > 0; {
		select {
		case <-answered:
			continue
		case <-ended:
		case <-timeout:
			g.opt.Log.Warn("the NFS server has not answered a client that is gone", "calls", open.Load())
		}
		break
	}
	server.Close()
	<-ended
}

// lenient drops what cannot be written.
type lenient struct {
	to     net.Conn
	failed bool
}

func (w *lenient) Write(p []byte) (int, error) {
	if !w.failed {
		if _, err := w.to.Write(p); err != nil {
			w.failed = true
			w.to.Close()
		}
	}
	return len(p), nil
}

// copyRecords copies until an error. It calls count after each whole message of one type.
func copyRecords(to io.Writer, from io.Reader, counted uint32, count func()) {
	r := bufio.NewReaderSize(from, 2*smallRecord)
	for {
		head, err := r.Peek(12) // mark, transaction ID and type
		if err != nil || binary.BigEndian.Uint32(head)&^lastFragment < 8 {
			return
		}
		kind := binary.BigEndian.Uint32(head[8:])
		if copyRecord(to, r) != nil {
			return
		}
		if kind == counted {
			count()
		}
	}
}

func copyRecord(to io.Writer, r *bufio.Reader) error {
	for first := true; ; first = false {
		head, err := r.Peek(4)
		if err != nil {
			return err
		}
		mark := binary.BigEndian.Uint32(head)
		size, last := 4+int(mark&^lastFragment), mark&lastFragment != 0
		if first && last && size <= smallRecord {
			return copySmall(to, r, size)
		}
		if err := copyLarge(to, r, size); err != nil || last {
			return err
		}
	}
}

func copySmall(to io.Writer, r *bufio.Reader, size int) error {
	record, err := r.Peek(size)
	if err != nil {
		return err
	}
	if _, err := to.Write(mend(record)); err != nil {
		return err
	}
	_, err = r.Discard(size)
	return err
}

func copyLarge(to io.Writer, r io.Reader, size int) error {
	b := buffer.Get(copySize)
	defer b.Free()
	n, err := io.CopyBuffer(struct{ io.Writer }{to}, io.LimitReader(r, int64(size)), b.B)
	if err == nil && n < int64(size) {
		return io.ErrUnexpectedEOF
	}
	return err
}
