// Package replicate is the lasting mover of a Replication. It reads the state of the series every
// few seconds, and obeys the operator's orders (internal/backup/orders): it writes a point, takes
// the series over, or serves a point to standby volumes. It decides nothing, and can be restarted
// at any time.
//
// Concurrency: Run owns one goroutine for orders, one that follows the store, one for maintenance,
// and two workers. mover.mu guards all that they share, and is never held across I/O.
package replicate

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const (
	// orderLasts is when the mover asks for its order again: the keys in it may have been replaced.
	orderLasts = time.Minute
	// maxReads bounds the memory for answers to targets, which have up to 1 MiB each.
	maxReads = 32
)

type mover struct {
	env     *task.Env
	task    orders.Task
	reads   *semaphore.Weighted
	looking chan struct{} // semaphore: so that the head in the report never goes back
	writer  worker
	server  worker

	mu       sync.Mutex
	series   *series.Series // nil: it must be opened
	manifest uint64         // that the report's head is from
	report   orders.Report
	order    orders.Order
	ordered  time.Time
	unserved string // why the last request of a target has failed
	unkept   string // why the last maintenance has failed
}

// Run is the command orders.Command.
func Run(ctx context.Context, env *task.Env) (any, error) {
	m := &mover{env: env, reads: semaphore.NewWeighted(maxReads), looking: make(chan struct{}, 1), writer: newWorker(), server: newWorker()}
	if err := env.DecodeTask(&m.task); err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", m.task.Orders)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, run := range []func(context.Context){m.followStore, m.maintain, m.writer.run, m.server.run} {
		wg.Go(func() { run(ctx) }) // ends with ctx
	}
	return nil, orders.Server{Keys: peer.Keys{Dir: filepath.Join(env.Secrets, orders.KeyDir)}, Take: m.take, Log: env.Log}.Serve(ctx, l)
}

func (m *mover) take(o *orders.Order) orders.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	if o != nil {
		m.order, m.ordered, m.report.Order = *o, time.Now(), o.Digest()
		m.assign(*o)
	}
	report := m.report
	if time.Since(m.ordered) > orderLasts {
		report.Order = ""
	}
	if report.Stalled = m.unserved; m.unserved == "" {
		report.Stalled = m.unkept
	}
	return report
}

// assign leaves a write alone whose ID stays: it may have run for hours.
func (m *mover) assign(o orders.Order) {
	switch {
	case o.Put != nil:
		m.writer.assign(o.Put.Point.ID, func(ctx context.Context) { m.finish(ctx, o.Put.Point.ID, m.put(ctx, o)) })
	case o.Takeover != nil:
		m.writer.assign(o.Takeover.ID, func(ctx context.Context) { m.finish(ctx, o.Takeover.ID, m.takeOver(ctx, o)) })
	default:
		m.writer.assign("", nil)
	}
	if o.Serving == nil {
		m.server.assign("", nil)
		m.unserved = ""
		return
	}
	whole, _ := json.Marshal(o.Serving) // plain data
	m.server.assign(string(whole), func(ctx context.Context) { m.serve(ctx, o.Serving) })
}

// finish reports the end of a write, after it has read the store. Only that says whether the write has succeeded.
func (m *mover) finish(ctx context.Context, id string, failure error) {
	if ctx.Err() != nil {
		return
	}
	if m.look(ctx); failure != nil {
		m.env.Log.Warn("a write to the series has failed", "id", id, "err", failure)
	} else {
		failure = errors.New("the store has confirmed a write, and does not have it")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.report.EndedID, m.report.Failure = id, failure.Error()
}

// worker runs one job at a time. Another job cancels the present one, and waits for its end.
type worker struct {
	key  string // of the last job; mover.mu guards it
	jobs chan func(context.Context)
}

func newWorker() worker { return worker{jobs: make(chan func(context.Context), 1)} }

// assign never waits. A job with the key of the last one is not run again.
func (w *worker) assign(key string, job func(context.Context)) {
	if key == w.key {
		return
	}
	w.key = key
	select {
	case <-w.jobs:
	default:
	}
	w.jobs <- job
}

func (w *worker) run(ctx context.Context) {
	var job func(context.Context)
	for ctx.Err() == nil {
		running, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		if present := job; present != nil {
			wg.Go(func() { present(running) }) // ends with running
		}
		select {
		case <-ctx.Done():
		case job = <-w.jobs:
		}
		cancel()
		wg.Wait()
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
