package replica

import (
	"slices"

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
