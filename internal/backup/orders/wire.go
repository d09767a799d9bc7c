package orders

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/accept"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const (
	exchangeTime = 2 * time.Second
	maxConns     = 16
)

var identity = peer.Identity{Volume: Command, Replica: KeyDir}

// Send gives a mover an order, and returns its report. With nil it only asks.
func Send(ctx context.Context, address string, keys peer.Keys, o *Order) (r Report, err error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTime)
	defer cancel()
	c, err := keys.Dial(ctx, address, identity)
	if err != nil {
		return r, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := write(c, o); err != nil {
		return r, err
	}
	err = read(c, &r)
	return r, err
}

// Server takes orders.
type Server struct {
	Keys peer.Keys
	// Take must not wait. Its argument is nil if the operator only asks.
	Take func(*Order) Report
	Log  *slog.Logger
}

type conn struct {
	net.Conn
	proven atomic.Bool
}

// Settled reports whether the client has proved that it has the key.
func (c *conn) Settled() bool { return c.proven.Load() }

// Abort closes the socket.
func (c *conn) Abort() { c.Close() }

// Serve answers on l until ctx ends.
func (s Server) Serve(ctx context.Context, l net.Listener) error {
	g := accept.NewGroup[*conn](accept.Config{Name: "server of orders", Log: s.Log, Most: maxConns})
	return g.Serve(ctx, l, accept.Handler[*conn]{
		Open: func(nc net.Conn) *conn { return &conn{Conn: nc} },
		Run: func(ctx context.Context, c *conn) {
			defer c.Close()
			if err := s.answer(ctx, c); err != nil {
				s.Log.Warn("an order was not taken", "from", c.RemoteAddr(), "err", err)
			}
		},
	})
}

func (s Server) answer(ctx context.Context, c *conn) error {
	p, err := s.Keys.Accept(ctx, c.Conn, identity)
	if err != nil {
		return err
	}
	c.proven.Store(true)
	if err := p.SetDeadline(time.Now().Add(exchangeTime)); err != nil {
		return err
	}
	var o *Order
	if err := read(p, &o); err != nil {
		return err
	}
	return write(p, s.Take(o))
}

func write(c *peer.Conn, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if len(text) > replication.MaxData {
		return fmt.Errorf("the message has %d bytes, and the limit is %d; give the claims fewer labels", len(text), replication.MaxData)
	}
	return c.Send([]replication.Message{{Type: replication.Data, Extent: block.Extent{Len: uint64(len(text))}, Bufs: [][]byte{text}}})
}

func read(c *peer.Conn, into any) error {
	m, err := c.Receive()
	if err != nil {
		return err
	}
	if m.Type != replication.Data || len(m.Bufs) != 1 {
		return fmt.Errorf("unexpected message: %v", &m)
	}
	defer m.Own.Free()
	return json.Unmarshal(m.Bufs[0], into)
}
