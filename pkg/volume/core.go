// Package volume is the replication core of a volume's target: a pure state machine. It
// acquires an epoch, recovers the history from the replicas, gives operations their order,
// decides when they are acknowledged, and brings replicas up to date that have fallen
// behind. DESIGN.md has the rules, the activities and the failures.
//
// # Concurrency
//
// A Core has no goroutine, clock, socket or file. One goroutine (package target, or the
// simulator) calls its methods with events, and carries out the Actions that Take
// returns, in order.
package volume

import (
	"cmp"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

// Core is the state machine. It passes events on to its activities, and lets each of them
// advance after every event.
type Core struct {
	*shared
	recovery      *recovery
	rebuilds      *rebuilds
	repairs       *repairs
	changes       *changes
	growth        *growth
	snapshots     *snapshots
	writes        *writes
	reads         *reads
	flushes       *flushes
	verifications *verifications
	blanks        *blanks

	reconciliations *reconciliations
	descriptions    *descriptions
}

// New makes a core; Start begins its work.
func New(cfg Config) *Core {
	if cfg.Bounds == (Bounds{}) {
		cfg.Bounds = DefaultBounds()
	}
	s := &shared{cfg: cfg}
	for _, id := range cfg.Replicas {
		s.peer(id)
	}
	c := &Core{shared: s, recovery: &recovery{shared: s}, rebuilds: &rebuilds{shared: s}, repairs: &repairs{shared: s},
		changes: &changes{shared: s}, growth: &growth{shared: s}, snapshots: &snapshots{shared: s}, reads: &reads{shared: s}, flushes: &flushes{shared: s},
		verifications: &verifications{shared: s}, blanks: &blanks{shared: s}, descriptions: &descriptions{shared: s}}
	c.writes = &writes{shared: s, rebuilds: c.rebuilds, repairs: c.repairs}
	c.reconciliations = &reconciliations{shared: s, writes: c.writes, verifications: c.verifications}
	// Reconciliations come before writes, so that a busy host cannot keep them out of the window.
	s.activities = []activity{c.descriptions, c.recovery, c.rebuilds, c.repairs, c.changes, c.growth, c.snapshots, c.reconciliations, c.writes,
		c.reads, c.flushes, c.verifications, c.blanks, &differences{shared: s}}
	return c
}

// advance does what has become possible. An activity can stop the target.
func (c *Core) advance() {
	for _, a := range c.activities {
		if c.phase == Stopped {
			return
		}
		a.advance()
	}
}

// Start begins to take the volume over.
func (c *Core) Start(now Time) {
	c.now = now
	c.recovery.start()
}

// Take returns the actions since the last Take, to be done in order.
func (c *Core) Take() []Action {
	out := c.out
	c.out = nil
	return out
}

// Phase is the current phase.
func (c *Core) Phase() Phase { return c.phase }

// Epoch is the epoch that the target has acquired, or is acquiring.
func (c *Core) Epoch() history.Epoch { return c.rec.Epoch }

// Record is the record of this core's epoch.
func (c *Core) Record() Record { return c.rec }

// Released returns the record by which a closed core gives its epoch back. It lets the next target
// serve at once, so ok is false while a target before this one may still have a lease.
func (c *Core) Released() (next Record, ok bool) {
	next = c.rec
	next.Holder = ""
	return next, c.rec.Holder == c.cfg.Instance && c.recovery.served
}

// Size is the size that hosts may use: after the last acknowledged operation, or as
// recovery has found it. settled is false while recovery has not ended.
func (c *Core) Size() (size uint64, settled bool) {
	return cmp.Or(c.log.served, c.log.size), c.log.served != 0
}

// Session names the sessions that begin now. It is known once recovery has chosen the
// history.
func (c *Core) Session() (history.Epoch, bool) {
	return c.rec.Lost, c.recovery.accepts && c.phase != Stopped
}

// Close ends the core: every request completes with err, and nothing is sent any more.
func (c *Core) Close(err error) { c.end(err) }

// Idle reports whether no request is in progress and every replica that counts has every
// operation: the time to stop.
func (c *Core) Idle() bool {
	waiting := len(c.waiting.snapshots) + len(c.waiting.writes) + len(c.waiting.reads) + len(c.waiting.flushes)
	if c.phase != Serving || waiting+len(c.reads.sent)+len(c.reads.parked)+len(c.flushes.rounds) > 0 {
		return false
	}
	return c.recovery.every(func(p *peer) bool { return p.state == down || p.state == failed || p.acked == c.log.last })
}

// Loaded is the answer to ActLoad.
func (c *Core) Loaded(now Time, rec Record, err error) {
	c.now = now
	if then := c.onLoaded; then != nil {
		c.onLoaded = nil
		then(rec, err)
		c.advance()
	}
}

// Swapped is the answer to ActSwap.
func (c *Core) Swapped(now Time, err error) {
	c.now = now
	if then := c.onSwapped; then != nil {
		c.onSwapped = nil
		then(err)
		c.advance()
	}
}

// Tick tells the time. Call it every few tens of milliseconds, and when Wake says; less often
// while the core is Resting.
func (c *Core) Tick(now Time) {
	c.now = now
	for _, p := range c.peers {
		p.tick()
	}
	c.reads.hedge()
	c.rebuilds.tick()
	c.advance()
}

// Wake is when Tick is to be called at the latest; 0: any time will do.
func (c *Core) Wake() Time { return c.reads.wake() }

// Submit starts a request. Until enough replicas have promised it is refused with
// block.ErrFenced. Otherwise its host could repeat it at an older target that can still
// acknowledge it, and this target would do it again, later.
func (c *Core) Submit(now Time, r *Request) {
	c.now, r.at = now, now
	switch {
	case c.phase == Stopped, !c.recovery.accepts:
		c.complete(r, block.ErrFenced)
	case r.Op < OpSnapshot && r.Session != c.rec.Lost && !mutant.On(mutant.SessionUnchecked):
		c.complete(r, block.ErrSessionOver)
	case r.Op == block.OpRead || r.Op == OpListSnapshots || r.Op == OpAllocated:
		c.waiting.reads = append(c.waiting.reads, r)
	case r.Op == OpChanged:
		c.waiting.lists = append(c.waiting.lists, r)
	case r.Op == OpSnapshot || r.Op == OpPrepare:
		c.waiting.snapshots = append(c.waiting.snapshots, r)
	case r.Op == block.OpFlush:
		c.flushRate.flushed()
		c.waiting.flushes = append(c.waiting.flushes, r)
	default:
		c.waiting.writes = append(c.waiting.writes, r)
	}
	c.advance()
}

// GiveUp says that no one waits for r any more. If r has no number yet, it is forgotten, and
// does not complete. Otherwise a snapshot could be taken after it was dropped.
func (c *Core) GiveUp(r *Request) { r.givenUp = true }

// Connected tells of a new connection to a replica. conn is never 0 and never used twice.
func (c *Core) Connected(now Time, id quorum.ReplicaID, conn uint64) {
	c.now = now
	p := c.peer(id)
	p.dropConnection("")
	p.link, p.room = link{conn: conn, heardAt: now}, 0
	if p.state == failed && now < p.retryAt {
		return // Tick greets it
	}
	if p.state = connected; c.fenced() && slices.Contains(c.peers, p) {
		p.greet()
	}
	c.advance()
}

// Disconnected tells that a connection has ended.
func (c *Core) Disconnected(now Time, id quorum.ReplicaID, conn uint64) {
	c.now = now
	if p := c.peer(id); p.conn == conn {
		p.dropConnection("the connection ended")
		c.advance()
	}
}

// Receive takes a message of a replica.
func (c *Core) Receive(now Time, id quorum.ReplicaID, conn uint64, m replication.Message) {
	c.now = now
	p := c.peer(id)
	if p.conn != conn || c.phase == Stopped {
		return
	}
	p.heardAt = now
	switch m.Type {
	case replication.State:
		p.onState(m)
	case replication.Refused:
		p.onRefused(m)
	case replication.Applied:
		c.writes.applied(p, m)
	case replication.Damage:
		c.repairs.reported(p, m)
	default:
		p.answered(m)
	}
	c.advance()
}

// Configure replaces the layout of a core that was made with one.
func (c *Core) Configure(now Time, l Layout) {
	c.now = now
	if c.cfg.Layout == nil || c.phase == Stopped {
		return
	}
	c.cfg.Layout = &l
	c.follow()
	c.advance()
}

// Resize tells the size that the volume should have. A volume never shrinks.
func (c *Core) Resize(now Time, size uint64) {
	c.now = now
	c.growth.setSize(size)
	c.advance()
}

// Verify asks for a verification; request names it in Status. One that is in progress
// continues, and answers the request.
func (c *Core) Verify(now Time, request string) {
	c.now = now
	c.verifications.request(request)
	c.advance()
}

// Repair asks to make replicas that differ identical again; Status has the result. A request
// that is in progress, or was the last to end, is ignored. Any other request replaces the one
// that waits for its turn, and an empty request withdraws that one.
func (c *Core) Repair(now Time, request RepairRequest) {
	c.now = now
	c.reconciliations.request(request)
	c.advance()
}
