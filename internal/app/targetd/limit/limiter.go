package limit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

const (
	// shortestSleep bounds the CPU time at high rates: requests then pass in batches.
	shortestSleep = time.Millisecond
	// sweepInterval is how often the commands of waiting requests are polled.
	sweepInterval = 20 * time.Millisecond
)

// Limiter has the limits of one volume.
type Limiter struct {
	start      time.Time
	limited    atomic.Bool
	used       atomic.Bool   // a host has sent a request since the background looked last
	wake       chan struct{} // capacity 1: the dispatcher may have something to do earlier
	background background

	mu          sync.Mutex
	limits      block.Limits
	schedule    schedule
	dispatching bool
	busySince   instant       // when the dispatcher began
	busy        time.Duration // how long earlier dispatchers ran
}

// New makes a Limiter whose burst is saved already.
func New(limits block.Limits) *Limiter {
	l := &Limiter{start: time.Now(), wake: make(chan struct{}, 1), background: background{turn: make(chan struct{}, 1)}}
	l.configure(-block.MaxBurst, limits)
	return l
}

func (l *Limiter) now() instant { return time.Since(l.start) }

// Set changes the limits, also for the requests that wait. It reports whether they differ from
// those before.
func (l *Limiter) Set(limits block.Limits) bool { return l.configure(l.now(), limits) }

func (l *Limiter) configure(now instant, limits block.Limits) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if limits == l.limits {
		return false
	}
	l.limits = limits
	l.schedule.configure(now, limits)
	l.background.configure(now, limits)
	l.limited.Store(len(limits.Rates()) > 0)
	l.wakeDispatcher()
	return true
}

// Limits returns the limits in effect.
func (l *Limiter) Limits() block.Limits {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limits
}

// TimeAtLimit returns for how long, in all, at least one request has waited.
func (l *Limiter) TimeAtLimit() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dispatching {
		return l.busy + l.now() - l.busySince
	}
	return l.busy
}

// admit reports whether r passes now. Otherwise the dispatcher ends it later.
func (l *Limiter) admit(d *device, r *block.Request) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	if d.closed.Load() || l.schedule.admit(waiter{r, d, now}) { // a closed device fails it
		return true
	}
	d.waiting.Add(1)
	switch {
	case !l.dispatching:
		l.dispatching, l.busySince = true, now
		go l.dispatch() // ends when the queues are empty; device.Close waits for its requests
	case len(l.schedule.laneOf(r).queue) == 1:
		l.wakeDispatcher()
	}
	return false
}

func (l *Limiter) wakeDispatcher() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// dispatch releases the requests that wait, until there are none.
func (l *Limiter) dispatch() {
	timer := time.NewTimer(sweepInterval)
	defer timer.Stop()
	var batch []waiter
	for sweepAt := instant(0); ; {
		l.mu.Lock()
		now := l.now()
		if now >= sweepAt {
			batch, sweepAt = l.schedule.takeExceptions(now, batch), now+sweepInterval
		}
		batch = l.schedule.takeReady(now, batch)
		next, waits := l.schedule.nextAt()
		if !waits {
			l.dispatching, l.busy = false, l.busy+now-l.busySince
		}
		l.mu.Unlock()
		for _, w := range batch {
			w.release()
		}
		if !waits {
			return
		}
		clear(batch)
		batch = batch[:0]
		timer.Reset(max(min(next, sweepAt)-l.now(), shortestSleep))
		select {
		case <-timer.C:
		case <-l.wake:
		}
	}
}
