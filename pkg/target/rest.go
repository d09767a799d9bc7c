package target

import (
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
)

// releaseAfter is how long a target has no requests before it releases its memory.
const releaseAfter = 30 * time.Second

// metronome times the ticks of the core: short intervals while there is work, and long ones while
// the core rests. Only the loop uses it.
type metronome struct {
	*time.Timer
	rest    time.Duration // the long interval
	resting bool
	stirred bool // something other than a Pong has happened since the last tick
}

func newMetronome(rest time.Duration) *metronome {
	return &metronome{Timer: time.NewTimer(tick), rest: rest}
}

// next sets the timer after it has fired.
func (m *metronome) next(coreRests func() bool) {
	m.resting, m.stirred = !m.stirred && m.rest > tick && coreRests(), false
	if m.resting {
		m.Reset(gotune.UntilTick(m.rest))
	} else {
		m.Reset(tick)
	}
}

// stir ends a rest.
func (m *metronome) stir() {
	if m.resting {
		m.Reset(tick)
	}
	m.resting, m.stirred = false, true
}

// idleness decides when a target releases its memory: once after each period of work.
type idleness struct {
	since    time.Time // zero: the target does not rest
	released bool
}

func (i *idleness) shouldRelease(now time.Time, resting bool) bool {
	switch {
	case !resting:
		*i = idleness{}
	case i.since.IsZero():
		i.since = now
	case !i.released && now.Sub(i.since) >= releaseAfter:
		i.released = true
		return true
	}
	return false
}
