package target

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/accept"
	"github.com/cask-storage/cask/pkg/scsi"
)

var (
	// ErrClosed is returned by the methods of a closed Target.
	ErrClosed = errors.New("iscsi target is closed")
	// ErrNotAdmitted is what Config.Admit returns, wrapped, for an initiator that
	// must not use the node.
	ErrNotAdmitted = errors.New("initiator is not admitted")
	// ErrReplaced is what Config.Locate returns, wrapped, for a node that another
	// one has replaced.
	ErrReplaced = errors.New("node was replaced")
)

// errRemoved ends the sessions of a node that was removed.
var errRemoved = errors.New("the node was removed")

// Target is a network entity that serves nodes.
type Target struct {
	cfg   Config
	log   *slog.Logger
	conns *accept.Group[*conn]
	clock accept.Clock
	now   atomic.Int64 // clock, advanced by Target.enforce

	mu       sync.Mutex
	nodes    map[string]*node
	sessions map[sessionKey]*session
	lastTSIH uint16
}

// New creates a Target that serves nothing yet.
func New(cfg Config) (*Target, error) {
	cfg.Limits.setDefaults()
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if cfg.Admit == nil {
		cfg.Admit = func(context.Context, string, string) error { return nil }
	}
	if cfg.Auth == nil {
		cfg.Auth = func(string, string) (*Auth, error) { return nil, nil }
	}
	log := logs.Of(cfg.Log, cfg.Logf)
	t := &Target{cfg: cfg, log: log, clock: accept.NewClock(), nodes: map[string]*node{}, sessions: map[sessionKey]*session{},
		conns: accept.NewGroup[*conn](accept.Config{Name: "iscsi target", Log: log,
			Most: cfg.Limits.Connections, Closed: ErrClosed, Interval: tickInterval, After: gotune.NextTick})}
	t.now.Store(t.clock.At(time.Now()))
	return t, nil
}

// AddNode starts to serve n.
func (t *Target) AddNode(n Node) error {
	nd, err := newNode(n)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.conns.Closed():
		return ErrClosed
	case t.nodes[n.Name] != nil:
		return fmt.Errorf("iscsi target: node %q is already served", n.Name)
	case len(t.nodes) >= maxNodes:
		return fmt.Errorf("iscsi target: node %q: more than %d nodes", n.Name, maxNodes)
	}
	t.nodes[n.Name] = nd
	return nil
}

// RemoveNode ends the sessions of a node. It waits until the devices have completed
// what they submitted, or ctx is done.
func (t *Target) RemoveNode(ctx context.Context, name string) error {
	t.mu.Lock()
	nd := t.nodes[name]
	delete(t.nodes, name)
	t.mu.Unlock()
	if nd == nil {
		return nil
	}
	return dropAll(ctx, t.sessionsOf(nd), errRemoved)
}

// Resized tells the initiators of a node at once that sizes of its units have changed.
func (t *Target) Resized(name string) {
	if nd := t.lookup(name); nd != nil {
		nd.units.Resized()
	}
}

// SetAccess changes the asymmetric access state of a node's port.
func (t *Target) SetAccess(name string, s scsi.AccessState) {
	if nd := t.lookup(name); nd != nil {
		nd.units.SetAccess(s)
	}
}

// Recheck asks Config.Admit again about every session. It ends those that are no longer
// admitted, and waits until the devices have completed what they submitted. If Admit
// cannot tell, the session stays and Recheck returns an error. After a nil return no
// initiator that Admit refuses is connected, or will be while Admit's answers stay the
// same.
func (t *Target) Recheck(ctx context.Context) error {
	var refused []*session
	var unknown []error
	for _, s := range t.sessionsOf(nil) {
		switch err := t.cfg.Admit(ctx, s.key.initiator, s.key.node); {
		case errors.Is(err, ErrNotAdmitted):
			s.conn.endSession(fmt.Errorf("no longer admitted: %w", err))
			refused = append(refused, s)
		case err != nil:
			unknown = append(unknown, fmt.Errorf("iscsi target: cannot check initiator %s, which stays connected; try again: %w", s.key.initiator, err))
		}
	}
	return errors.Join(dropAll(ctx, refused, nil), errors.Join(unknown...))
}

// dropAll ends sessions and waits for them.
func dropAll(ctx context.Context, ss []*session, why error) error {
	for _, s := range ss {
		if why != nil {
			s.conn.endSession(why)
		}
	}
	for _, s := range ss {
		select {
		case <-s.drained:
		case <-ctx.Done():
			return fmt.Errorf("iscsi target: initiator %s: its commands have not completed yet: %w", s.key.initiator, ctx.Err())
		}
	}
	return nil
}

// SessionInfo describes one initiator's session.
type SessionInfo struct {
	Node      string
	Initiator string
	Remote    string
}

// Sessions lists the sessions, without discovery.
func (t *Target) Sessions() []SessionInfo {
	var out []SessionInfo
	for _, s := range t.sessionsOf(nil) {
		out = append(out, SessionInfo{Node: s.key.node, Initiator: s.key.initiator, Remote: s.conn.remote()})
	}
	return out
}

// Close ends all Serve calls and waits for them. See the package documentation about
// stalled Devices.
func (t *Target) Close() error {
	t.conns.Close()
	return nil
}

func (t *Target) lookup(name string) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[name]
}

// names returns the sorted names of the nodes.
func (t *Target) names() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []string
	for n := range t.nodes {
		out = append(out, n)
	}
	slices.Sort(out)
	return out
}

// advertised returns the address that SendTargets gives to the initiator of nc.
func (t *Target) advertised(nc net.Conn) string {
	if t.cfg.Advertise != "" {
		return t.cfg.Advertise
	}
	return nc.LocalAddr().String()
}
