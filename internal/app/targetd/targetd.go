// Package targetd runs all parts of a volume's target process: the target
// itself, the frontend for hosts, the probes, and what follows the cluster.
package targetd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/app/targetd/credentials"
	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/app/targetd/limit"
	"github.com/cask-storage/cask/internal/app/targetd/reservations"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/internal/sys/probes"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// Config is what the process needs.
type Config struct {
	Volume        string
	AlwaysDurable bool // every write is on disk before it is acknowledged
	VerifyEvery   time.Duration
	Keys          peer.Keys
	Frontend      frontend.Protocol
	Credentials   credentials.Dir // of hosts; empty: they need none
	Listen        string          // address for hosts; empty: the frontend's own port
	Snapshots     string          // address for the targets of copies; empty: none
	Health        string          // address of the probes; empty: none
	Log           *slog.Logger

	Authority volume.Authority
	Keeper    target.Keeper
	Reporter  target.Reporter // may be nil
	Settings  target.Settings // without a Cluster, which has them
	Cluster   Cluster         // may be nil: all hosts are admitted
	// Refused is the class of the errors by which Cluster refuses a host.
	Refused error
	// AwaitPredecessor returns when the target that this one replaces has stopped. It may be nil.
	AwaitPredecessor func(ctx context.Context)
	// AwaitSuccessor returns when a target that has superseded this one has stopped. It may be nil.
	AwaitSuccessor func(ctx context.Context)
	// ReportThrottled records whether the volume is at its I/O limit. It may be nil.
	ReportThrottled func(ctx context.Context, t target.Throttling) error
	// ReportBusy records whether the volume has much I/O. It may be nil.
	ReportBusy func(ctx context.Context, l target.Load) error
	// Describe gives keep each description of the volume, until ctx ends. It may be nil.
	Describe func(ctx context.Context, keep func(volume.Description))
}

// Cluster has the settings of the volume, and decides about hosts.
type Cluster interface {
	target.Access
	Copying
	// Run follows the cluster until ctx ends.
	Run(ctx context.Context) error
	// First waits for the settings to begin with.
	First(ctx context.Context) (target.Settings, error)
	// Settings are the newest, and a channel that is closed when they change.
	Settings() (target.Settings, <-chan struct{}, error)
	// Settle confirms which host is admitted, after recheck has cut off all others.
	Settle(ctx context.Context, recheck func(context.Context) error) error
}

// Run serves the volume until ctx ends or the target is superseded.
func Run(ctx context.Context, c Config) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	l, err := c.Frontend.Listen(c.Listen)
	if err != nil {
		return err
	}
	if c.Cluster != nil {
		initial := c                          // c.Settings changes below
		wg.Go(func() { initial.follow(ctx) }) // ends with ctx
		if c.Settings, err = c.awaitTurn(ctx); err != nil {
			return errors.Join(fmt.Errorf("read the settings of volume %s: %w", c.Volume, err), l.Close())
		}
	}
	err = c.newProcess(ctx, instance()).serve(ctx, l)
	if errors.Is(err, volume.ErrSuperseded) && c.AwaitSuccessor != nil {
		// A slow kubelet may not know yet that this pod is deleted. It would start the process
		// again, which would take the epoch from the successor.
		c.standBy(ctx, c.AwaitSuccessor, "/healthz")
	}
	return err
}

// instance names this run of the target.
func instance() string {
	host, _ := os.Hostname()
	return cmp.Or(os.Getenv("POD_NAME"), host) + "/" + strings.ToLower(rand.Text()[:8])
}

func (c Config) newTarget(instance string) *target.Target {
	return target.New(target.Config{
		Volume: volume.Config{
			Instance: instance, Layout: &c.Settings.Layout, Size: c.Settings.Size, Volume: c.Volume,
			AlwaysDurable: c.AlwaysDurable, Timing: volume.DefaultTiming(),
			VerifyEvery: volume.Time(c.VerifyEvery), VerifyFirst: c.firstVerify(),
		},
		Addresses: c.Settings.Addresses, Authority: c.Authority, Reporter: c.Reporter, Keys: c.Keys, Log: c.Log,
	})
}

// firstVerify is a random time, so that volumes are not compared all at once, and those
// whose targets restart often are compared too. An early comparison leaves time for the
// replicas' pods to be updated first.
func (c Config) firstVerify() volume.Time {
	const earliest, spread = 10 * time.Minute, 50 * time.Minute
	first := mathrand.N(max(c.VerifyEvery, 1))
	if c.Settings.VerifySoon {
		first = min(first, earliest+mathrand.N(spread))
	}
	return volume.Time(first)
}

// process is a target with its parts.
type process struct {
	Config
	instance string
	target   *target.Target
	content  content
	limiter  *limit.Limiter
}

func (c Config) newProcess(ctx context.Context, instance string) process {
	t, limiter := c.newTarget(instance), limit.New(c.Settings.Limits)
	return process{c, instance, t, c.newContent(ctx, t, limiter), limiter}
}

// serve runs every part. The frontend ends first, so that what it has accepted is
// finished and nothing new comes.
func (p process) serve(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	back, stopBack := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBack()
	var wg sync.WaitGroup
	var frontErr, backErr error
	wg.Go(func() { // ends with ctx
		defer stopBack()
		defer cancel()
		frontErr = p.serveHosts(ctx, l)
	})
	wg.Go(func() { // ends with back, or when the target is superseded
		defer cancel()
		backErr = p.target.Run(back)
	})
	wg.Go(func() { p.serveProbes(ctx) }) // ends with ctx
	if p.Cluster != nil {
		wg.Go(func() { p.watchSettings(ctx) })                             // ends with ctx
		wg.Go(func() { p.Cluster.Snapshots(ctx, pullable{p.content, p}) }) // ends with ctx
		if c, is := p.content.(*copied); is {
			wg.Go(func() { c.run(ctx, p) }) // ends with ctx
		}
	}
	if p.Describe != nil {
		wg.Go(func() { p.Describe(ctx, p.target.SetDescription) }) // ends with ctx
	}
	if p.ReportThrottled != nil {
		wg.Go(func() { p.watchThrottling(ctx) }) // ends with ctx
	}
	if p.ReportBusy != nil {
		wg.Go(func() { p.watchBusy(ctx) }) // ends with ctx
	}
	if p.Config.Snapshots != "" {
		wg.Go(func() { p.serveSnapshots(ctx) }) // ends with ctx
	}
	wg.Wait()
	if backErr != nil {
		return backErr
	}
	return frontErr
}

// serveHosts runs the frontend once the target has its epoch. Hosts that connect
// earlier wait in the listener's queue.
func (p process) serveHosts(ctx context.Context, l net.Listener) error {
	select {
	case <-p.target.Acquired():
	case <-ctx.Done():
		return l.Close()
	}
	f, err := frontend.New(frontend.Config{
		Protocol: p.Frontend, Volume: p.Volume, Target: limitedSource{p.content, p.limiter},
		Credentials: p.Credentials, Access: p.buildAccess(), Refused: p.Refused, Log: p.Log,
		Reservations: reservations.Store{Keeper: p.Keeper, Volume: p.Volume, Frontend: string(p.Frontend), Holder: p.instance, Log: p.Log},
	})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	if p.Cluster != nil {
		wg.Go(func() { p.watchAccess(ctx, f) }) // ends with ctx
	}
	return f.Serve(ctx, l)
}

// serveSnapshots does not end the process when it fails: I/O is more important.
func (p process) serveSnapshots(ctx context.Context) {
	l, err := net.Listen("tcp", p.Config.Snapshots)
	if err == nil {
		err = snapshotio.Server{Volume: p.Volume, Keys: p.Keys, Read: p.content.ReadSnapshot, Changed: p.content.Changed,
			Allocated: p.content.Allocated, Yield: p.limiter.Yield, Log: p.Log}.Serve(ctx, l)
	}
	if err != nil {
		p.Log.Error("no volume can copy a snapshot of this one until this process restarts", "err", err)
	}
}

// serveProbes does not end the process when it fails: I/O is more important.
func (p process) serveProbes(ctx context.Context) {
	mux := http.NewServeMux()
	mux.Handle("/", probes.Hold(ctx, p.target.HandlerWith(p.limiter.Collector(p.Volume))))
	if p.Cluster == nil {
		mux.Handle("/verify", p.target.VerifyHandler())
		mux.Handle("/repair", p.target.RepairHandler())
		mux.Handle("/resize", p.target.ResizeHandler())
		mux.HandleFunc("/limits", p.handleLimits)
	}
	if err := (probes.Server{Address: p.Health, Handler: mux}).Start(ctx); err != nil {
		p.Log.Error("no probes and no metrics until this process restarts", "err", err)
	}
}
