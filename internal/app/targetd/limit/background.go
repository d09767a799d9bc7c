package limit

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

const (
	// hostsIdleAfter is the time without a request after which copies run at full speed again.
	hostsIdleAfter = 250 * time.Millisecond
	// longestPause follows a piece of work that took that long, or longer.
	longestPause = 100 * time.Millisecond
	// longestTurnWait keeps a piece that is stuck, on a lost replica for example, from stopping others.
	longestTurnWait = time.Second
)

// background is the state of the work that no application waits for.
type background struct {
	turn       chan struct{} // capacity 1: held by the one piece that runs while hosts are active
	pauseUntil instant       // guarded by turn

	mu          sync.Mutex
	activeUntil instant // hosts count as active before that
	written     bucket
}

func (b *background) configure(now instant, l block.Limits) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.written.configure(now, min(cmp.Or(l.BPS, l.WriteBPS), cmp.Or(l.WriteBPS, l.BPS)), 0)
}

// Copy runs a piece of a copy into the volume, which writes that many bytes. It yields as Yield
// does. Copies also keep to the volume's limit for written bytes, but take nothing from the hosts'
// share of it.
func (l *Limiter) Copy(ctx context.Context, bytes uint64, work func() error) error {
	b := &l.background
	b.mu.Lock()
	readyAt := b.written.readyAt
	b.written.charge(l.now(), bytes)
	b.mu.Unlock()
	if err := l.sleepUntil(ctx, readyAt); err != nil {
		return err
	}
	return l.Yield(ctx, work)
}

// Yield runs a piece of work that no application waits for. While hosts use the volume, one piece
// runs at a time, and is followed by a pause as long as itself. So the work adapts to the speed
// and the load of disks and network, and always ends.
func (l *Limiter) Yield(ctx context.Context, work func() error) error {
	if !l.hostsAreActive() {
		return work()
	}
	b := &l.background
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-time.After(longestTurnWait):
		return work()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := l.sleepUntil(ctx, b.pauseUntil); err != nil {
		return err
	}
	began := l.now()
	err := work()
	now := l.now()
	b.pauseUntil = now + min(now-began, longestPause)
	return err
}

func (l *Limiter) hostsAreActive() bool {
	b, now := &l.background, l.now()
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.used.Swap(false) {
		b.activeUntil = now + hostsIdleAfter
	}
	return now < b.activeUntil
}

func (l *Limiter) sleepUntil(ctx context.Context, at instant) error {
	wait := at - l.now()
	if wait <= 0 {
		return nil
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
