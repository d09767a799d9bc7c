package volume

import (
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

// peerState is a replica as the target sees it.
type peerState uint8

const (
	down        peerState = iota // not connected
	connected                    // has not been told of this epoch
	greeting                     // was sent a Hello
	returning                    // goes back to what it has kept
	heard                        // has promised; peer.st is what it has said
	joining                      // gets the operations that it lacks
	synced                       // has all operations, and counts
	rebuilding                   // gets blocks and new operations; does not count
	backfilling                  // gets the blocks of a snapshot, and no operations
	failed                       // has said why it cannot work
)

var peerStateNames = [...]string{"down", "connected", "greeting", "returning", "heard", "joining", "synced", "rebuilding", "backfilling", "failed"}

func (s peerState) String() string { return peerStateNames[s] }

// streaming reports whether the replica gets every new operation.
func (s peerState) streaming() bool { return s == joining || s == synced || s == rebuilding }

// peer is one replica.
type peer struct {
	*shared
	id quorum.ReplicaID
	link
	state peerState
	st    replication.Message // its last State

	sent    history.Seq // the last operation that it was sent
	acked   history.Seq // the last one that it has acknowledged
	movedAt Time        // when acked or, while it had everything, sent changed last

	syncedAt Time    // when it ceased to be in sync, or when recovery has chosen the history
	damage   damage  // what it cannot read
	read     latency // of its answers to reads
	noPull   bool    // its fetches took too long: its rebuilds go through the target
	room     uint64  // it has room for a volume of so many bytes; after a loss it is asked again
	turnAt   Time    // its host is busy with other rebuilds; it is asked again then

	reason  replication.Code // why it is down or has failed
	text    string           // the same for users
	retryAt Time             // when it has failed: it is greeted again then
}

// link is the connection to a replica, with all that ends with it.
type link struct {
	conn      uint64              // 0: none
	questions map[uint64]question // the requests without an answer, by ID
	heardAt   Time                // when the last message came
	pingAt    Time                // when the last ping was sent; 0: never
	pinged    bool                // the last ping has no answer
	lease     Time                // when the last ping was sent that has an answer
	stable    history.Seq         // it has said that all up to here is on its disk
	rebuiltAt history.Seq         // its rebuild on this connection ended there; 0: there was none
	reading   int                 // reads without an answer
	begins    bool                // Begin has no answer
	grows     bool                // Grow has no answer
	confirms  bool                // it is blank, and the Authority was asked since it said so

	describing describing
}

// maxQuestions is the number of requests that a replica may leave without an answer.
const maxQuestions = 8 << 10

// question is a request without an answer.
type question struct {
	answer replication.Type // what it will be
	then   func(replication.Message)
}

// answerTo is the type of message that answers a request.
func answerTo(request replication.Type) replication.Type {
	switch request {
	case replication.Read:
		return replication.Data
	case replication.Tail:
		return replication.TailOp
	case replication.Ping:
		return replication.Pong
	case replication.Changed, replication.Rebuild:
		return replication.Extents
	case replication.Snapshots:
		return replication.SnapshotList
	case replication.Digest:
		return replication.Digests
	}
	return replication.Done
}

func (p *peer) send(m replication.Message) {
	m.Epoch = p.rec.Epoch
	p.act(Action{Kind: ActSend, To: p.id, Conn: p.conn, Msg: m})
}

// ask sends a request. then gets the answer; if the connection ends before, it is not
// called.
func (p *peer) ask(m replication.Message, then func(replication.Message)) (id uint64) {
	p.lastID++
	m.ID = p.lastID
	if p.questions == nil {
		p.questions = map[uint64]question{}
	}
	p.questions[m.ID] = question{answerTo(m.Type), then}
	p.send(m)
	return m.ID
}

// answered hands an answer to the one that has asked. An answer that was not asked for
// is ignored.
func (p *peer) answered(m replication.Message) {
	q, ok := p.questions[m.ID]
	delete(p.questions, m.ID)
	switch {
	case !ok:
	case m.Type != q.answer:
		p.disconnect(fmt.Sprintf("it sent %v instead of %v", m.Type, q.answer))
	default:
		q.then(m)
	}
}

// stream sends the operations that the replica has not been sent.
func (p *peer) stream() {
	if !p.state.streaming() {
		return
	}
	if p.sent == p.acked {
		p.movedAt = p.now
	}
	var flags uint8
	if p.state == synced && p.flushRate.high() {
		flags = replication.FlagStable
	}
	for p.sent < p.log.last {
		e := p.log.at(p.sent + 1)
		p.send(replication.Message{Type: replication.Apply, Flags: flags, Seq: e.seq, Kind: e.kind, Base: e.base, Extent: e.extent, Bufs: e.bufs})
		p.sent++
	}
}

// begin sends m as a Begin: the replica counts once it has all that it was sent.
func (p *peer) begin(m replication.Message) {
	m.Type, m.Seq, m.History = replication.Begin, p.sent, p.log.hist
	p.begins, p.damage.renewed = true, false
	p.ask(m, func(replication.Message) {
		p.begins = false
		if !p.damage.renewed {
			p.damage.oldCopies = nil
		}
		p.state, p.text, p.reason = synced, "", replication.OK
		p.commit()
	})
}

// has reports whether the replica counts and has operation seq.
func (p *peer) has(seq history.Seq) bool {
	counts := p.state == synced || mutant.On(mutant.CatchUpCounts) && p.state.streaming()
	return counts && p.acked >= seq
}

// disconnect closes the connection. The driver makes a new one.
func (p *peer) disconnect(why string) {
	if p.conn != 0 {
		p.act(Action{Kind: ActReset, To: p.id, Conn: p.conn})
		p.dropConnection(why)
	}
}

// dropConnection forgets the connection and everything that waits for it.
func (p *peer) dropConnection(why string) {
	if p.conn == 0 {
		return
	}
	streamed := p.state.streaming()
	if p.state == synced {
		p.syncedAt = p.now
	}
	p.link = link{}
	if p.state != failed {
		p.state, p.text, p.reason = down, why, replication.OK
	}
	for _, a := range p.activities {
		a.lost(p)
	}
	left := slices.ContainsFunc(p.voters, func(v *peer) bool { return v.state == joining || v.state == synced })
	if streamed && !left && p.phase >= Joining && p.phase < Stopped {
		p.restart("every replica was lost")
	}
}

// fail disconnects a replica and leaves it alone for a while.
func (p *peer) fail(code replication.Code, text string) {
	p.disconnect(text)
	p.state, p.reason, p.text = failed, code, text
	p.retryAt = p.now + 5*p.cfg.Timing.Retry
}
