package targetd

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Uint64
		var last atomic.Value
		go watchLoad(t.Context(), requests.Load, func(busy bool) { last.Store(busy) }) // ends with the test
		synctest.Wait()
		for _, step := range []struct {
			requests uint64
			wait     time.Duration
			want     any
		}{
			{busyRequests - 1, busyLasts - busyInterval, nil},
			{0, busyInterval, false},
			{busyRequests, busyInterval, true},
			{busyRequests - 1, busyLasts - busyInterval, true},
			{0, busyInterval, false},
		} {
			requests.Add(step.requests)
			time.Sleep(step.wait)
			if synctest.Wait(); last.Load() != step.want {
				t.Fatalf("%+v: %v", step, last.Load())
			}
		}
	})
}
