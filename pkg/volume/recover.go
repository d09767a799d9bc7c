package volume

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

// ErrSuperseded ends a target whose epoch is no longer the highest.
var ErrSuperseded = errors.New("epoch is superseded")

// recovery takes the volume over. It acquires an epoch, chooses the history to continue, and lets
// replicas join until the target can serve.
type recovery struct {
	*shared
	retryAt  Time // in Loading: the record is read then; 0: an answer is due
	released bool // the last target ended in good order: its lease is over
	served   bool // it has been Serving: the leases of all older targets are over
	accepts  bool // requests are accepted: no older target can acknowledge writes
	chooseAt Time // in Fencing: the history is chosen then; 0: it cannot be chosen yet
	chosenAt Time
	unclean  string // why acknowledged writes may be lost, for users
	tail     tail
}

func (r *recovery) advance() {
	if r.phase == Loading && r.retryAt != 0 && r.now >= r.retryAt && (!r.calling() || mutant.On(mutant.StaleAnswer)) {
		r.start()
	}
	if r.phase == Fencing {
		r.chooseHistory()
	}
	if r.phase == Tailing {
		r.fetchTail()
	}
	if r.phase >= Joining && r.phase < Stopped {
		r.joinAll()
	}
	if r.phase == Joining && r.writable() {
		r.passBarrier()
	}
	if r.phase == Leasing && (r.released || mutant.On(mutant.NoLeaseWait) || r.now >= r.chosenAt+r.cfg.Timing.LeaseWait) {
		r.phase, r.served, r.log.served = Serving, true, r.log.size
	}
}

func (r *recovery) lost(p *peer) {
	if r.phase == Tailing && r.tail.from == p {
		r.restart(fmt.Sprintf("replica %s was lost while its last operations were read", p.id))
	}
}

func (r *recovery) reset() {
	r.tail = tail{}
	r.retryAt = r.now + r.cfg.Timing.Retry
}

// start reads the record.
func (r *recovery) start() {
	r.phase, r.retryAt = Loading, 0
	r.load(r.acquireEpoch)
}

func (r *recovery) startLater() { r.phase, r.retryAt = Loading, r.now+r.cfg.Timing.Retry }

// acquireEpoch takes the next epoch.
func (r *recovery) acquireEpoch(rec Record, err error) {
	if err == nil {
		err = rec.Check()
	}
	switch {
	case errors.Is(err, ErrRecord):
		r.rec = rec
		r.halt(fmt.Errorf("volume %s: %w", r.cfg.Volume, err))
		return
	case err != nil:
		r.startLater()
		return
	case r.accepts && rec.Holder != r.cfg.Instance && !mutant.On(mutant.StaleHost):
		// Hosts have gone on with another target. What waits here must never be done.
		r.halt(r.overtaken(rec))
		return
	}
	next := rec
	if r.cfg.Layout != nil {
		next = r.cfg.Layout.complete(rec)
	}
	conf := next.config()
	if conf.Level == "" {
		conf.Level = r.cfg.Level
	}
	sys, err := conf.System()
	if err != nil {
		r.halt(fmt.Errorf("record of volume %s: %w", r.cfg.Volume, err))
		return
	}
	next.Epoch, next.Holder = rec.Epoch+1, r.cfg.Instance
	r.released = rec.Holder == ""
	r.sys, r.phase = sys, Acquiring
	r.adoptRecord(next)
	r.follow()
	r.exchange(rec, next, r.onEpochSwapped)
	if mutant.On(mutant.EpochUnswapped) {
		r.abandon()
		r.fence()
	}
}

// onEpochSwapped handles the Authority's answer. After an error, the record is read again to see
// who has the epoch.
func (r *recovery) onEpochSwapped(err error) {
	if err != nil {
		r.startLater()
		return
	}
	r.fence()
}

// fence asks every replica for its promise.
func (r *recovery) fence() {
	r.phase, r.chooseAt = Fencing, 0
	if mutant.On(mutant.EarlyRequests) {
		r.accepts = true
	}
	for _, p := range r.peers {
		p.greet()
	}
}

// chooseHistory picks the longest history once enough voters have promised.
func (r *recovery) chooseHistory() {
	eligible, grace, unclean := r.counts, r.cfg.Timing.Grace, ""
	if !r.recoverable() {
		clean := func(p *peer) bool { return r.counts(p) || p.unheard() }
		if r.sys.Recover(r.byReplicaID(clean)) || !r.mayRecoverUnclean() {
			r.chooseAt = 0
			return
		}
		eligible, grace = r.holds, r.cfg.Timing.UncleanGrace
		unclean = "too many replicas lost their memory or their data at once; the volume was reopened from the best copy: " +
			"writes that were acknowledged and not flushed may be missing. Applications that had the volume open get I/O errors; " +
			"restart the pods that use it, and check the applications' data"
	}
	best := r.findBestReplica(eligible)
	if best.kept() {
		grace = r.cfg.Timing.UncleanGrace // its rebuild would be in vain
	}
	if r.every(func(p *peer) bool { return !p.unheard() }) {
		grace = 0
	}
	if r.chooseAt == 0 || r.chooseAt > r.now+grace {
		r.chooseAt = r.now + grace
	}
	switch {
	case r.now < r.chooseAt:
	case unclean != "" && r.rec.Lost != r.rec.Epoch && !mutant.On(mutant.SessionKept):
		r.endSessions()
	case best.kept() && !mutant.On(mutant.KeepUnreturned):
		r.chooseAt = 0
		best.returnToKeptState()
	default:
		r.adoptHistory(best, unclean)
	}
}

// returnToKeptState tells a replica to go back, step by step, to the state that it kept when its
// rebuild began. The replica then sends a new State. If other replicas answer meanwhile, recovery
// continues with them.
func (p *peer) returnToKeptState() {
	p.state = returning
	p.ask(replication.Message{Type: replication.Return}, func(m replication.Message) {
		if m.Code != replication.OK {
			p.fail(m.Code, "it cannot go back to the content that it has kept: "+m.Text)
			return
		}
		p.returnToKeptState()
	})
}

// recoverable reports whether the replicas heard hold every acknowledged operation. They
// do if one voter of each write quorum was heard that still holds all it acknowledged.
// A voter that has missed the newest epoch that one of these has begun is not needed:
// DESIGN.md has the proof.
func (r *recovery) recoverable() bool {
	if mutant.On(mutant.RecoverFromOne) {
		return slices.ContainsFunc(r.voters, r.counts)
	}
	var newest history.Epoch
	for _, p := range r.voters {
		if r.counts(p) || mutant.On(mutant.MissedAlone) && slices.ContainsFunc(r.voters, r.counts) {
			newest = max(newest, p.lastBegunEpoch())
		}
	}
	return r.sys.Recover(r.byReplicaID(func(p *peer) bool {
		missed := p.lastBegunEpoch() > 0 && p.lastBegunEpoch() < newest
		return r.counts(p) || missed
	}))
}

// mayRecoverUnclean reports whether the volume may be reopened although memory was lost: the
// replicas heard hold everything that was flushed, or no other replica can come.
func (r *recovery) mayRecoverUnclean() bool {
	if r.sys.Recover(r.byReplicaID(r.holds)) {
		return true
	}
	return r.every(func(p *peer) bool { return !p.unheard() && !p.hasTransientFailure() }) && slices.ContainsFunc(r.voters, r.holds)
}

// findBestReplica returns the eligible replica with the longest history.
func (r *recovery) findBestReplica(eligible func(*peer) bool) *peer {
	var best *peer
	for _, p := range r.voters {
		if eligible(p) && (best == nil || best.position().Less(p.position()) || best.kept() && !p.position().Less(best.position())) {
			best = p
		}
	}
	return best
}

// adoptHistory makes the history of the best replica the history of this epoch.
func (r *recovery) adoptHistory(best *peer, unclean string) {
	r.unclean, r.chosenAt, r.accepts = unclean, r.now, true
	o := &r.log
	o.last, o.commit, o.snapped, o.size = best.st.Seq, best.st.Seq, 0, best.st.Size
	o.hist = extendHistory(best.st.History, history.Entry{Epoch: r.rec.Epoch, First: o.last + 1})
	low := o.last
	for _, p := range r.voters {
		p.syncedAt = r.now
		if r.member(p) && p.common() == p.st.Seq && p.st.Seq+1 >= best.st.Tail {
			low = min(low, p.st.Seq)
		}
	}
	o.backlog = backlog{first: low + 1}
	r.tail = tail{from: best, next: low + 1, got: low + 1}
	r.phase = Tailing
	r.waiting.writes = append(r.waiting.takeLostWrites(o.last), r.waiting.writes...)
	if mutant.On(mutant.TailForgotten) {
		o.last, o.commit = low, low
		o.hist = extendHistory(best.st.History.At(low), history.Entry{Epoch: r.rec.Epoch, First: low + 1})
	}
}

// takeLostWrites removes the writes that wait for a flush and that recovery has lost. They must be
// done again: otherwise a later flush would acknowledge them.
func (q *queues) takeLostWrites(last history.Seq) (lost []*Request) {
	q.flushes = slices.DeleteFunc(q.flushes, func(r *Request) bool {
		if r.Op == block.OpFlush || r.seq <= last {
			return false
		}
		lost = append(lost, r)
		return true
	})
	return lost
}

// extendHistory appends e. It drops entries without an operation and, beyond the limit, the
// oldest entries: a replica that would need those is rebuilt in full.
func extendHistory(h history.History, e history.Entry) history.History {
	h = slices.Clone(h)
	for len(h) > 0 && h[len(h)-1].First == e.First {
		h = h[:len(h)-1]
	}
	if n := len(h) - replication.MaxHistory + 1; n > 0 {
		h = h[n:]
	}
	return append(h, e)
}

// passBarrier runs when a write quorum has the history and the beginning of this epoch. The first
// time for a volume, it notes in the record that operations may exist.
func (r *recovery) passBarrier() {
	if r.rec.Initialized || mutant.On(mutant.NoInitialized) {
		r.phase = Leasing
		return
	}
	old := r.rec
	r.rec.Initialized = true
	r.phase = Initializing
	r.exchange(old, r.rec, func(err error) {
		if r.checkSwap(err) {
			r.phase = Leasing
		}
	})
}

// checkSwap reports whether the record was changed. If that is not known, recovery begins
// again.
func (r *recovery) checkSwap(err error) bool {
	if err != nil {
		r.restart(fmt.Sprintf("the volume's record could not be changed: %v", err))
	}
	return err == nil
}

// every reports whether f holds for all voters.
func (r *recovery) every(f func(*peer) bool) bool {
	return !slices.ContainsFunc(r.voters, func(p *peer) bool { return !f(p) })
}

// byReplicaID turns a condition on replicas into one on their IDs.
func (r *recovery) byReplicaID(f func(*peer) bool) func(quorum.ReplicaID) bool {
	return func(id quorum.ReplicaID) bool { return f(r.peer(id)) }
}
