//go:build linux

// Package nfsd is the NFS container of a share's pod: the gate, the NFS server behind it, and probes.
//
// # Concurrency
//
// Run owns a goroutine for each of these, and one that follows the clients. The first that fails ends all.
package nfsd

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"github.com/cask-storage/cask/internal/share/ganesha"
	"github.com/cask-storage/cask/internal/share/gate"
	"github.com/cask-storage/cask/internal/share/link"
	"github.com/cask-storage/cask/internal/sys/probes"
)

// Door is the part of the gate that a Roster controls.
type Door interface {
	Restrict(ctx context.Context, to gate.Clients) error
	// Admit takes a list that is not nil.
	Admit(clients gate.Clients)
}

// Roster keeps a Door up to date until ctx ends.
type Roster func(ctx context.Context, door Door) error

// Config describes the container.
type Config struct {
	Share       link.Share
	Dir, RunDir string
	// The addresses for nodes, for plain NFS and for probes.
	Listen, Plain, Health string
	ServerPort            int
	Allow                 []netip.Prefix
	Roster                Roster
	Log                   *slog.Logger
}

type daemon struct {
	Config
	*gate.Gate
	listed chan struct{} // closed at the first Admit

	mu      sync.Mutex
	clients gate.Clients
	phase   ganesha.Phase
	starts  int
	changed chan struct{} // closed and replaced with the phase
}

// Run serves until ctx ends. It returns ganesha.ErrDiskFailed if the pod must be replaced.
func Run(ctx context.Context, c Config) error {
	d := &daemon{Config: c, listed: make(chan struct{}), changed: make(chan struct{})}
	server := &ganesha.Server{Volume: c.Share.Volume, Dir: c.Dir, RunDir: c.RunDir, Port: c.ServerPort, Plain: len(c.Allow) > 0,
		Clients: d.listClients, Changed: d.setPhase, Log: c.Log}
	d.Gate = gate.New(gate.Options{Share: c.Share, Server: server.Address(), Allow: c.Allow, Log: c.Log})
	parts := []func(context.Context) error{
		probes.Server{Address: c.Health, Handler: d.routes()}.Start,
		func(ctx context.Context) error { return c.Roster(ctx, d) },
		listening(c.Listen, d.ServeNodes),
		func(ctx context.Context) error {
			select {
			case <-d.listed: // the server deletes the records of all others
				return server.Run(ctx)
			case <-ctx.Done():
				return nil
			}
		},
	}
	if len(c.Allow) > 0 {
		parts = append(parts, listening(c.Plain, d.ServePlain))
	}
	return runAll(ctx, parts)
}

func runAll(ctx context.Context, parts []func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(parts))
	var wg sync.WaitGroup
	for i, part := range parts {
		wg.Go(func() { // ends with ctx
			defer cancel()
			errs[i] = part(ctx)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func listening(address string, serve func(context.Context, net.Listener) error) func(context.Context) error {
	return func(ctx context.Context) error {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		return serve(ctx, l)
	}
}

// Admit implements Door.
func (d *daemon) Admit(clients gate.Clients) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.clients == nil {
		close(d.listed)
	}
	d.clients = clients
	d.Gate.Admit(clients)
}

func (d *daemon) listClients() gate.Clients {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.clients
}

func (d *daemon) setPhase(p ganesha.Phase) {
	d.SetGeneration(p.Generation)
	d.mu.Lock()
	defer d.mu.Unlock()
	if p.Generation != 0 && d.phase.Generation == 0 {
		d.starts++
	}
	d.phase = p
	close(d.changed)
	d.changed = make(chan struct{})
}

func (d *daemon) readPhase() (ganesha.Phase, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.phase, d.changed
}
