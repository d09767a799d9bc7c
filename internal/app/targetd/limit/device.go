package limit

import (
	"sync"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/block"
)

// device is a block device behind a Limiter.
type device struct {
	block.Device
	limiter *Limiter
	closed  atomic.Bool    // set with Limiter.mu held, so that no request joins a queue later
	waiting sync.WaitGroup // its requests that were not released yet
}

// Wrap returns d with the limits. All devices of a Limiter share them.
func (l *Limiter) Wrap(d block.Device) block.Device { return &device{Device: d, limiter: l} }

// Submit implements block.Device.
func (d *device) Submit(r *block.Request) {
	l := d.limiter
	if !l.used.Load() { // most requests only read the flag, which is cheaper
		l.used.Store(true)
	}
	if !l.limited.Load() || r.Op == block.OpFlush || l.admit(d, r) {
		d.Device.Submit(r)
	}
}

// Close implements block.Device. It also closes the device below.
func (d *device) Close() error {
	d.limiter.mu.Lock()
	d.closed.Store(true)
	d.limiter.mu.Unlock()
	err := d.Device.Close()
	d.waiting.Wait()
	return err
}

// release ends the wait of a request. It asks about the command once more, because the device may
// have blocked on the request before this one.
func (w waiter) release() {
	defer w.device.waiting.Done()
	switch r := w.request; {
	case w.device.closed.Load():
		r.Done(r, block.ErrClosed)
	case w.isAbandoned():
		r.Done(r, block.ErrAbandoned)
	default:
		w.device.Device.Submit(r)
	}
}
