package limit

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
)

const mib = 1 << 20

// counting is a device without content. Each request takes the time of latency.
type counting struct {
	latency    time.Duration
	ops, bytes [block.OpWriteZeroes + 1]atomic.Uint64
	observe    func(*block.Request)
}

func (*counting) Geometry() block.Geometry { return block.Geometry{} }
func (*counting) Close() error             { return nil }

func (c *counting) Submit(r *block.Request) {
	if c.observe != nil {
		c.observe(r)
	}
	c.ops[r.Op].Add(1)
	c.bytes[r.Op].Add(r.Extent.Len)
	if c.latency == 0 {
		r.Done(r, nil)
		return
	}
	time.AfterFunc(c.latency, func() { r.Done(r, nil) })
}

// load is what one application does.
type load struct {
	op    block.Op
	bytes uint64
	depth int
}

// start keeps the requests of the loads in flight until stop is called.
func start(t *testing.T, d block.Device, loads ...load) (stop func()) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	for _, l := range loads {
		for range l.depth {
			wg.Go(func() { // ends with stop
				for !stopped.Load() {
					if err := blocktest.Do(d, &block.Request{Op: l.op, Extent: block.Extent{Len: l.bytes}}); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
	}
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

func checkNear(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if math.Abs(got-want) > want*tolerance {
		t.Errorf("%s: %.1f, want %.1f within %.0f%%", what, got, want, 100*tolerance)
	}
}

// The rates are those of the first 10 seconds, with the default burst saved.
func TestRates(t *testing.T) {
	read, write := func(bytes uint64, depth int) load { return load{block.OpRead, bytes, depth} },
		func(bytes uint64, depth int) load { return load{block.OpWrite, bytes, depth} }
	for name, c := range map[string]struct {
		limits        block.Limits
		loads         []load
		reads, writes float64 // requests per second
	}{
		"least IOPS":              {block.Limits{IOPS: 100}, []load{write(4096, 32)}, 0, 100},
		"queue depth 1":           {block.Limits{IOPS: 1500}, []load{read(4096, 1)}, 1500, 0},
		"faster than the timer":   {block.Limits{IOPS: 30000}, []load{read(4096, 32)}, 30000, 0},
		"least bandwidth":         {block.Limits{BPS: 10e6}, []load{write(mib, 8)}, 0, 10e6 / float64(mib)},
		"bandwidth, small reads":  {block.Limits{ReadBPS: 10 * mib}, []load{read(4096, 8)}, 2560, 0},
		"IOPS before bandwidth":   {block.Limits{IOPS: 200, BPS: 100 * mib}, []load{read(4096, 8)}, 200, 0},
		"bandwidth before IOPS":   {block.Limits{IOPS: 2000, BPS: 100 * mib}, []load{read(mib, 8)}, 100, 0},
		"a limit each":            {block.Limits{ReadIOPS: 300, WriteIOPS: 700}, []load{read(4096, 8), write(4096, 8)}, 300, 700},
		"a bandwidth each":        {block.Limits{ReadBPS: 50 * mib, WriteBPS: 20 * mib}, []load{read(mib, 8), write(mib, 8)}, 50, 20},
		"reads are not limited":   {block.Limits{WriteIOPS: 100}, []load{read(4096, 1), write(4096, 128)}, 2000, 100},
		"reads pass a write-back": {block.Limits{IOPS: 400}, []load{read(4096, 1), write(4096, 512)}, 200, 200},
		"writes pass a scan":      {block.Limits{IOPS: 400}, []load{read(4096, 512), write(4096, 1)}, 200, 200},
		"reads get the rest":      {block.Limits{IOPS: 1000, WriteIOPS: 200}, []load{read(4096, 8), write(4096, 64)}, 800, 200},
		"below the limit":         {block.Limits{IOPS: 5000}, []load{read(4096, 1)}, 2000, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				below := &counting{latency: 500 * time.Microsecond}
				defer start(t, New(c.limits).Wrap(below), c.loads...)()
				time.Sleep(10 * time.Second)
				tolerance := 0.02
				if len(c.loads) > 1 {
					tolerance = 0.03 // one of them may get the whole burst
				}
				checkNear(t, "reads", float64(below.ops[block.OpRead].Load())/10, c.reads, tolerance)
				checkNear(t, "writes", float64(below.ops[block.OpWrite].Load())/10, c.writes, tolerance)
			})
		})
	}
}

func TestCostOfOperations(t *testing.T) {
	for op, want := range map[block.Op]float64{block.OpFlush: 1000, block.OpUnmap: 100, block.OpWriteZeroes: 100} {
		synctest.Test(t, func(t *testing.T) {
			below := &counting{latency: time.Millisecond}
			defer start(t, New(block.Limits{WriteIOPS: 100, BPS: 10e6}).Wrap(below), load{op, 1 << 30, 1})()
			time.Sleep(10 * time.Second)
			checkNear(t, op.String(), float64(below.ops[op].Load())/10, want, 0.02)
		})
	}
}

func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		below := &counting{latency: 100 * time.Microsecond}
		d := New(block.Limits{IOPS: 100, Burst: 10 * time.Second}).Wrap(below)
		for _, c := range []struct{ idle, saved int }{{0, 10}, {4, 4}, {3600, 10}} {
			time.Sleep(time.Duration(c.idle) * time.Second)
			stop := start(t, d, load{block.OpRead, 4096, 1})
			time.Sleep(time.Second)
			stop()
			checkNear(t, "requests in the first second", float64(below.ops[block.OpRead].Swap(0)), float64(100*(c.saved+1)), 0.01)
		}
	})
}

func TestChangeOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		below, l := &counting{latency: 8 * time.Millisecond}, New(block.Limits{})
		defer start(t, l.Wrap(below), load{block.OpWrite, 4096, 32})()
		for _, c := range []struct {
			limits block.Limits
			want   float64
		}{
			{block.Limits{}, 4000}, {block.Limits{IOPS: 100, Burst: time.Hour}, 100}, {block.Limits{IOPS: 2000}, 2000},
			{block.Limits{IOPS: 2000, WriteIOPS: 300}, 300}, {block.Limits{}, 4000},
		} {
			l.Set(c.limits)
			below.ops[block.OpWrite].Store(0)
			time.Sleep(2 * time.Second)
			checkNear(t, c.limits.String(), float64(below.ops[block.OpWrite].Load())/2, c.want, 0.02)
		}
	})
}

// command is a host's command with one request.
type command struct {
	request           block.Request
	arrived           time.Time
	abandoned, urgent atomic.Bool
	executed          atomic.Int32
	result            chan error
	took              time.Duration // valid after result
}

func (c *command) Abandoned() bool    { return c.abandoned.Load() }
func (c *command) Urgent() bool       { return c.urgent.Load() }
func (c *command) Age() time.Duration { return time.Since(c.arrived) }

func submit(d block.Device, op block.Op, bytes uint64, age time.Duration) *command {
	c := &command{arrived: time.Now().Add(-age), result: make(chan error, 2)}
	c.request = block.Request{Op: op, Extent: block.Extent{Len: bytes}, Command: c, Done: func(_ *block.Request, err error) {
		c.took = c.Age()
		c.result <- err
	}}
	d.Submit(&c.request)
	return c
}

func newObserved() *counting {
	return &counting{observe: func(r *block.Request) { r.Command.(*command).executed.Add(1) }}
}

// The table of the package doc. Ten seconds of writes are ahead of the request.
func TestWhileARequestWaits(t *testing.T) {
	type world struct {
		*command
		limiter *Limiter
		device  block.Device
	}
	for name, c := range map[string]struct {
		age    time.Duration
		event  func(world)
		within time.Duration
		want   error
	}{
		"abandoned":     {0, func(w world) { w.abandoned.Store(true) }, 0, block.ErrAbandoned},
		"urgent":        {0, func(w world) { w.urgent.Store(true) }, 0, nil},
		"both":          {0, func(w world) { w.abandoned.Store(true); w.urgent.Store(true) }, 0, block.ErrAbandoned},
		"old":           {block.MaxDelay - 2*time.Second, func(world) {}, time.Second, nil},
		"limit removed": {0, func(w world) { w.limiter.Set(block.Limits{}) }, 0, nil},
		"closed":        {0, func(w world) { w.device.Close() }, 0, block.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := New(block.Limits{IOPS: 100})
				d := l.Wrap(newObserved())
				defer d.Close()
				for range 1000 {
					submit(d, block.OpWrite, 4096, 0)
				}
				cmd := submit(d, block.OpWrite, 4096, c.age)
				time.Sleep(time.Second)
				if len(cmd.result) > 0 {
					t.Fatal("the request does not wait")
				}
				if flush := submit(d, block.OpFlush, 0, 0); len(flush.result) == 0 {
					t.Error("a flush waits")
				}
				began := time.Now()
				c.event(world{cmd, l, d})
				if err := <-cmd.result; !errors.Is(err, c.want) || (cmd.executed.Load() == 1) != (c.want == nil) {
					t.Errorf("executed %d times, with %v; want %v", cmd.executed.Load(), err, c.want)
				}
				if took := time.Since(began); took > c.within+2*sweepInterval {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

// A host is fenced while the device blocks on the request before its own, in the same batch.
func TestAbandonedWhileTheDeviceBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		below, l := newObserved(), New(block.Limits{})
		l.Set(block.Limits{IOPS: 100})
		d := l.Wrap(below)
		submit(d, block.OpWrite, 4096, 0)
		resume := make(chan struct{})
		below.observe = func(*block.Request) { <-resume }
		first, second := submit(d, block.OpWrite, 4096, 0), submit(d, block.OpWrite, 4096, 0)
		synctest.Wait()
		l.Set(block.Limits{})
		synctest.Wait()
		second.abandoned.Store(true)
		close(resume)
		if a, b := <-first.result, <-second.result; a != nil || !errors.Is(b, block.ErrAbandoned) {
			t.Errorf("%v, %v", a, b)
		}
	})
}

func TestRequestWithoutCommandWaitsAtMostMaxDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stop := start(t, New(block.Limits{BPS: block.MinBPS}).Wrap(&counting{latency: time.Millisecond}), load{block.OpWrite, mib, 512})
		time.Sleep(time.Minute)
		began := time.Now()
		stop()
		if took := time.Since(began); took > block.MaxDelay+2*sweepInterval {
			t.Errorf("the last request took %v", took)
		}
	})
}

// So many writes are in flight that they pass by their age. Reads still get their turns.
func TestOverdueWritesDoNotStopReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		below := &counting{latency: time.Millisecond}
		d := New(block.Limits{BPS: block.MinBPS}).Wrap(below)
		defer start(t, d, load{block.OpWrite, mib, 512}, load{block.OpRead, 4096, 1})()
		time.Sleep(time.Minute)
		reads, writes := below.ops[block.OpRead].Load(), below.ops[block.OpWrite].Load()
		time.Sleep(time.Minute)
		checkNear(t, "reads", float64(below.ops[block.OpRead].Load()-reads)/60, block.MinBPS/float64(mib), 0.05)
		checkNear(t, "writes", float64(below.ops[block.OpWrite].Load()-writes)/60, 512/block.MaxDelay.Seconds(), 0.05)
	})
}

func chooseLimits(rng *rand.Rand) block.Limits {
	rate := func(least uint64) uint64 { return []uint64{0, 0, least, least + rng.Uint64N(20*least)}[rng.IntN(4)] }
	return block.Limits{IOPS: rate(block.MinIOPS), ReadIOPS: rate(block.MinIOPS), WriteIOPS: rate(block.MinIOPS),
		BPS: rate(block.MinBPS), ReadBPS: rate(block.MinBPS), WriteBPS: rate(block.MinBPS), Burst: time.Duration(rng.IntN(3)) * time.Second}
}

// Whatever happens, each request ends once and in time, and none is executed after it was abandoned.
func TestRandomEvents(t *testing.T) {
	rng := rand.New(rand.NewPCG(seedtest.Choose(t), 1))
	for range 30 {
		synctest.Test(t, func(t *testing.T) {
			below := &counting{observe: func(r *block.Request) {
				c := r.Command.(*command)
				if c.executed.Add(1); c.Abandoned() {
					t.Error("an abandoned request is executed")
				}
			}}
			l := New(chooseLimits(rng))
			devices := []block.Device{l.Wrap(below), l.Wrap(below)}
			var all []*command
			for range 100 {
				for range rng.IntN(60) {
					all = append(all, submit(devices[rng.IntN(2)], block.Op(1+rng.IntN(5)), 512<<rng.IntN(12), 0))
				}
				time.Sleep(time.Duration(rng.IntN(100_000)) * time.Microsecond)
				synctest.Wait()
				switch n := rng.IntN(40); {
				case n == 0:
					l.Set(chooseLimits(rng))
				case n < 10 && len(all) > 0:
					all[rng.IntN(len(all))].urgent.Store(true)
				case n < 30 && len(all) > 0:
					all[rng.IntN(len(all))].abandoned.Store(true)
				}
			}
			time.Sleep(time.Minute)
			for _, c := range all {
				if len(c.result) != 1 {
					t.Fatalf("%d results", len(c.result))
				}
				err := <-c.result
				if (err == nil) != (c.executed.Load() == 1) || err != nil && !c.Abandoned() || c.took > block.MaxDelay+2*sweepInterval {
					t.Fatalf("executed %d times, with %v, after %v", c.executed.Load(), err, c.took)
				}
			}
		})
	}
}

func TestConformance(t *testing.T) {
	for name, limits := range map[string]block.Limits{"unlimited": {}, "limited": {IOPS: 5000, WriteBPS: 200 * mib}} {
		t.Run(name, func(t *testing.T) {
			blocktest.Run(t, func(*testing.T) block.Device {
				l := New(block.Limits{})
				l.Set(limits) // nothing is saved, so requests wait from the start
				return l.Wrap(blocktest.NewMemory(blocktest.Options{Workers: 4}))
			})
		})
	}
}

// Without limits, a request needs neither the lock nor memory, also after limits were removed.
func TestNoCostWithoutLimits(t *testing.T) {
	l := New(block.Limits{IOPS: 100})
	l.Set(block.Limits{Burst: time.Second})
	d, r := l.Wrap(&counting{}), &block.Request{Op: block.OpWrite, Done: func(*block.Request, error) {}}
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := testing.AllocsPerRun(1000, func() { d.Submit(r) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkSubmit(b *testing.B) {
	for name, d := range map[string]block.Device{
		"bare": &counting{}, "unlimited": New(block.Limits{}).Wrap(&counting{}), "below the limit": New(block.Limits{BPS: block.MaxBPS}).Wrap(&counting{}),
	} {
		b.Run(name, func(b *testing.B) {
			r := &block.Request{Op: block.OpWrite, Done: func(*block.Request, error) {}}
			for b.Loop() {
				d.Submit(r)
			}
		})
	}
}

// gather returns the metrics by name and by the values of their labels.
func gather(t *testing.T, l *Limiter) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(l.Collector("v"))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := strings.TrimPrefix(f.GetName(), "cask_volume_")
			for _, label := range m.GetLabel() {
				name += " " + label.GetValue()
			}
			all[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return all
}

func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(block.Limits{})
		if m := gather(t, l); len(m) > 0 {
			t.Errorf("without limits: %v", m)
		}
		l.Set(block.Limits{WriteIOPS: 100})
		d := l.Wrap(newObserved())
		for range 201 {
			submit(d, block.OpWrite, 4096, 0)
		}
		checkNear(t, "queued", gather(t, l)["limit_queued_requests write v"], 200, 0)
		submit(d, block.OpWrite, 4096, block.MaxDelay)
		time.Sleep(time.Minute)
		m := gather(t, l)
		for name, want := range map[string]float64{"limit maxWriteIops v": 100, "throttled_seconds_total v": 2, "limit_wait_seconds_total write v": 201,
			"limit_delayed_total write v": 201, "limit_exceeded_total write v": 1, "limit_queued_requests write v": 0, "limit_delayed_total read v": 0} {
			checkNear(t, name, m[name], want, 0.02)
		}
	})
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(block.Limits{IOPS: 100})
		d := l.Wrap(&counting{latency: time.Millisecond})
		var throttled atomic.Bool
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.Watch(ctx, throttled.Store) // ends with ctx
		phase := func(what string, depth int, lasts time.Duration, want bool) {
			t.Helper()
			stop := start(t, d, load{block.OpRead, 4096, depth})
			time.Sleep(lasts)
			stop()
			if throttled.Load() != want {
				t.Errorf("%s: throttled is %v", what, !want)
			}
		}
		phase("a short peak", 4, 2*time.Second, false)
		phase("idle", 0, 20*time.Second, false)
		phase("busy", 4, 20*time.Second, true)
		phase("a pause", 0, 40*time.Second, true)
		phase("a long pause", 0, 40*time.Second, false)
		phase("busy again", 1, 20*time.Second, true)
		l.Set(block.Limits{})
		phase("without limits", 1, 11*time.Second, false)
	})
}
