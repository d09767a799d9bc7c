package replica

import (
	"fmt"

	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// Reply sends a message back on the connection that a request came from. It does not
// block and may be called on any goroutine.
type Reply func(replication.Message)

// maxBatch is the most operations of one batch.
const maxBatch = 256

// Handle handles ms, which came in this order on conn. It returns false when the
// connection must be closed.
func (c *Core) Handle(conn ConnID, ms []replication.Message, reply Reply) bool {
	for len(ms) > 0 {
		n := countWrites(ms)
		if n > 0 {
			if !c.write(conn, ms[:n], reply) {
				return false
			}
			ms = ms[n:]
			continue
		}
		c.applyPending()
		if !c.request(conn, &ms[0], reply) {
			return false
		}
		ms = ms[1:]
	}
	return true
}

// countWrites counts the messages at the start of ms that change content and can be one
// batch.
func countWrites(ms []replication.Message) int {
	n := 0
	for n < len(ms) && n < maxBatch && (ms[n].Type == replication.Apply || ms[n].Type == replication.Copy) {
		if n > 0 && reportsLoss(ms[n]) {
			break // keepOldCopy reads what the earlier ones have written
		}
		if n++; needsRoom(&ms[n-1]) {
			break // what follows depends on a new size, and makeRoomFor looks at the last one
		}
	}
	return n
}

// request handles a message that is not a write.
//
//lint:dispatch one case for each type
func (c *Core) request(conn ConnID, m *replication.Message, reply Reply) bool {
	if m.Type == replication.Hello {
		return c.hello(conn, m, reply)
	}
	if m.Type == replication.Fetch {
		return c.fetch(m, reply)
	}
	if !c.obeyed(conn, m, reply) {
		return false
	}
	if c.rec.Membership == replication.Failed {
		reply(c.state())
		return false
	}
	if m.Type != replication.Format && m.Type != replication.Ping && c.store == nil {
		reply(c.refusal(m, replication.ErrRequest, fmt.Sprintf("%v to a replica without an extent", m.Type)))
		return false
	}
	switch m.Type {
	case replication.Format:
		return c.format(m, reply)
	case replication.Adopt:
		return c.adopt(m, reply)
	case replication.Begin:
		return c.begin(m, reply)
	case replication.Rebuild:
		return c.rebuild(m, reply)
	case replication.Pull:
		return c.pull(conn, m, reply)
	case replication.Grow:
		c.grow(m, reply)
	case replication.Return:
		return c.returnToKept(m, reply)
	case replication.Describe:
		return c.describe(m, reply)
	case replication.Turn:
		c.takeTurn(m, reply)
	case replication.Copied:
		return c.copied(m, reply)
	case replication.Changed:
		c.list(m, reply)
	case replication.Settle:
		return c.settle(m, reply)
	case replication.Snapshots:
		c.snapshots(m.ID, reply)
	case replication.Freeze:
		return c.freeze(m, reply)
	case replication.Thaw:
		c.thaw()
		reply(replication.Message{Type: replication.Done, ID: m.ID})
	case replication.Digest:
		c.digest(m, reply)
	case replication.Flush:
		c.flush(m.ID, reply)
	case replication.Read:
		return c.read(conn, m, reply)
	case replication.Tail:
		c.tailOp(m, reply)
	case replication.Ping:
		reply(replication.Message{Type: replication.Pong, ID: m.ID, Seq: c.applied})
	default:
		reply(c.refusal(m, replication.ErrRequest, fmt.Sprintf("%v is not a request", m.Type)))
		return false
	}
	return true
}

// obeyed checks the epoch rule: only the connection is obeyed that said Hello last,
// with the highest epoch promised.
func (c *Core) obeyed(conn ConnID, m *replication.Message, reply Reply) bool {
	ours := conn == c.current || mutant.On(mutant.AnyConnection)
	if ours && m.Epoch == c.rec.Promised || mutant.On(mutant.AnyEpoch) {
		return true
	}
	reply(c.supersededBy(m))
	return false
}

// supersededBy refuses a message of an older epoch or connection.
func (c *Core) supersededBy(m *replication.Message) replication.Message {
	return c.refusal(m, replication.OK, fmt.Sprintf("epoch %d is superseded, %d is promised", m.Epoch, c.rec.Promised))
}

func (c *Core) refusal(m *replication.Message, code replication.Code, text string) replication.Message {
	return replication.Message{Type: replication.Refused, ID: m.ID, Code: code, Text: text, Promised: c.rec.Promised}
}

// refuseInvalid refuses a message that breaks the protocol. The connection ends.
func (c *Core) refuseInvalid(m *replication.Message, reply Reply) bool {
	text := fmt.Sprintf("%v is not valid for %v", m, c)
	c.log.Warn("request refused: " + text)
	reply(c.refusal(m, replication.ErrRequest, text))
	return false
}

// persistAndAnswer stores the record, then answers m.
func (c *Core) persistAndAnswer(m *replication.Message, reply Reply) bool {
	if err := c.persist(); err != nil {
		c.setFailed(fmt.Errorf("%v: %w", m.Type, err))
		reply(c.state())
		return false
	}
	reply(replication.Message{Type: replication.Done, ID: m.ID})
	return true
}

// onStore runs f, which may block, outside Handle.
func (c *Core) onStore(f func(store.Store)) {
	s := c.store
	c.cfg.Run(func() { f(s) })
}

// failLater records a failure that was found outside Handle.
func (c *Core) failLater(err error) {
	c.mu.Lock()
	if c.broken == nil && err != nil {
		c.broken = err
		close(c.broke)
	}
	c.mu.Unlock()
}
