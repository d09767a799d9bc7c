// Package gate is the only way to the NFS server of a share. It admits nodes that prove the key and
// name an ID of its list, and plain NFS from some address ranges.
//
// # Fencing
//
// Restrict returns when the server has answered the last request of each client that is no longer
// listed, so nothing of such a client is written later. A server that has dropped a request is
// waited for no longer than drainTimeout.
//
// # Concurrency
//
// Methods may be called from any goroutine. Each connection has two goroutines, which the Serve
// method that accepted it waits for.
package gate

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/share/link"
	"github.com/cask-storage/cask/pkg/accept"
)

const (
	maxNodeConns  = 1024
	maxPlainConns = 256
	drainTimeout  = time.Minute
	maxStartWait  = 2 * time.Second // less than a handshake may take
)

// The server tells by the source address who is calling.
var (
	NodeAddress  = netip.MustParseAddr("127.0.0.1")
	PlainAddress = netip.MustParseAddr("127.0.0.2")
)

// Clients maps the ID of each client to its node.
type Clients map[string]string

// Options are a Gate's.
type Options struct {
	Share  link.Share
	Server string         // address of the NFS server, on loopback
	Allow  []netip.Prefix // for plain NFS
	Log    *slog.Logger
}

// Gate admits clients.
type Gate struct {
	opt     Options
	refused atomic.Uint64

	mu         sync.Mutex
	generation uint32
	started    chan struct{} // closed while generation is not 0
	clients    Clients
	sessions   map[*session]bool
}

// session is one connection.
type session struct {
	net.Conn
	client  link.Hello // zero for plain NFS
	settled atomic.Bool
	done    chan struct{}
}

func newSession(c net.Conn) *session { return &session{Conn: c, done: make(chan struct{})} }

// Settled implements accept.Conn.
func (s *session) Settled() bool { return s.settled.Load() }

// Abort implements accept.Conn.
func (s *session) Abort() { s.Close() }

// New returns a gate that admits no client yet.
func New(o Options) *Gate {
	return &Gate{opt: o, started: make(chan struct{}), sessions: map[*session]bool{}}
}

// SetGeneration says which NFS server runs; 0 is none.
func (g *Gate) SetGeneration(generation uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.generation == 0 && generation != 0:
		close(g.started)
	case g.generation != 0 && generation == 0:
		g.started = make(chan struct{})
	}
	g.generation = generation
}

// awaitServer keeps a node from asking again at once. The handshakes of all nodes would take the CPU
// from a server that starts.
func (g *Gate) awaitServer(ctx context.Context) {
	g.mu.Lock()
	started := g.started
	g.mu.Unlock()
	select {
	case <-started:
	case <-ctx.Done():
	case <-time.After(maxStartWait):
	}
}

// Admit replaces the list of clients. Call Restrict first.
func (g *Gate) Admit(clients Clients) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.clients = maps.Clone(clients)
}

// Restrict fences all clients but these. It admits none.
func (g *Gate) Restrict(ctx context.Context, to Clients) error {
	for _, s := range g.cutAllBut(to) {
		select {
		case <-s.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (g *Gate) cutAllBut(to Clients) (cut []*session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.clients, func(id, node string) bool { return to[id] != node })
	for s := range g.sessions {
		if s.client.ID != "" && !g.clients.has(s.client) {
			s.Close()
			cut = append(cut, s)
		}
	}
	return cut
}

func (c Clients) has(h link.Hello) bool { return h.ID != "" && h.Node != "" && c[h.ID] == h.Node }

// Counts are for metrics.
type Counts struct {
	Connections int
	Refused     uint64
}

// Counts returns the present ones.
func (g *Gate) Counts() Counts {
	g.mu.Lock()
	defer g.mu.Unlock()
	return Counts{len(g.sessions), g.refused.Load()}
}

// ServeNodes accepts nodes until ctx ends.
func (g *Gate) ServeNodes(ctx context.Context, l net.Listener) error {
	return g.serve(ctx, l, maxNodeConns, g.serveNode)
}

// ServePlain accepts plain NFS until ctx ends.
func (g *Gate) ServePlain(ctx context.Context, l net.Listener) error {
	return g.serve(ctx, l, maxPlainConns, g.servePlain)
}

func (g *Gate) serve(ctx context.Context, l net.Listener, limit int, run func(context.Context, *session)) error {
	group := accept.NewGroup[*session](accept.Config{Name: "share", Log: g.opt.Log, Most: limit, Closed: net.ErrClosed})
	err := group.Serve(ctx, l, accept.Handler[*session]{Open: newSession, Run: func(ctx context.Context, s *session) {
		defer close(s.done)
		defer g.leave(s)
		defer s.Close()
		defer context.AfterFunc(ctx, s.Abort)()
		run(ctx, s)
	}})
	if ctx.Err() != nil {
		return nil //nolint:nilerr // a shutdown is no failure
	}
	return err
}

func (g *Gate) serveNode(ctx context.Context, s *session) {
	c, hello, err := g.opt.Share.Accept(ctx, s.Conn)
	if err != nil {
		g.refuse(s, err)
		return
	}
	verdict := g.enterNode(ctx, s, hello)
	if verdict.Refusal != "" {
		g.refuse(s, errors.New(verdict.Refusal))
	}
	if link.Answer(c, verdict) == nil && verdict.Generation != 0 && !hello.Probe {
		g.forward(ctx, c, NodeAddress)
	}
}

func (g *Gate) enterNode(ctx context.Context, s *session, hello link.Hello) link.Verdict {
	g.awaitServer(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.clients == nil:
		return link.Verdict{}
	case !g.clients.has(hello):
		return link.Verdict{Refusal: "this attachment is not among the clients of the Volume, or is fenced"}
	case !hello.Probe:
		s.client, g.sessions[s] = hello, true
		s.settled.Store(true)
	}
	return link.Verdict{Generation: g.generation}
}

func (g *Gate) servePlain(ctx context.Context, s *session) {
	from, _ := netip.ParseAddrPort(s.RemoteAddr().String()) // what cannot be parsed is in no range
	if !slices.ContainsFunc(g.opt.Allow, func(p netip.Prefix) bool { return p.Contains(from.Addr().Unmap().WithZone("")) }) {
		g.refuse(s, errors.New("its address is not in nfsAllow"))
		return
	}
	g.mu.Lock()
	serving := g.generation != 0
	g.sessions[s] = true
	g.mu.Unlock()
	if s.settled.Store(true); serving {
		g.forward(ctx, s.Conn, PlainAddress)
	}
}

// refuse logs ever more rarely, so that no peer can fill the log.
func (g *Gate) refuse(s *session, why error) {
	if n := g.refused.Add(1); n <= 8 || n&(n-1) == 0 {
		g.opt.Log.Warn("a connection is refused", "from", s.RemoteAddr(), "why", why, "total", n)
	}
}

func (g *Gate) leave(s *session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.sessions, s)
}
