package target

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/accept"
	"github.com/cask-storage/cask/pkg/nvme"
)

var (
	// ErrClosed is returned by the methods of a closed Target.
	ErrClosed = errors.New("nvme target is closed")
	// ErrNotAdmitted is what Config.Admit returns, wrapped, for a host that
	// must not use the subsystems. Any other error means that this is not known.
	ErrNotAdmitted = errors.New("host is not admitted")
	// ErrReplaced is what Config.Locate returns, wrapped, for a subsystem
	// that another one has replaced.
	ErrReplaced = errors.New("subsystem was replaced")
)

// Target is an NVMe/TCP target.
type Target struct {
	cfg       Config
	log       *slog.Logger
	discovery *subsystem
	conns     *accept.Group[*conn]
	clock     accept.Clock
	now       atomic.Int64 // clock, advanced by Target.enforce
	held      atomic.Int64 // bytes of data in memory, of all connections

	mu         sync.Mutex
	subsystems map[string]*subsystem
	generation uint64 // of the discovery log
}

// New creates a Target that serves nothing yet.
func New(cfg Config) (*Target, error) {
	cfg.Limits.setDefaults()
	if err := cfg.Limits.check(); err != nil {
		return nil, err
	}
	if cfg.Advertise != "" {
		if _, _, err := net.SplitHostPort(cfg.Advertise); err != nil {
			return nil, fmt.Errorf("nvme target: advertised address %q must be host:port: %w", cfg.Advertise, err)
		}
	}
	if cfg.PortID == 0 {
		cfg.PortID = 1
	}
	if cfg.Admit == nil {
		cfg.Admit = func(context.Context, string) error { return nil }
	}
	log := logs.Of(cfg.Log, cfg.Logf)
	t := &Target{
		cfg: cfg, log: log, clock: accept.NewClock(), subsystems: map[string]*subsystem{},
		conns: accept.NewGroup[*conn](accept.Config{Name: "nvme target", Log: log,
			Most: cfg.Limits.Connections, Closed: ErrClosed, Interval: tickInterval, After: gotune.NextTick}),
	}
	t.now.Store(t.clock.At(time.Now()))
	var err error
	t.discovery, err = newSubsystem(t, Subsystem{
		NQN: nvme.DiscoveryNQN, Serial: "discovery", Model: "Cask discovery", Firmware: "1",
		Controllers: ControllerRange{1, maxControllerID},
	})
	return t, err
}

// AddSubsystem starts to serve s.
func (t *Target) AddSubsystem(s Subsystem) error {
	if err := s.prepare(); err != nil {
		return err
	}
	sub, err := newSubsystem(t, s)
	if err != nil {
		return fmt.Errorf("nvme target: subsystem %q: %w", s.NQN, err)
	}
	if err := t.add(sub); err != nil {
		return err
	}
	t.discoveryChanged()
	return nil
}

func (t *Target) add(s *subsystem) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.conns.Closed():
		return ErrClosed
	case t.subsystems[s.NQN] != nil:
		return fmt.Errorf("nvme target: subsystem %q is already served", s.NQN)
	case len(t.subsystems) >= maxSubsystems:
		return fmt.Errorf("nvme target: subsystem %q: more than %d subsystems", s.NQN, maxSubsystems)
	}
	t.subsystems[s.NQN] = s
	t.generation++
	return nil
}

// discoveryChanged tells hosts that have a persistent discovery connection.
func (t *Target) discoveryChanged() {
	for _, c := range t.discovery.controllersMatching(nil) {
		c.notify(eventDiscovery)
	}
}

// RemoveSubsystem ends the associations of a subsystem. It waits until the devices have
// completed what they submitted, or ctx is done.
func (t *Target) RemoveSubsystem(ctx context.Context, nqn string) error {
	t.mu.Lock()
	s := t.subsystems[nqn]
	delete(t.subsystems, nqn)
	if s != nil {
		t.generation++
	}
	t.mu.Unlock()
	if s == nil {
		return nil
	}
	t.discoveryChanged()
	return dropAll(ctx, s.controllersMatching(nil), errors.New("the subsystem was removed"))
}

// NamespaceChanged tells the connected hosts that attributes of a namespace, such as its
// size, have changed.
func (t *Target) NamespaceChanged(nqn string, id nvme.NSID) {
	s := t.lookup(nqn)
	if s == nil {
		return
	}
	for _, c := range s.controllersMatching(nil) {
		c.namespaceChanged(id)
	}
}

// Recheck asks Config.Admit again about every association. It closes those that are no
// longer admitted, and waits until the devices have completed what they submitted. If
// Admit cannot tell, the association stays and Recheck returns an error. After a nil
// return no host that Admit refuses is connected, or will be while Admit's answers stay
// the same.
func (t *Target) Recheck(ctx context.Context) error {
	t.mu.Lock()
	var all []*controller
	for _, s := range t.subsystems {
		all = append(all, s.controllersMatching(nil)...)
	}
	t.mu.Unlock()
	answers := map[string]error{}
	var refused []*controller
	var unknown []error
	for _, c := range all {
		err, asked := answers[c.hostNQN]
		if !asked {
			err = t.cfg.Admit(ctx, c.hostNQN)
			answers[c.hostNQN] = err
		}
		switch {
		case errors.Is(err, ErrNotAdmitted):
			c.kill(fmt.Errorf("no longer admitted: %w", err))
			refused = append(refused, c)
		case err != nil && !asked:
			unknown = append(unknown, fmt.Errorf("nvme target: cannot check host %s, which stays connected; try again: %w", c.hostNQN, err))
		}
	}
	return errors.Join(dropAll(ctx, refused, nil), errors.Join(unknown...))
}

// dropAll ends associations and waits for them.
func dropAll(ctx context.Context, cs []*controller, why error) error {
	for _, c := range cs {
		c.kill(why)
	}
	for _, c := range cs {
		select {
		case <-c.drained:
		case <-ctx.Done():
			return fmt.Errorf("nvme target: host %s: its commands have not completed yet: %w", c.hostNQN, ctx.Err())
		}
	}
	return nil
}

// Association describes one host's connection to a subsystem.
type Association struct {
	Subsystem string
	HostNQN   string
	Remote    string
	Queues    int // I/O queues
}

// Associations lists the connected hosts, without discovery.
func (t *Target) Associations() []Association {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []Association
	for _, s := range t.subsystems {
		for _, c := range s.controllersMatching(nil) {
			out = append(out, c.describe())
		}
	}
	return out
}

// Close ends all Serve calls and waits for them. See the package documentation about
// stalled Devices.
func (t *Target) Close() error {
	t.conns.Close()
	return nil
}

// lookup returns the subsystem of that name, or nil.
func (t *Target) lookup(nqn string) *subsystem {
	if nqn == nvme.DiscoveryNQN {
		return t.discovery
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.subsystems[nqn]
}
