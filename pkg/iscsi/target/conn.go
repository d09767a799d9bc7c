package target

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/iscsi"
	"github.com/cask-storage/cask/pkg/scsi"
)

// conn is one TCP connection, and the session on it once a login succeeded.
type conn struct {
	t   *Target
	nc  net.Conn
	rd  *iscsi.Reader
	ctx context.Context // ends with the connection

	// Set by the reader before the writer needs them.
	params params
	sess   *session // nil in discovery
	login  *login
	statSN uint32 // used by the writer, once it runs

	// Used by the reader only, for text requests and answers of several PDUs.
	textTTT uint32 // tag of the answer
	text    []byte // rest of the answer
	request []byte // the request so far

	running   sync.WaitGroup // tasks that run
	flushing  atomic.Int64   // when the writer began to write to the socket; 0: it does not
	lastHeard atomic.Int64   // when the last PDU came
	pinged    atomic.Int64   // when the unanswered ping was sent; 0: there is none
	full      atomic.Bool    // in the full feature phase
	wake      chan struct{}  // capacity 1: there is something for the writer
	quit      chan struct{}  // closed by the reader: the writer must end
	ended     chan struct{}  // closed by the writer

	mu       sync.Mutex
	expCmdSN iscsi.Serial
	busy     int // commands in the CmdSN window
	free     []*command
	slots    []*command // by tag
	byITT    map[uint32]*command
	out      []*command                // for the writer
	waiting  []*command                // for memory
	bytes    int                       // of data buffers, see Bounds in the package doc
	holders  [scsi.AccessWrite + 1]int // commands that have memory, by Task.Access
	ping     bool                      // the writer must send one
	farewell iscsi.AsyncEvent          // the writer must send it; 0: none
	rejects  []*iscsi.Error            // at most one for each command
	closing  bool
	why      error // first reason to close
}

func newConn(t *Target, nc net.Conn) *conn {
	c := &conn{t: t, nc: nc, params: defaultParams(), byITT: map[uint32]*command{},
		rd:   iscsi.NewReader(nc, iscsi.Options{Role: iscsi.Target, MaxData: loginData, Buffer: readBuffer}),
		wake: make(chan struct{}, 1), quit: make(chan struct{}), ended: make(chan struct{})}
	c.lastHeard.Store(t.now.Load())
	return c
}

// Abort closes the socket. The reader notices and cleans up.
func (c *conn) Abort() { _ = c.nc.Close() }

// remote is the initiator's address.
func (c *conn) remote() string { return c.nc.RemoteAddr().String() }

// Settled reports whether a login to a node succeeded. Discovery sessions do not count:
// new connections may replace them.
func (c *conn) Settled() bool { return c.full.Load() && c.sess != nil }

// serve runs the connection: it is the reader, and owns the writer. It returns when
// both have ended and the devices have completed what was submitted.
func (c *conn) serve(ctx context.Context) {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { c.endSession(ErrClosed) })
	defer stop()
	err := c.handshake()
	if err == nil {
		c.full.Store(true)
		go c.write() // owner: this reader, which waits for c.ended
		err = c.read()
	} else {
		close(c.ended)
	}
	c.finish(err)
	c.abortAll()
	c.running.Wait()
	if c.sess != nil {
		c.t.end(c.sess)
	}
}

// finish ends the writer, which first sends what is queued, and closes the socket.
func (c *conn) finish(err error) {
	c.mu.Lock()
	if c.why == nil {
		c.why = err
	}
	why := c.why
	var fault *iscsi.Error
	if errors.As(err, &fault) && !c.closing {
		c.rejects = append(c.rejects, fault)
	}
	c.mu.Unlock()
	level := slog.LevelWarn
	if errors.Is(why, io.EOF) || errors.Is(why, errLoggedOut) || errors.Is(why, ErrClosed) {
		level = slog.LevelDebug
	}
	c.t.log.Log(c.ctx, level, "iscsi target: connection ended", "from", c.remote(), "err", why)
	tell := fault != nil || errors.Is(err, errLoggedOut) || errors.Is(err, os.ErrDeadlineExceeded)
	if tell {
		_ = c.nc.SetDeadline(time.Now().Add(lingerTime))
	} else {
		_ = c.nc.Close()
	}
	close(c.quit)
	<-c.ended
	if tell {
		c.linger()
	}
	_ = c.nc.Close()
}

// linger waits, for a limited time, until the initiator closes. Otherwise data that the
// initiator still sends would reset the connection before it has read the last PDUs.
func (c *conn) linger() {
	if half, ok := c.nc.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(c.nc, int64(c.t.cfg.Limits.Segment)))
	}
}

// read takes PDUs until the connection ends.
func (c *conn) read() error {
	for {
		p, err := c.rd.Next()
		if err != nil {
			return err
		}
		c.lastHeard.Store(c.t.now.Load())
		switch p.Opcode() {
		case iscsi.OpCommand:
			err = c.receive(p)
		case iscsi.OpDataOut:
			err = c.receiveData(p)
		case iscsi.OpNopOut:
			err = c.nop(p)
		case iscsi.OpTask:
			err = c.manageTasks(p)
		case iscsi.OpText:
			err = c.answerText(p)
		case iscsi.OpLogout:
			err = c.logout(p)
		case iscsi.OpSNACK:
			err = p.Fault(iscsi.ReasonSNACK, "SNACK at error recovery level 0")
		default:
			err = p.Fault(iscsi.ReasonProtocol, "%v in the full feature phase", p.Opcode())
		}
		if err != nil {
			return err
		}
	}
}

// errLoggedOut ends a connection after a logout.
var errLoggedOut = errors.New("logged out")

// endSession ends the session. The writer tells the initiator, if that still reads.
func (c *conn) endSession(why error) {
	c.mu.Lock()
	if c.why == nil {
		c.why = why
	}
	c.farewell = iscsi.AsyncDropSession
	c.mu.Unlock()
	// This wakes the reader. The writer still has lingerTime.
	_ = c.nc.SetReadDeadline(time.Now())
	_ = c.nc.SetWriteDeadline(time.Now().Add(lingerTime))
}

func (c *conn) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}
