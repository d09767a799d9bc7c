package target

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/volume"
)

func TestMetronome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rest = 750 * time.Millisecond
		m := newMetronome(rest)
		defer m.Stop()
		<-m.C
		interval := func(coreRests bool, meanwhile func()) time.Duration {
			began := time.Now()
			m.next(func() bool { return coreRests })
			meanwhile()
			return (<-m.C).Sub(began)
		}
		nothing := func() {}
		interval(true, nothing) // up to the first common tick
		for _, step := range []struct {
			name      string
			coreRests bool
			meanwhile func()
			want      time.Duration
		}{
			{"rest", true, nothing, rest},
			{"an event ends the rest", true, m.stir, tick},
			{"the tick after an event", true, nothing, tick},
			{"the core has work", false, nothing, tick},
			{"events do not delay a tick", false, func() { <-time.After(tick / 2); m.stir() }, tick},
		} {
			if got := interval(step.coreRests, step.meanwhile); got != step.want {
				t.Errorf("%s: the tick came after %v, want %v", step.name, got, step.want)
			}
		}
	})
}

func TestReleaseOncePerRest(t *testing.T) {
	var i idleness
	for _, step := range []struct {
		second        int64
		resting, want bool
	}{
		{1, true, false}, {30, true, false}, {31, true, true}, {99, true, false},
		{100, false, false}, {101, true, false}, {120, false, false}, {131, true, false}, {161, true, true},
	} {
		if got := i.shouldRelease(time.Unix(step.second, 0), step.resting); got != step.want {
			t.Errorf("in second %d: %v", step.second, got)
		}
	}
}

// TestIdleTargetRests: an idle target ticks seldom, and still notices a replica that ends.
func TestIdleTargetRests(t *testing.T) {
	t.Parallel()
	s := newSetup(t, 3)
	tg, _ := s.target(t, "t1")
	serving(t, tg, 3)
	if err := blocktest.Write(tg.Device(0), 0, make([]byte, 4096)); err != nil {
		t.Fatal(err)
	}
	// Each tick publishes a status with its own list of replicas.
	var last *volume.ReplicaStatus
	var since time.Time
	long := 0
	awaitStatus(t, tg, "three intervals in a row are long", func(s Status) bool {
		if now := &s.Core.Replicas[0]; now != last {
			if long++; time.Since(since) < 25*tick {
				long = 0
			}
			last, since = now, time.Now()
		}
		return long >= 3
	})
	s.replicas[2].stop()
	serving(t, tg, 2)
	s.replicas[2].start()
	serving(t, tg, 3)
}
