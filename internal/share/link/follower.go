package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// The time between two probes: after one that has succeeded, and after a failure.
const (
	probeInterval = 2 * time.Second
	retryInterval = 300 * time.Millisecond
)

// State is the result of the last handshake.
type State struct {
	Err   error // nil: connected
	Since time.Time
}

// Follower keeps a node with the newest server of a share. A server on a lost node closes no
// connection, so each probe is a new connection to the share's address.
type Follower struct {
	Share   Share
	Address string
	Client  Hello

	mu         sync.Mutex
	state      State
	generation uint32
	conn       net.Conn // the last of Dial
}

// Dial connects for NFS. All I/O on the connection before fails from then on.
func (f *Follower) Dial(ctx context.Context) (net.Conn, error) {
	c, generation, err := f.Share.dial(ctx, f.Address, f.Client)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.observeLocked(generation, err); err != nil {
		if c != nil {
			c.Close()
		}
		return nil, err
	}
	f.cutLocked()
	f.conn = c
	return c, nil
}

// Await probes until the gate admits the client. When ctx ends, it returns the last failure.
func (f *Follower) Await(ctx context.Context) error {
	for last := error(nil); ; {
		_, err := f.probe(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		if !pause(ctx, retryInterval) {
			return last
		}
	}
}

// Follow probes until ctx ends. It calls resumed when a server answers after another, or after a gap.
func (f *Follower) Follow(ctx context.Context, resumed func()) {
	for wait, seen := probeInterval, f.currentGeneration(); pause(ctx, wait); {
		generation, err := f.probe(ctx)
		if wait = probeInterval; err != nil {
			wait = retryInterval
		} else if generation != seen {
			resumed()
		}
		seen = generation
	}
}

func (f *Follower) currentGeneration() uint32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.generation
}

// probe cuts a connection that leads to an older server. After a gap it does so too, because TCP
// would wait for its next retransmission.
func (f *Follower) probe(ctx context.Context) (uint32, error) {
	hello := f.Client
	hello.Probe = true
	c, generation, err := f.Share.dial(ctx, f.Address, hello)
	if c != nil {
		c.Close()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	stale := generation > f.generation || f.state.Err != nil
	if err := f.observeLocked(generation, err); err != nil {
		return 0, err
	}
	if stale {
		f.cutLocked()
	}
	return generation, nil
}

func (f *Follower) observeLocked(generation uint32, err error) error {
	if err == nil && generation < f.generation {
		err = fmt.Errorf("the server at %s has generation %d, and %d has replaced it", f.Address, generation, f.generation)
	}
	if (err == nil) != (f.state.Err == nil) || f.state.Since.IsZero() {
		f.state.Since = time.Now()
	}
	f.state.Err, f.generation = err, max(f.generation, generation)
	return err
}

func (f *Follower) cutLocked() {
	if f.conn != nil {
		_ = f.conn.SetDeadline(time.Now()) // closing TLS would wait to write
		f.conn = nil
	}
}

// State tells whether the share can be reached.
func (f *Follower) State() State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

// Refused reports whether the gate has answered, and does not admit the client.
func (s State) Refused() bool { return errors.Is(s.Err, ErrRefused) }

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
