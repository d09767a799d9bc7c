package limit

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

// copyFor runs six pieces of 10 ms at a time, and returns how many end per second.
func copyFor(t *testing.T, l *Limiter, bytes uint64) float64 {
	const seconds = 10
	ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
	defer cancel()
	var pieces atomic.Int64
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() { // ends with ctx
			for ctx.Err() == nil {
				if l.Copy(ctx, bytes, func() error { time.Sleep(10 * time.Millisecond); return nil }) == nil {
					pieces.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return float64(pieces.Load()) / seconds
}

func TestCopyYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(block.Limits{})
		checkNear(t, "pieces of an idle volume", copyFor(t, l, mib), 600, 0.01)
		stop := start(t, l.Wrap(&counting{latency: time.Millisecond}), load{block.OpRead, 4096, 1})
		synctest.Wait()
		checkNear(t, "pieces while a host reads", copyFor(t, l, mib), 50, 0.02)
		stop()
		checkNear(t, "pieces after that", copyFor(t, l, mib), 600, 0.05)
	})
}

func TestCopyKeepsToTheBandwidth(t *testing.T) {
	for _, c := range []struct {
		limits block.Limits
		bytes  uint64
		want   float64
	}{
		{block.Limits{BPS: 40 * mib}, mib, 40}, {block.Limits{WriteBPS: 30 * mib}, mib, 30}, {block.Limits{BPS: 20 * mib, WriteBPS: 30 * mib}, mib, 20},
		{block.Limits{ReadBPS: 20 * mib, IOPS: 100}, mib, 600}, {block.Limits{BPS: 20 * mib}, 0, 600},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := New(c.limits)
			checkNear(t, c.limits.String(), copyFor(t, l, c.bytes), c.want, 0.02)
		})
	}
}

func TestStuckPieceStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(block.Limits{})
		defer start(t, l.Wrap(&counting{latency: time.Millisecond}), load{block.OpRead, 4096, 1})()
		synctest.Wait()
		stuck := make(chan error)
		defer close(stuck)
		go func() { _ = l.Yield(t.Context(), func() error { return <-stuck }) }() // ends with stuck
		synctest.Wait()
		began := time.Now()
		if err := l.Yield(t.Context(), func() error { return block.ErrIO }); !errors.Is(err, block.ErrIO) || time.Since(began) != longestTurnWait {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}
