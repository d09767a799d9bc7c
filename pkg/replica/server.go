package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/accept"
	"github.com/cask-storage/cask/pkg/internal/rawio"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// Limits of what other processes can make a Server hold, and its timeouts.
const (
	maxConns   = 16
	inboxBytes = 24 << 20 // for each connection; more than a target's backlog
	outBytes   = 16 << 20 // for each connection; the reader waits beyond it
	idle       = 10 * time.Second
	workers    = 16
	lingerOpen = time.Minute     // a replica that cannot open its store reports that for so long
	lingerFail = 2 * time.Second // a replica that fails later
	endFailed  = 5 * time.Second // after that, a failed replica must have ended
)

// Server runs a replica behind TCP connections.
type Server struct {
	mu    sync.Mutex // held around Core.Handle
	core  *Core
	tasks chan func()
	soon  chan bool // capacity 1: CatchUp must be called, at once if true
	log   *slog.Logger
	peers peers
	late  chan struct{} // closed when a failed replica should have ended
	self  peer.Identity

	waiting atomic.Int64 // messages that no worker has taken yet
	scrubs  scrubRequest
	reports reportRequest

	conns *accept.Group[*conn]
	last  ConnID // given in Group.Open, one at a time
}

// conn is a target's connection.
type conn struct {
	nc      net.Conn
	id      ConnID
	greeted atomic.Bool
}

// Settled reports whether the other side has authenticated, if it must, and uses our
// protocol.
func (c *conn) Settled() bool { return c.greeted.Load() }

// Abort closes the socket. The reader notices.
func (c *conn) Abort() { c.nc.Close() }

// NewServer opens the replica. It sets cfg.Run, cfg.Soon and cfg.Peers itself.
func NewServer(cfg Config) *Server {
	s := &Server{tasks: make(chan func(), 256), soon: make(chan bool, 1), late: make(chan struct{}), log: cfg.logger(), self: peer.Identity(cfg.Identity)}
	s.peers.keys = cfg.Keys
	s.conns = accept.NewGroup[*conn](accept.Config{Name: "replica", Log: s.log, Most: maxConns})
	s.peers.locked = func(f func()) {
		s.mu.Lock()
		defer s.mu.Unlock()
		f()
	}
	cfg.Peers = &s.peers
	cfg.Run = func(f func()) { s.tasks <- f }
	cfg.Soon = func(now bool) {
		select {
		case s.soon <- now:
		default:
		}
	}
	s.core = Open(cfg)
	s.core.latencies = newLatencies(cfg.Identity)
	s.log.Info("replica opened", "state", s.core.String())
	return s
}

// Ready returns nil while the replica works, else the reason why it does not.
func (s *Server) Ready() error { return s.core.Err() }

// Describe describes the replica in one line.
func (s *Server) Describe() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.String()
}

// Serve answers targets on l until ctx ends. Then it closes the replica cleanly. If the
// replica fails, Serve returns the reason. It does not wait then for calls of the store
// or the kernel that never end, because there is nothing left to save. The process must
// end, too.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	ended := make(chan error, 1)
	go func() { ended <- s.run(ctx, l) }() // ends with ctx, or with the process
	select {
	case err := <-ended:
		return err
	case <-s.late:
		return fmt.Errorf("the replica has failed, and a call of its store does not end: %w", s.core.Err())
	}
}

func (s *Server) run(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.peers.start(ctx)
	var wg, pool sync.WaitGroup
	for range workers {
		pool.Go(func() { // ends when Serve closes tasks
			for f := range s.tasks {
				f()
			}
		})
	}
	wg.Go(func() { // ends with ctx
		s.watch(ctx)
		if s.core.Err() != nil {
			time.AfterFunc(endFailed, func() { close(s.late) })
		}
		cancel()
	})
	wg.Go(func() { s.scrub(ctx) })   // ends with ctx
	wg.Go(func() { s.catchUp(ctx) }) // ends with ctx

	wg.Go(func() { s.watchRoom(ctx) }) // ends with ctx
	err := s.conns.Serve(ctx, rawio.Listener(l), accept.Handler[*conn]{Open: s.open, Run: s.serve})
	cancel()
	wg.Wait()
	s.peers.close()
	close(s.tasks)
	pool.Wait()
	failed := s.core.Err()
	return errors.Join(failed, err, s.core.Close())
}

// watch returns when ctx is done or, after some time to tell targets, when the replica
// has failed.
func (s *Server) watch(ctx context.Context) {
	linger := lingerFail
	if s.core.Err() != nil {
		linger = lingerOpen
	}
	select {
	case <-ctx.Done():
		return
	case <-s.core.broke:
	}
	select {
	case <-ctx.Done():
	case <-time.After(linger):
	}
}

func (s *Server) open(nc net.Conn) *conn {
	s.last++
	return &conn{nc: nc, id: s.last}
}

// serve runs one connection, after the other side has authenticated.
func (s *Server) serve(ctx context.Context, c *conn) {
	defer context.AfterFunc(ctx, c.Abort)()
	defer c.nc.Close()
	pc, err := s.peers.keys.Accept(ctx, c.nc, s.self)
	if err == nil {
		c.greeted.Store(true)
		err = s.handle(c.id, pc)
	}
	level := slog.LevelDebug
	if err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, io.EOF) {
		level = slog.LevelWarn
	}
	s.log.Log(ctx, level, "connection ended", "connection", c.id, "from", c.nc.RemoteAddr().String(), "err", err)
}

// handle handles the messages of a connection. It has three goroutines: a reader (this
// one), a worker that handles messages in order, and a writer.
func (s *Server) handle(id ConnID, c *peer.Conn) error {
	in, out := newQueue(inboxBytes), newQueue(outBytes)
	in.waiting = &s.waiting
	var worker, writer sync.WaitGroup
	writer.Go(func() { // ends when out is closed, or writing fails
		write(c, out)
		c.Close()
	})
	worker.Go(func() { // ends when in is closed
		s.work(id, in, out)
		out.close()
	})
	err := s.read(id, c, in, out)
	in.close()
	worker.Wait()
	for len(in.take(maxBatch)) > 0 { // what the worker has left
	}
	if s.core.Current(id) { // other connections must not wait for a store that waits for space
		s.mu.Lock()
		s.core.Ended(id)
		s.mu.Unlock()
	}
	writer.Wait()
	return err
}

// read takes messages from the connection.
func (s *Server) read(id ConnID, c *peer.Conn, in, out *queue) error {
	var quiet quietTimer
	for in.room() && out.room() {
		now := time.Now()
		if err := c.SetReadDeadline(now.Add(idle)); err != nil {
			return err
		}
		m, err := c.Receive()
		if err != nil {
			return err
		}
		if err := s.refuseWhileFull(&m, out); err != nil {
			return err
		}
		if quiet.expired(now, m.Type) {
			s.forgetTailSoon()
		}
		if m.Type == replication.Ping && s.core.Current(id) && s.core.Err() == nil {
			// A lease must not wait for a slow transaction group.
			out.put(replication.Message{Type: replication.Pong, ID: m.ID, Flags: s.scrubs.answer(m.Flags), Bufs: s.answerReport(m.Flags)})
			continue
		}
		in.put(m)
	}
	return nil
}

// forgetTailSoon does not wait for Handle, because the reader answers pings.
func (s *Server) forgetTailSoon() {
	select {
	case s.tasks <- func() { s.peers.locked(s.core.ForgetTail) }:
	default: // the replica is not idle
	}
}

// work handles messages in order, in batches.
func (s *Server) work(id ConnID, in, out *queue) {
	for {
		ms := in.take(maxBatch)
		if len(ms) == 0 {
			return
		}
		s.mu.Lock()
		ok := s.core.Handle(id, ms, out.put)
		s.mu.Unlock()
		if !ok {
			in.close()
			return
		}
		s.slowDown()
	}
}

// slowStep is the longest wait of slowDown.
const slowStep = 4 * time.Millisecond

// slowDown keeps a host from writing faster than the store. What may be pending would always be
// full then, and could not bridge a pause of the disk.
func (s *Server) slowDown() {
	if batchEnded := s.core.behind(); batchEnded != nil {
		select {
		case <-batchEnded:
		case <-time.After(slowStep):
		}
	}
}

// write sends replies.
func write(c *peer.Conn, out *queue) {
	for {
		ms := out.take(maxBatch)
		if len(ms) == 0 {
			return
		}
		var err error
		if err = c.SetWriteDeadline(time.Now().Add(3 * idle)); err == nil {
			err = c.Send(ms)
		}
		for i := range ms {
			ms[i].Own.Free()
		}
		if err != nil {
			out.close()
			return
		}
	}
}

// gather is how long an acknowledged write waits for others, so that the store gets
// them in one batch. A host that sends one write after the other sends about ten in
// this time.
const gather = 3 * time.Millisecond

// catchUp has the store apply what was acknowledged, until ctx ends.
func (s *Server) catchUp(ctx context.Context) {
	t := time.NewTimer(gather)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-s.soon:
			if now {
				runtime.Gosched() // the acknowledgement is sent first
				s.core.CatchUp()
				continue
			}
			t.Reset(gather)
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			s.core.CatchUp()
		}
	}
}
