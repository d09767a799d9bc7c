package limit

import (
	"slices"
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

// waiter is a request in a queue.
type waiter struct {
	request *block.Request
	device  *device
	since   instant
}

// isAbandoned reports that the request must not be executed any more.
func (w waiter) isAbandoned() bool {
	return w.device.closed.Load() || w.request.Command != nil && w.request.Command.Abandoned()
}

// isDue reports that the request must not wait any longer.
func (w waiter) isDue(now instant) bool {
	if c := w.request.Command; c != nil && (c.Urgent() || c.Age() >= block.MaxDelay) {
		return true
	}
	return now-w.since >= block.MaxDelay
}

// lane has the reads, or the requests that change the device.
type lane struct {
	allowance
	queue []waiter // oldest first

	delayed uint64        // requests that have left the queue
	waited  time.Duration // by those, in all
	early   uint64        // requests that were executed above the limit
}

func (l *lane) countWait(now instant, w waiter) {
	l.delayed++
	l.waited += now - w.since
}

// schedule decides when requests pass. It has no clock and no lock.
type schedule struct {
	total         allowance
	reads, writes lane
	last          *lane // of the request that passed last
}

func (s *schedule) lanes() [2]*lane { return [2]*lane{&s.reads, &s.writes} }

func (s *schedule) laneOf(r *block.Request) *lane {
	if r.Op == block.OpRead {
		return &s.reads
	}
	return &s.writes
}

func (s *schedule) configure(now instant, l block.Limits) {
	s.total.requests.configure(now, l.IOPS, l.Burst)
	s.total.bytes.configure(now, l.BPS, l.Burst)
	s.reads.requests.configure(now, l.ReadIOPS, l.Burst)
	s.reads.bytes.configure(now, l.ReadBPS, l.Burst)
	s.writes.requests.configure(now, l.WriteIOPS, l.Burst)
	s.writes.bytes.configure(now, l.WriteBPS, l.Burst)
}

func (s *schedule) readyAt(l *lane) instant { return max(s.total.readyAt(), l.readyAt()) }

func (s *schedule) charge(now instant, r *block.Request) {
	s.last = s.laneOf(r)
	s.last.charge(now, r)
	s.total.charge(now, r)
}

// admit reports whether a new request passes now. Otherwise it has joined its queue.
func (s *schedule) admit(w waiter) bool {
	now, l := w.since, s.laneOf(w.request)
	anotherIsFirst := len(l.queue) > 0 || s.total.isLimited() && s.nextLane(now) != nil
	if anotherIsFirst || s.readyAt(l) > now {
		l.queue = append(l.queue, w)
		return false
	}
	s.charge(now, w.request)
	return true
}

// nextLane returns the lane whose first request passes now, or nil. The lanes take turns, so that
// a read does not wait behind the whole write-back of a page cache.
func (s *schedule) nextLane(now instant) (next *lane) {
	for _, l := range s.lanes() {
		ready := len(l.queue) > 0 && s.readyAt(l) <= now
		if ready && (next == nil || next == s.last) {
			next = l
		}
	}
	return next
}

// takeReady moves the requests that the limits allow now from the queues to out.
func (s *schedule) takeReady(now instant, out []waiter) []waiter {
	for l := s.nextLane(now); l != nil; l = s.nextLane(now) {
		w := l.queue[0]
		l.queue[0], l.queue = waiter{}, l.queue[1:]
		l.countWait(now, w)
		s.charge(now, w.request)
		out = append(out, w)
	}
	return out
}

// takeExceptions moves the requests that are abandoned or due from the queues to out.
func (s *schedule) takeExceptions(now instant, out []waiter) []waiter {
	for _, l := range s.lanes() {
		l.queue = slices.DeleteFunc(l.queue, func(w waiter) bool {
			switch {
			case w.isAbandoned():
			case w.isDue(now):
				l.early++
				l.charge(now, w.request) // debt at a shared limit would stop the other lane for block.MaxDelay
			default:
				return false
			}
			l.countWait(now, w)
			out = append(out, w)
			return true
		})
	}
	return out
}

// nextAt returns when the limits allow the next request, and whether one waits.
func (s *schedule) nextAt() (at instant, waits bool) {
	for _, l := range s.lanes() {
		if len(l.queue) > 0 && (!waits || s.readyAt(l) < at) {
			at, waits = s.readyAt(l), true
		}
	}
	return at, waits
}
