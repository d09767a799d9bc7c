package volume

import (
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/quorum"
)

// activity is one of the things that a target does, such as rebuilds. It owns the state
// that it needs for that.
type activity interface {
	advance()       // does what has become possible
	lost(p *peer)   // the connection to p has ended: its open requests get no answer
	reset()         // the epoch has ended, and all connections: nothing of it goes on
	status(*Status) // adds what users should know
}

// shared is what the activities work on together.
type shared struct {
	cfg        Config
	now        Time
	phase      Phase
	activities []activity // in the order in which they advance
	stop       error      // why the target has stopped

	all    []*peer // every replica known
	peers  []*peer // the replicas that are kept up to date; the preferred one first
	voters []*peer // those of them that vote
	// follows counts the calls of follow: the record or the layout may have changed.
	follows uint64

	rec Record        // the volume's record, with the epoch of this target
	sys quorum.System // decides how many voters are enough
	calls
	log       operations
	latency   interval // of hosts' writes; rebuilds adapt to it
	flushRate flushRate
	waiting   queues
	// disputed are the sectors that a reconciliation has read and may rewrite. Every write
	// removes its extent from them, so older content never replaces it.
	disputed block.Set

	out    []Action // for the driver
	lastID uint64   // of a request to a replica
}

// queues are the requests of hosts that wait to be sent to replicas.
type queues struct{ snapshots, writes, reads, flushes, lists []*Request }

// refuse completes the requests that wait.
func (s *shared) refuse(err error) {
	for _, rs := range [][]*Request{s.waiting.snapshots, s.waiting.writes, s.waiting.reads, s.waiting.flushes, s.waiting.lists} {
		for _, r := range rs {
			s.complete(r, err)
		}
	}
	s.waiting = queues{}
}

func (s *shared) act(a Action) { s.out = append(s.out, a) }

func (s *shared) complete(r *Request, err error) {
	s.act(Action{Kind: ActComplete, Req: r, Err: err})
}

// halt ends the target.
func (s *shared) halt(err error) {
	s.stop = err
	s.end(block.ErrFenced)
	s.act(Action{Kind: ActStop, Err: err})
}

// end completes every request with err. Nothing is sent any more.
func (s *shared) end(err error) {
	s.phase = Stopped
	s.reset()
	s.refuse(err)
}

// restart begins again with a new epoch. Requests wait, and are done again.
func (s *shared) restart(why string) {
	s.phase = Loading
	for _, p := range s.peers {
		p.disconnect(why)
	}
	s.reset()
}

func (s *shared) reset() {
	s.abandon()
	for _, a := range s.activities {
		a.reset()
	}
}

// fenced reports whether the epoch is acquired, so that it may be sent to replicas.
func (s *shared) fenced() bool { return s.phase >= Fencing && s.phase != Stopped }

func (s *shared) peer(id quorum.ReplicaID) *peer {
	for _, p := range s.all {
		if p.id == id {
			return p
		}
	}
	p := &peer{shared: s, id: id}
	s.all = append(s.all, p)
	return p
}

// synced reports whether a voter counts: it has recorded the beginning of this epoch,
// and has every operation up to the one that it has acknowledged last.
func (s *shared) synced(id quorum.ReplicaID) bool { return s.peer(id).state == synced }

// writable reports whether a write quorum is in sync.
func (s *shared) writable() bool { return s.sys != nil && s.sys.Write(s.synced) }

// inSync are the replicas in sync.
func (s *shared) inSync() (ps []*peer) {
	for _, p := range s.peers {
		if p.state == synced {
			ps = append(ps, p)
		}
	}
	return ps
}

// leased reports whether a write quorum has confirmed this epoch recently enough.
func (s *shared) leased() bool {
	if mutant.On(mutant.NoLease) {
		return true
	}
	return s.sys.Write(func(id quorum.ReplicaID) bool {
		p := s.peer(id)
		return p.state == synced && p.lease != 0 && s.now-p.lease < s.cfg.Timing.Lease
	})
}

// commit acknowledges the operations that a write quorum has.
func (s *shared) commit() {
	for s.log.commit < s.log.last && s.committed(s.log.commit+1) {
		r := s.log.commitNext()
		if r == nil {
			continue
		}
		s.latency.add(s.now - r.at)
		if (r.needsFlush() || s.cfg.AlwaysDurable) && !mutant.On(mutant.FlushForgotten) {
			s.flushRate.flushed()
			s.waiting.flushes = append(s.waiting.flushes, r)
		} else {
			s.complete(r, nil)
		}
	}
}

// committed reports whether a write quorum has operation seq.
func (s *shared) committed(seq history.Seq) bool {
	if mutant.On(mutant.AckEarly) {
		return slices.ContainsFunc(s.peers, func(p *peer) bool {
			return s.sys.Write(func(id quorum.ReplicaID) bool { return id == p.id || s.peer(id).has(seq) })
		})
	}
	return s.sys.Write(func(id quorum.ReplicaID) bool { return s.peer(id).has(seq) })
}

// follow rebuilds the list of replicas that are kept up to date: the voters, and those that will
// vote.
func (s *shared) follow() {
	s.follows++
	old := s.peers
	s.peers, s.voters = nil, nil
	for _, id := range s.members() {
		p := s.peer(id)
		s.peers = append(s.peers, p)
		if slices.Contains(s.rec.Voters, id) {
			s.voters = append(s.voters, p)
		}
		if !slices.Contains(old, p) && p.state == connected && s.fenced() {
			p.greet()
		}
	}
	for _, p := range old {
		if !slices.Contains(s.peers, p) {
			p.disconnect("it is no longer part of the volume")
		}
	}
}

// members are the replicas of the volume; the preferred one first.
func (s *shared) members() (ids []quorum.ReplicaID) {
	if l := s.cfg.Layout; l != nil {
		ids = slices.Clone(l.Replicas)
	} else {
		ids = slices.DeleteFunc(slices.Clone(s.cfg.Replicas), func(id quorum.ReplicaID) bool { return !slices.Contains(s.rec.Voters, id) })
	}
	for _, id := range s.rec.Voters {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// overtaken returns the error for a record which shows that another target has taken over.
func (s *shared) overtaken(rec Record) error {
	return fmt.Errorf("target %s of volume %s has taken over with epoch %d: %w", rec.Holder, s.cfg.Volume, rec.Epoch, ErrSuperseded)
}
