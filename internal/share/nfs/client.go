package nfs

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// ErrClosed means that the client's context has ended.
var ErrClosed = errors.New("the NFS client is closed")

const (
	retryInterval = 100 * time.Millisecond
	renewInterval = 2 * time.Second // a share's lease lasts 10 s
)

// Options are a Client's.
type Options struct {
	// Dial connects to the server. It is called again after an error.
	Dial func(context.Context) (net.Conn, error)
	// Owner identifies the client to the server. A second client with the same one ends the first.
	Owner string
	// Reclaim gets back what was open or locked in an earlier epoch. After a transient error it is
	// called again.
	Reclaim func(Call) error
	Log     *slog.Logger
}

// Client has one session with a server.
type Client struct {
	opt  Options
	ctx  context.Context
	boot uint64
	xid  atomic.Uint32
	wake chan struct{} // capacity 1: there is a new connection

	dialing sync.Mutex
	conn    atomic.Pointer[conn] // replaced under dialing

	state     sync.RWMutex // shared by attempts
	session   *session     // nil at first
	reclaimed Epoch
}

// New returns a client, which connects when it is first used. When ctx ends, all calls fail.
func New(ctx context.Context, o Options) *Client {
	return &Client{opt: o, ctx: ctx, boot: rand.Uint64(), wake: make(chan struct{}, 1)}
}

// Do runs attempt until it returns an error that is not transient, or nil.
func (c *Client) Do(attempt func(Call) error) error {
	for {
		s, err := c.try(attempt)
		switch {
		case errors.Is(err, errSession):
			err = c.replaceSession(s)
		case asksToWait(err):
			err = c.pause()
		default:
			return err
		}
		if err != nil {
			return err
		}
	}
}

// Run is Do for one compound, as root.
func (c *Client) Run(ops ...Op) error { return c.Do(func(call Call) error { return call.Run(ops...) }) }

func (c *Client) try(attempt func(Call) error) (*session, error) {
	c.state.RLock()
	defer c.state.RUnlock()
	if c.session == nil {
		return nil, errSession
	}
	return c.session, attempt(c.callIn(c.session))
}

func (c *Client) callIn(s *session) Call { return Call{Epoch: s.epoch, client: c, session: s} }

func (c *Client) replaceSession(lost *session) error {
	c.state.Lock()
	defer c.state.Unlock()
	for failures := 0; c.session == lost; failures++ {
		err := c.establish()
		if err != nil && failures%100 == 10 {
			c.opt.Log.Warn("cannot establish an NFS session; trying again", "err", err)
		}
		if err != nil && c.pause() != nil {
			return ErrClosed
		}
	}
	return nil
}

func (c *Client) establish() error {
	s := new(session)
	var sequence uint32
	if _, err := c.send(User{}, exchangeID(c.opt.Owner, c.boot, &s.epoch, &sequence)); err != nil {
		return err
	}
	if _, err := c.send(User{}, createSession(s, sequence)); err != nil {
		return err
	}
	for s.epoch != c.reclaimed {
		err := c.reclaim(c.callIn(s))
		if asksToWait(err) {
			err = c.pause()
		}
		if err != nil {
			return err
		}
	}
	c.session = s
	return nil
}

func (c *Client) reclaim(call Call) error {
	if err := c.opt.Reclaim(call); err != nil {
		return err
	}
	err := call.Run(Op{code: opReclaimComplete, args: func(e *encoder) { e.flag(false) }})
	if err != nil && !errors.Is(err, errCompleteAlready) {
		return err
	}
	c.reclaimed = call.Epoch
	return nil
}

// send repeats a compound until it has a reply.
func (c *Client) send(as User, ops ...Op) (int, error) {
	for {
		conn, err := c.connect()
		if err != nil {
			return 0, err
		}
		if reply := conn.exchange(c.xid.Add(1), encodeCall(as, ops)); reply != nil {
			defer reply.Free()
			return decodeReply(reply.B, ops)
		}
	}
}

func (c *Client) connect() (*conn, error) {
	c.dialing.Lock()
	defer c.dialing.Unlock()
	old := c.conn.Load()
	if old != nil && !old.isBroken() && c.ctx.Err() == nil {
		return old, nil
	}
	for first := old == nil; ; first = false {
		if c.ctx.Err() != nil || !first && c.pause() != nil {
			return nil, ErrClosed
		}
		if nc, err := c.opt.Dial(c.ctx); err == nil {
			c.conn.Store(newConn(nc))
			select {
			case c.wake <- struct{}{}:
			default:
			}
			return c.conn.Load(), nil
		}
	}
}

func (c *Client) pause() error {
	select {
	case <-c.ctx.Done():
		return ErrClosed
	case <-time.After(retryInterval):
		return nil
	}
}

// KeepLease renews the lease until the client's context ends, and then closes the connection. It
// reconnects at once, so that an idle client does not prolong the server's grace period.
func (c *Client) KeepLease() {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(c.closeAtEnd) // ends with the context
	for !errors.Is(c.Run(), ErrClosed) {
		select {
		case <-c.conn.Load().broken:
		case <-c.wake:
		case <-time.After(renewInterval):
		}
	}
}

func (c *Client) closeAtEnd() {
	<-c.ctx.Done()
	c.dialing.Lock()
	defer c.dialing.Unlock()
	if conn := c.conn.Load(); conn != nil {
		conn.Close()
		<-conn.broken
	}
}

// Leave makes the server forget the client, with its locks. It returns when the client's context
// has ended, and calls left before that if the server has answered.
func (c *Client) Leave(left func()) {
	c.state.Lock()
	defer c.state.Unlock()
	if s := c.session; s != nil { // a server that refuses has forgotten it already
		_, _ = c.send(User{}, Op{code: opDestroySession, args: func(e *encoder) { e.fixed(s.id[:]) }})
		_, _ = c.send(User{}, Op{code: opDestroyClientID, args: func(e *encoder) { e.u64(uint64(s.epoch)) }})
	}
	left()
	<-c.ctx.Done()
}
