package volume

import "slices"

// Resting reports whether Tick has nothing to do but to renew the lease. Then the next Tick may
// wait for Timing.Rest, or for an event other than a Pong.
//
// Safety does not depend on it: every event brings its own time, and a read checks the lease by
// that. A wrong answer can only delay something by Timing.Rest.
func (c *Core) Resting() bool {
	if !c.Idle() || len(c.waiting.lists) > 0 || c.calling() || c.cfg.Size > c.log.size {
		return false
	}
	running := c.rebuilds.run != nil || len(c.repairs.running) > 0 || c.changes.step != nil || c.snapshots.next != nil ||
		c.verifications.run != nil || c.reconciliations.run != nil
	return !running && !slices.ContainsFunc(c.peers, func(p *peer) bool { return !p.resting() })
}

// resting reports whether the replica is in sync, has its vote and a lease, and owes no answer.
func (p *peer) resting() bool {
	return p.state == synced && slices.Contains(p.voters, p) && p.lease != 0 && len(p.questions) == 0 && len(p.damage.known) == 0
}

// Rest is the longest time between two calls of Tick while the core is resting. Pings are then at
// most Ping + Rest apart. That is less than Lease, so the first read does not wait.
func (t Timing) Rest() Time { return t.Lease / 2 }
