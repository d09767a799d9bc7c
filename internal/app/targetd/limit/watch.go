package limit

import (
	"context"
	"time"
)

const (
	sampleInterval = 10 * time.Second
	// calmSamples in a row end a period at the limit. That bounds how often the answer changes.
	calmSamples = 6
)

// Watch calls report at regular intervals until ctx ends. throttled is true if requests have waited
// for at least half of one interval in the last minute.
func (l *Limiter) Watch(ctx context.Context, report func(throttled bool)) {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	for before, calm := l.TimeAtLimit(), calmSamples; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := l.TimeAtLimit()
		if calm++; now-before >= sampleInterval/2 {
			calm = 0
		}
		if !l.limited.Load() {
			calm = calmSamples
		}
		before = now
		report(calm < calmSamples)
	}
}
