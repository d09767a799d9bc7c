// Package target runs one volume's target: the driver around the pure core of
// pkg/volume, the links to the replicas, and the block.Device that frontends
// serve. It knows no frontend and no Kubernetes.
//
// # Concurrency
//
// Run owns every goroutine and waits for them: one loop that alone touches the
// core; per replica a link (dials, reads) and its writer; one reporter; and
// one per call of the Authority, of which the core has at most one under way.
// Events reach the loop through a queue that is bounded by what may be
// outstanding: requests of the frontends, which bound themselves, and answers
// to what the core has sent.
//
// Lock order: none is held while another is taken.
package target

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/internal/latency"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/volume"
)

// Config is what a target needs.
type Config struct {
	Volume    volume.Config
	Addresses map[quorum.ReplicaID]string // host:port; Configure replaces them
	Authority volume.Authority
	Reporter  Reporter  // may be nil
	Keys      peer.Keys // that the target and its replicas prove to each other
	// Log may be nil.
	Log *slog.Logger
	// Deprecated: set Log.
	Logf func(format string, args ...any)
}

const (
	tick        = 20 * time.Millisecond
	callTimeout = 10 * time.Second // of the Authority and the Reporter
	quiesce     = 3 * time.Second  // what a stop waits for replicas
	maxRequests = 1024             // under way; Submit waits beyond that
)

// Target is a volume being served.
type Target struct {
	cfg   Config
	core  *volume.Core
	start time.Time
	links map[quorum.ReplicaID]*link // of the loop, once Run has begun
	dials sync.WaitGroup             // the links' goroutines
	stats stats

	rollbacks rollbackCount

	latencies *latency.Histograms

	mu     sync.Mutex
	events []func() // run by the loop
	wake   chan struct{}
	closed bool
	status Status
	// exposed is volume.Status.Exposed, as it is now.
	exposed uint64
	session session
	// stirring is set if one of events ends a rest.
	stirring bool

	slots    chan struct{} // one for each request under way
	ended    chan struct{} // closed when the loop ends
	acquired chan struct{} // closed when the first epoch is ours
	once     sync.Once     // closes it
	served   chan struct{} // closed when the target first serves
	serves   sync.Once     // closes it

	reports  chan Status // the newest only
	reported Status
	exposure exposure // by the loop
	scrub    scrubRequest
	stores   storeReports
	stopErr  error       // by the loop
	armed    volume.Time // by the loop
	calls    sync.WaitGroup
	ctx      context.Context // of Run
}

// New makes a target; Run starts it.
func New(cfg Config) *Target {
	cfg.Log = logs.Of(cfg.Log, cfg.Logf)
	return &Target{cfg: cfg, latencies: newLatencies(cfg.Volume.Volume), core: volume.New(cfg.Volume), start: time.Now(), wake: make(chan struct{}, 1),
		links: map[quorum.ReplicaID]*link{}, session: session{changed: make(chan struct{})}, reports: make(chan Status, 1),
		slots: make(chan struct{}, maxRequests), ended: make(chan struct{}), acquired: make(chan struct{}), served: make(chan struct{})}
}

// Status is the newest status.
func (t *Target) Status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status
}

// Acquired is closed when the target has acquired its first epoch: what other
// targets kept next to the record does not change any more.
func (t *Target) Acquired() <-chan struct{} { return t.acquired }

// now is the core's clock; it never reads zero.
func (t *Target) now() volume.Time { return volume.Time(time.Since(t.start)) + 1 }

// post queues an event. It reports whether the loop still runs.
func (t *Target) post(f func()) bool { return t.enqueue(f, true) }

// enqueue is post. An event that is not stirring lets the loop continue its rest.
func (t *Target) enqueue(f func(), stirring bool) bool {
	t.mu.Lock()
	ok := !t.closed
	if ok {
		t.events, t.stirring = append(t.events, f), t.stirring || stirring
	}
	t.mu.Unlock()
	if ok {
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
	return ok
}

// Run serves until ctx ends, then lets the replicas become equal and gives the
// epoch back; or until the target is superseded, and says so.
func (t *Target) Run(ctx context.Context) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	t.ctx = inner
	var wg sync.WaitGroup
	t.connect(t.cfg.Addresses)
	reporting, stopReporting := context.WithCancel(inner)
	wg.Go(func() { t.report(reporting) }) // ends with reporting
	t.post(func() { t.core.Start(t.now()) })
	t.loop(ctx)
	stopReporting()
	wg.Wait()
	t.release(inner)
	t.refuse(inner)
	cancel()
	t.dials.Wait()
	t.calls.Wait()
	return t.stopErr
}

// loop feeds the core until ctx ends or the core stops.
func (t *Target) loop(ctx context.Context) {
	tk := newMetronome(time.Duration(t.cfg.Volume.Timing.Rest()))
	defer tk.Stop()
	var idle idleness
	wake := time.NewTimer(tick)
	defer wake.Stop()
	done := ctx.Done()
	var deadline time.Time
	for t.stopErr == nil {
		select {
		case <-t.wake:
		case now := <-tk.C:
			tk.next(t.core.Resting) // before Tick, whose pings have no answer yet
			t.core.Tick(t.now())
			if t.perform() {
				tk.stir()
			}
			t.publish()
			if idle.shouldRelease(now, tk.resting) {
				t.calls.Go(gotune.ReleaseMemory) // ends after two collections
			}
			if done == nil && (t.core.Idle() || time.Now().After(deadline)) {
				t.close(block.ErrClosed)
				return
			}
		case <-wake.C:
			t.core.Tick(t.now())
			t.perform()
		case <-done:
			done, deadline = nil, time.Now().Add(quiesce)
			tk.stir()
			continue
		}
		events, stirring := t.take()
		if stirring {
			tk.stir()
		}
		for _, f := range events {
			f()
			t.perform()
		}
		t.arm(wake)
	}
	t.publish()
	t.close(block.ErrFenced)
}

// arm has the core's Tick called when it needs that before the next one.
func (t *Target) arm(timer *time.Timer) {
	if at := t.core.Wake(); at != 0 && at != t.armed {
		t.armed = at
		timer.Reset(time.Duration(at - t.now()))
	}
}

// take returns the queued events, and whether one of them ends a rest.
func (t *Target) take() (events []func(), stirring bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	events, stirring = t.events, t.stirring
	t.events, t.stirring = nil, false
	return events, stirring
}

// close completes what is left and refuses what comes later.
func (t *Target) close(err error) {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	close(t.ended)
	events, _ := t.take()
	for _, f := range events {
		f()
	}
	t.core.Close(err)
	t.perform()
}

// release gives the epoch back, so that the next target need not wait for
// this one's lease to run out.
func (t *Target) release(ctx context.Context) {
	next, ok := t.core.Released()
	if t.stopErr != nil || !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := t.cfg.Authority.CompareAndSwap(ctx, t.core.Record(), next); err != nil {
		t.cfg.Log.Warn("cannot give the epoch back; the next target waits until the lease ends", "epoch", next.Epoch, "err", err)
	}
}

// perform carries out what the core wants. It reports whether that was more than pings.
func (t *Target) perform() (worked bool) {
	for _, a := range t.core.Take() {
		worked = worked || a.Kind != volume.ActSend || a.Msg.Type != replication.Ping
		switch a.Kind {
		case volume.ActSend:
			if src := t.links[quorum.ReplicaID(a.Msg.Replica)]; a.Msg.Type == replication.Pull && src != nil {
				a.Msg.Text = src.addr
			}
			t.scrub.mark(&a.Msg)
			if a.Msg.Type == replication.Ping {
				a.Msg.Flags |= t.stores.flags(t.now(), a.To)
			}
			if l := t.links[a.To]; l != nil {
				l.send(a.Conn, a.Msg)
			}
		case volume.ActReset:
			if l := t.links[a.To]; l != nil {
				l.reset(a.Conn)
			}
		case volume.ActLoad:
			t.calls.Go(t.load) // ends within callTimeout
		case volume.ActSwap:
			t.calls.Go(func() { t.swap(a.Old, a.Next) }) // likewise
		case volume.ActComplete:
			t.complete(a)
		case volume.ActStop:
			t.stopErr = a.Err
			t.cfg.Log.Error("stopping", "err", a.Err)
		}
	}
	t.noteSession()
	return worked
}

func (t *Target) load() {
	ctx, cancel := context.WithTimeout(t.ctx, callTimeout)
	defer cancel()
	rec, err := t.cfg.Authority.Load(ctx)
	if err != nil {
		t.cfg.Log.Warn("cannot read the volume's record", "err", err)
	}
	t.post(func() { t.core.Loaded(t.now(), rec, err) })
}

func (t *Target) swap(old, next volume.Record) {
	ctx, cancel := context.WithTimeout(t.ctx, callTimeout)
	defer cancel()
	err := t.cfg.Authority.CompareAndSwap(ctx, old, next)
	if err == nil && next.Epoch > old.Epoch {
		t.once.Do(func() { close(t.acquired) })
	}
	if err != nil && !errors.Is(err, volume.ErrConflict) {
		t.cfg.Log.Warn("cannot change the volume's record", "err", err)
	}
	t.post(func() { t.core.Swapped(t.now(), err) })
}

// publish notes the status and reports it when it changed.
func (t *Target) publish() {
	core := t.core.Status()
	s := statusOf(core)
	s.Verified = t.verification(core.Verified)
	s.Scrubbed = t.scrub.ended(core.Replicas)
	s.Stores = t.stores.last
	s.Repaired = t.repairResult(core.Repaired)
	s.Exposed = t.exposure.observe(t.now(), core.Exposed)
	t.mu.Lock()
	t.exposed = core.Exposed
	t.status = s
	t.mu.Unlock()
	if s.Serving {
		t.serves.Do(func() { close(t.served) })
	}
	if s.same(t.reported) {
		return
	}
	if line := s.line(); line != t.reported.line() {
		t.cfg.Log.Info(line)
	}
	t.reported = s
	select {
	case <-t.reports:
	default:
	}
	t.reports <- s
}

// report publishes each newest status, repeating until it succeeds.
func (t *Target) report(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-t.reports:
			t.reportOne(ctx, s)
		}
	}
}

func (t *Target) reportOne(ctx context.Context, s Status) {
	for t.cfg.Reporter != nil && ctx.Err() == nil {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		err := t.cfg.Reporter.Report(call, s)
		cancel()
		if err == nil {
			return
		}
		t.cfg.Log.Warn("cannot report the status; trying again", "err", err)
		select {
		case <-ctx.Done():
		case s = <-t.reports:
		case <-time.After(time.Second):
		}
	}
}

// received hands a replica's message to the core.
func (t *Target) received(id quorum.ReplicaID, conn uint64, m replication.Message) {
	t.enqueue(func() {
		t.scrub.hear(id, m.Type, m.Flags)
		now := t.now()
		if m.Type == replication.Pong && len(m.Bufs) == 1 {
			t.stores.hear(now, id, m.Bufs[0])
		}
		t.core.Receive(now, id, conn, m)
	}, m.Type != replication.Pong)
}

func (t *Target) String() string { return fmt.Sprintf("target of volume %s", t.cfg.Volume.Volume) }
