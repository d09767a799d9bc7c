package replica

import (
	"slices"
	"time"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// The default limits of the tail. A target drops a replica that lags further behind than
// volume.Backlog…, and those limits are smaller. So with these, the replica that has the most
// operations always still holds the ones that other replicas miss.
const (
	TailBytes = 24 << 20
	TailOps   = 8192
)

// tail holds the last operations that were applied, oldest first, without gaps.
type tail struct {
	ops      []store.Op
	bytes    int
	maxBytes int
	maxOps   int
}

func newTail(cfg Config) tail {
	t := tail{maxBytes: TailBytes, maxOps: TailOps}
	if cfg.TailBytes != 0 {
		t.maxBytes = cfg.TailBytes
	}
	if cfg.TailOps != 0 {
		t.maxOps = cfg.TailOps
	}
	return t
}

// push adds an operation. The tail then owns op.Own.
func (t *tail) push(op store.Op) {
	t.ops = append(t.ops, op)
	t.bytes += len(op.Data)
	n := 0
	for t.bytes > t.maxBytes || len(t.ops)-n > t.maxOps {
		t.drop(&t.ops[n])
		n++
	}
	t.ops = t.ops[n:]
}

func (t *tail) drop(o *store.Op) {
	t.bytes -= len(o.Data)
	o.Own.Free()
	o.Data, o.Own = nil, nil
}

func (t *tail) clear() {
	for i := range t.ops {
		t.drop(&t.ops[i])
	}
	t.ops = nil
}

// get returns an operation with a copy of its data, because the tail reuses its buffers.
func (t *tail) get(seq history.Seq) (store.Op, bool) {
	if len(t.ops) == 0 || seq < t.ops[0].Seq || seq > t.ops[len(t.ops)-1].Seq {
		return store.Op{}, false
	}
	op := t.ops[seq-t.ops[0].Seq]
	op.Data, op.Own = slices.Clone(op.Data), nil
	return op, true
}

// first returns the number of the oldest operation, or next when there is none.
func (t *tail) first(next history.Seq) history.Seq {
	if len(t.ops) == 0 {
		return next
	}
	return t.ops[0].Seq
}

// tailOp answers with an operation of the tail.
func (c *Core) tailOp(m *replication.Message, reply Reply) {
	r := replication.Message{Type: replication.TailOp, ID: m.ID, Seq: m.Seq}
	op, ok := c.tail.get(m.Seq)
	if !ok {
		r.Code = replication.ErrGone
	} else {
		r.SetOp(op)
	}
	reply(r)
}

// ForgetTail frees the tail, unless the target has not begun its epoch here and may still fetch it.
// That is safe at any time: a replica also has no tail after a restart, and one that would need it
// is rebuilt. It must not run during Handle.
func (c *Core) ForgetTail() {
	if c.rec.Begun == c.rec.Promised {
		c.applyPending()
		c.tail.clear()
	}
}

// forgetTailAfter is how long a target sends only pings before the tail is freed. By then that
// target has given all operations to all replicas that it reaches. It is shorter than the time after
// which an idle store releases the free memory of the process.
const forgetTailAfter = 20 * time.Second

// quietTimer measures for how long a connection has had only pings. Time alone does not count: if
// the target dies, its successor needs the tail, however late it comes.
type quietTimer struct {
	since time.Time // of the first ping after other messages; zero: there was none
	fired bool
}

// expired takes each message. It reports true once in each period of forgetTailAfter or longer.
func (q *quietTimer) expired(now time.Time, typ replication.Type) bool {
	switch {
	case typ != replication.Ping:
		*q = quietTimer{}
	case q.since.IsZero():
		q.since = now
	case !q.fired && now.Sub(q.since) >= forgetTailAfter:
		q.fired = true
		return true
	}
	return false
}
