package snapshotio

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/cask-storage/cask/pkg/accept"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

const (
	maxConns   = 64 * atOnce      // for 64 copies that read as fast as they can
	maxAnswers = 64               // that are being made or sent
	idle       = 30 * time.Second // then the server closes a connection
	answer     = 10 * time.Second
	role       = "snapshots" // what peer.Identity has in place of a replica
)

// Server serves the snapshots of a volume.
type Server struct {
	Volume string
	Keys   peer.Keys // of the volume
	// Read fills p from byte off of a snapshot.
	Read    func(ctx context.Context, seq history.Seq, p []byte, off uint64) error
	Changed volume.Lister
	// Allocated lists what may not read as zeroes in a snapshot. If it is nil, Changed answers.
	Allocated func(ctx context.Context, seq history.Seq, from uint64) (volume.Page, error)
	// Yield runs the answer to a read that no application waits for. If it is nil, none waits.
	Yield func(ctx context.Context, answer func() error) error
	Log   *slog.Logger
	// Remote says that it reads from an object store. A request then ends when its reader has left,
	// so that those which were given up during an outage do not use up maxAnswers.
	Remote bool

	answers *semaphore.Weighted
}

// conn is a copy's connection.
type conn struct {
	net.Conn
	proven atomic.Bool
}

// Settled reports whether the client has proved that it may read.
func (c *conn) Settled() bool { return c.proven.Load() }

// Abort closes the socket.
func (c *conn) Abort() { c.Close() }

// Serve answers requests on l until ctx ends.
func (s Server) Serve(ctx context.Context, l net.Listener) error {
	s.answers = semaphore.NewWeighted(maxAnswers)
	g := accept.NewGroup[*conn](accept.Config{Name: "server of snapshots", Log: s.Log, Most: maxConns})
	return g.Serve(ctx, l, accept.Handler[*conn]{Open: func(nc net.Conn) *conn { return &conn{Conn: nc} }, Run: s.run})
}

func (s Server) run(ctx context.Context, c *conn) {
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	defer c.Close()
	p, err := s.Keys.ForSnapshots().Accept(ctx, c.Conn, peer.Identity{Volume: s.Volume, Replica: role})
	if err != nil {
		s.Log.Warn("a reader of snapshots is refused", "from", c.RemoteAddr(), "err", err)
		return
	}
	c.proven.Store(true)
	if s.Remote {
		s.replyUntilLeft(ctx, c, p)
		return
	}
	for {
		if err := p.SetReadDeadline(time.Now().Add(idle)); err != nil {
			return
		}
		if m, err := p.Receive(); err != nil || !valid(m) || s.replyInTurn(ctx, p, m) != nil {
			return
		}
	}
}

// replyUntilLeft goes on receiving while it answers, and so notices the end of the connection.
func (s Server) replyUntilLeft(ctx context.Context, c *conn, p *peer.Conn) {
	ctx, leave := context.WithCancel(ctx)
	requests := make(chan replication.Message)
	var receiving sync.WaitGroup
	defer receiving.Wait()
	defer c.Close()
	defer leave()
	receiving.Go(func() { // ends with the connection
		defer leave()
		for m, err := p.Receive(); err == nil && valid(m); m, err = p.Receive() {
			select {
			case requests <- m:
			case <-ctx.Done():
				return
			}
		}
	})
	for {
		select {
		case m := <-requests:
			if s.replyInTurn(ctx, p, m) != nil {
				return
			}
		case <-ctx.Done():
			return
		case <-time.After(idle):
			return
		}
	}
}

// valid reports whether m asks about a snapshot. The volume itself cannot be read here.
func valid(m replication.Message) bool {
	return m.Extent.Off <= math.MaxInt64 && (m.Type == replication.Changed && m.Seq != 0 ||
		m.Type == replication.Read && m.Base != 0 && m.Extent.Len > 0 && m.Extent.Len <= replication.MaxData)
}

func (s Server) reply(ctx context.Context, p *peer.Conn, m replication.Message) error {
	if err := s.answers.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.answers.Release(1)
	r, err := s.answer(ctx, m)
	if err != nil {
		r = refusal(err)
	}
	r.ID = m.ID
	return errors.Join(p.SetWriteDeadline(time.Now().Add(answer)), p.Send([]replication.Message{r}))
}

func (s Server) answer(ctx context.Context, m replication.Message) (replication.Message, error) {
	if m.Type == replication.Changed && m.Flags&replication.FlagAllocated != 0 && s.Allocated != nil {
		page, err := s.Allocated(ctx, m.Seq, m.Extent.Off)
		return replication.Message{Type: replication.Extents, Flags: replication.FlagAllocated, Extents: page.Extents, Extent: block.Extent{Off: page.Next}}, err
	}
	if m.Type == replication.Changed {
		page, err := s.Changed(ctx, store.Span{Since: m.Base, Snapshot: m.Seq}, m.Extent.Off)
		return replication.Message{Type: replication.Extents, Extents: page.Extents, Extent: block.Extent{Off: page.Next}}, err
	}
	p := make([]byte, m.Extent.Len)
	if err := s.Read(ctx, m.Base, p, m.Extent.Off); err != nil || replication.Zero(p) {
		return replication.Message{Type: replication.Data}, err
	}
	return replication.Message{Type: replication.Data, Bufs: [][]byte{p}}, nil
}

func refusal(err error) replication.Message {
	r := replication.Message{Type: replication.Done, Code: replication.ErrIO, Text: err.Error()}
	if errors.Is(err, volume.ErrNoSnapshot) {
		r.Code = replication.ErrNoSnapshot
	} else if errors.Is(err, block.ErrMedium) {
		r.Code = replication.ErrMedium
	}
	return r
}
