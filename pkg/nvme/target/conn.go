package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
	"github.com/cask-storage/cask/pkg/nvme/reservation"
	"github.com/cask-storage/cask/pkg/nvme/tcp"
)

// conn is one TCP connection: one queue pair once its Connect was accepted.
type conn struct {
	t      *Target
	server *server
	socket net.Conn
	nc     net.Conn // the socket, or a tunnel in it; set by handshake, like rd
	rd     *tcp.Reader
	ctx    context.Context // ends with the connection

	// Set by the reader before the writer needs them.
	digests  tcp.Digests
	align    uint32
	qid      nvme.QID
	noSQFlow bool

	connected atomic.Bool // the queue is
	abandoned atomic.Bool // no more responses are sent

	// Used by the reader only.
	fusing *pair              // its first command was the last one that came
	login  *dhchap.Controller // nil: the host need not authenticate

	running  sync.WaitGroup // I/O commands and flushes that have not ended
	flushing atomic.Int64   // when the writer began to write to the socket; 0: it does not
	wake     chan struct{}  // capacity 1: out is not empty
	quit     chan struct{}  // closed by the reader: the writer must end
	ended    chan struct{}  // closed by the writer

	mu      sync.Mutex
	ctrl    *controller
	depth   int // entries of the queue
	busy    int // commands that the host has outstanding
	free    []*command
	slots   []*command                 // by tag
	out     []*command                 // for the writer
	waiting []*command                 // for memory
	bytes   int                        // of data in memory, see Bounds in the package doc
	holders [reservation.Write + 1]int // commands that have memory, by command.kind
	closing bool
	term    []byte // TermReq to send last
}

func newConn(t *Target, s *server, nc net.Conn) *conn {
	return &conn{
		t: t, server: s, socket: nc, nc: nc, align: 4, depth: 1,
		wake: make(chan struct{}, 1), quit: make(chan struct{}), ended: make(chan struct{}),
	}
}

// Abort closes the socket. The reader notices and cleans up.
func (c *conn) Abort() {
	c.abandoned.Store(true)
	_ = c.socket.Close()
}

// remote is the host's address, for the log.
func (c *conn) remote() string { return c.socket.RemoteAddr().String() }

// Settled reports whether the queue is connected.
func (c *conn) Settled() bool { return c.connected.Load() }

// serve runs the connection: it is the reader, and owns the writer. It returns when
// both have ended and the device has completed what was submitted.
func (c *conn) serve(ctx context.Context) {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, c.Abort)
	defer stop()
	err := c.handshake()
	if err == nil {
		go c.write() // owner: this reader, which waits for c.ended
		err = c.read()
	} else {
		close(c.ended)
	}
	c.finish(err)
	c.abandoned.Store(true)
	cancel()
	if ctrl := c.controller(); ctrl != nil {
		if ctrl.adminConn == c {
			ctrl.kill(fmt.Errorf("its admin connection ended: %w", err))
		}
		c.running.Wait()
		ctrl.detach(c)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.t.held.Add(-int64(c.bytes))
	c.bytes = 0
}

// handshake exchanges ICReq and ICResp.
func (c *conn) handshake() error {
	deadline := time.Now().Add(c.t.cfg.Limits.Handshake)
	if err := c.nc.SetDeadline(deadline); err != nil {
		return err
	}
	in, err := c.enterTunnel(deadline)
	if err != nil {
		return err
	}
	c.rd = tcp.NewReader(in, tcp.Options{Role: tcp.Controller, MaxCapsule: adminCapsule, MaxData: maxH2CData, Buffer: readBuffer})
	p, err := c.rd.Next()
	if err != nil {
		return fmt.Errorf("waiting for ICReq: %w", err)
	}
	if p.Type != tcp.TypeICReq {
		return p.Fault(tcp.FESSequence, 0, "%v before ICReq", p.Type)
	}
	ic := p.IC()
	switch {
	case ic.PFV != tcp.PFV:
		return p.Fault(tcp.FESUnsupported, 8, "PDU format version %d", ic.PFV)
	case ic.Align > tcp.MaxAlign:
		return p.Fault(tcp.FESInvalidHeader, 10, "HPDA %d", ic.Align)
	}
	c.align = 4 * (uint32(ic.Align) + 1)
	c.digests = ic.Digests & (tcp.HeaderDigest | tcp.DataDigest)
	resp := tcp.IC{Digests: c.digests, Max: maxH2CData}.Append(nil, tcp.TypeICResp)
	if _, err := c.nc.Write(resp); err != nil {
		return fmt.Errorf("sending ICResp: %w", err)
	}
	c.rd.Negotiated(c.digests)
	// From here on Target.enforce watches writes. For reads this deadline holds
	// until the queue is connected.
	return c.nc.SetWriteDeadline(time.Time{})
}

// read takes PDUs until the connection ends.
func (c *conn) read() error {
	for {
		p, err := c.rd.Next()
		if err != nil {
			return err
		}
		if ctrl := c.ctrl; ctrl != nil { // only the reader sets it
			ctrl.lastHeard.Store(c.t.now.Load())
		}
		switch p.Type {
		case tcp.TypeCapsuleCmd:
			err = c.receive(p)
		case tcp.TypeH2CData:
			err = c.receiveData(p)
		case tcp.TypeH2CTermReq:
			t := p.Term()
			err = fmt.Errorf("the host terminated the connection: %v, information %#x", t.FES, t.FEI)
		default:
			err = p.Fault(tcp.FESSequence, 0, "%v after the connection was initialized", p.Type)
		}
		if err != nil {
			return err
		}
	}
}

// finish ends the writer and closes the socket. When the error is the host's fault,
// the host first gets what is queued, and a TermReq.
func (c *conn) finish(err error) {
	var fatal *tcp.Error
	c.mu.Lock()
	if errors.As(err, &fatal) {
		c.term = tcp.Term{FES: fatal.FES, FEI: fatal.FEI, Header: fatal.Header}.Append(nil, tcp.TypeC2HTermReq)
	}
	ctrl := c.ctrl
	c.mu.Unlock()
	level := slog.LevelDebug
	if fatal != nil || ctrl.alive() && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		level = slog.LevelWarn
	}
	c.t.log.Log(c.ctx, level, "nvme target: connection ended", "from", c.remote(), "queue", c.qid, "err", err)
	if fatal == nil {
		_ = c.nc.Close()
	} else {
		_ = c.nc.SetDeadline(time.Now().Add(lingerTime))
	}
	close(c.quit)
	<-c.ended
	if fatal != nil {
		c.linger()
	}
	_ = c.nc.Close()
}

// linger sends the TermReq and waits, for a limited time, until the host closes.
// Otherwise data that the host still sends would reset the connection before it has
// read the TermReq.
func (c *conn) linger() {
	if _, err := c.nc.Write(c.term); err != nil {
		return
	}
	if half, ok := c.nc.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(c.nc, maxH2CData))
	}
}

func (c *conn) controller() *controller {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ctrl
}

// endAssociation ends the association because the device must not be used any more.
func (c *conn) endAssociation(why error) {
	if ctrl := c.controller(); ctrl != nil {
		ctrl.kill(why)
		return
	}
	c.Abort()
}
