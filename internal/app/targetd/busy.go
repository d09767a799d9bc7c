package targetd

import (
	"context"
	"time"

	"github.com/cask-storage/cask/pkg/target"
)

const (
	busyInterval = 5 * time.Second
	busyRequests = 50 // in one interval
	// busyLasts bounds how often the answer changes.
	busyLasts = 10 * time.Minute
)

// watchLoad reports whether the volume is busy, until ctx ends. It does not report an idle volume
// before it has seen one for long enough, so a new target keeps the answer of the one before.
func watchLoad(ctx context.Context, countRequests func() uint64, report func(busy bool)) {
	tick := time.NewTicker(busyInterval)
	defer tick.Stop()
	for before, busy, since := countRequests(), false, time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := countRequests()
		if now-before >= busyRequests {
			busy, since = true, time.Now()
		}
		if idle := time.Since(since) >= busyLasts; busy || idle {
			report(!idle)
		}
		before = now
	}
}

func (p process) watchBusy(ctx context.Context) {
	watchLoad(ctx, p.target.Requests, func(busy bool) {
		if err := p.ReportBusy(ctx, target.Load{Busy: busy}); err != nil && ctx.Err() == nil {
			p.Log.Warn("cannot record whether the volume is busy", "err", err)
		}
	})
}
