package nfs

import (
	"errors"
	"fmt"
	"slices"
)

// errSession means that the server does not accept the session any more.
var errSession = errors.New("the NFS session is lost")

const (
	maxSlots  = 32
	maxOps    = 16
	maxCached = 8 << 10 // bytes of a reply that the server keeps for a slot
)

// Epoch is the client ID. What was opened or locked in another epoch is gone, unless it was reclaimed.
type Epoch uint64

type session struct {
	id    [16]byte
	epoch Epoch
	free  chan *slot
}

// slot carries one call at a time. The server recognizes a repeated call by its sequence number.
type slot struct{ id, sequence uint32 }

func exchangeID(owner string, boot uint64, epoch *Epoch, sequence *uint32) Op {
	const noPNFS = 0x10000
	return Op{code: opExchangeID, args: func(e *encoder) {
		e.u64(boot)
		e.text(owner)
		e.u32(noPNFS, 0, 0) // no state protection, no implementation ID
	}, result: func(d *decoder) { *epoch, *sequence = Epoch(d.u64()), d.u32() }}
}

func createSession(s *session, sequence uint32) Op {
	return Op{code: opCreateSession, args: func(e *encoder) {
		e.u64(uint64(s.epoch))
		e.u32(sequence, 0)
		e.u32(0, maxReply, maxReply, maxCached, maxOps, maxSlots, 0)
		e.u32(0, 4096, 4096, 0, 2, 1, 0) // of the back channel, which is never bound
		e.u32(0, 1, 0)
	}, result: func(d *decoder) {
		d.fixed(s.id[:])
		d.take(12)
		request, reply := d.u32(), d.u32()
		d.take(8)
		slots := min(d.u32(), maxSlots)
		if slots == 0 || min(request, reply) < MaxData+1024 {
			d.fail()
		}
		s.free = make(chan *slot, slots)
		for id := range slots {
			s.free <- &slot{id: id, sequence: 1}
		}
	}}
}

func (s *session) sequence(at *slot, ops []Op) Op {
	return Op{code: opSequence, result: skip(36), args: func(e *encoder) {
		e.fixed(s.id[:])
		e.u32(at.sequence, at.id, uint32(cap(s.free)-1))
		e.flag(slices.ContainsFunc(ops, func(op Op) bool { return !op.repeat }))
	}}
}

// Call runs compounds in one session.
type Call struct {
	Epoch Epoch
	As    User

	client  *Client
	session *session
}

// Run executes operations in order, up to the first that fails.
func (c Call) Run(ops ...Op) error {
	at := <-c.session.free // each user returns its slot when the client's context ends
	defer func() { c.session.free <- at }()
	ops = append([]Op{c.session.sequence(at, ops)}, ops...)
	for {
		done, err := c.client.send(c.As, ops...)
		switch {
		case errors.Is(err, errRetryUncachedRep):
			at.sequence++
		case done > 0:
			at.sequence++
			if errors.Is(err, errStaleClientID) {
				return errSession
			}
			return err
		case errors.Is(err, errDelay): // the first transmission is still being executed
			if err := c.client.pause(); err != nil {
				return err
			}
		case errors.Is(err, ErrClosed), errors.Is(err, ErrProtocol):
			at.sequence++ // if the server has not counted it, the next call ends the session
			return err
		default:
			return fmt.Errorf("%w (%s)", errSession, err.Error())
		}
	}
}
