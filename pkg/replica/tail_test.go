package replica

import (
	"bytes"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block/buffer"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// TestTailMemory: the result of get does not change when the tail drops the operation
// and its memory is reused.
func TestTailMemory(t *testing.T) {
	const size, keeps = 4 << 10, 4
	tl := tail{maxBytes: keeps * size, maxOps: 100}
	content := func(seq history.Seq) []byte { return bytes.Repeat([]byte{byte(seq)}, size) }
	got := map[history.Seq]store.Op{}
	for seq := history.Seq(1); seq <= 50; seq++ {
		b := buffer.Get(size)
		copy(b.B, content(seq))
		tl.push(store.Op{Kind: store.Write, Seq: seq, Data: b.B, Own: b})
		if tl.bytes > tl.maxBytes || len(tl.ops) != int(min(seq, keeps)) {
			t.Fatalf("after %d: %d operations of %d bytes", seq, len(tl.ops), tl.bytes)
		}
		op, ok := tl.get(seq)
		if !ok {
			t.Fatalf("operation %d is not there", seq)
		}
		got[seq] = op
	}
	if _, ok := tl.get(50 - keeps); ok {
		t.Errorf("operation %d is still there", 50-keeps)
	}
	tl.clear()
	if tl.bytes != 0 || len(tl.ops) != 0 {
		t.Errorf("cleared: %d operations, %d bytes", len(tl.ops), tl.bytes)
	}
	for seq, op := range got {
		if !bytes.Equal(op.Data, content(seq)) {
			t.Errorf("operation %d has changed", seq)
		}
	}
}

func TestForgetTail(t *testing.T) {
	d := &disk{}
	r, _ := withPending(t, d, 3)
	if r.ForgetTail(); d.s.Info().Mark != 3 || r.tail.bytes != 0 || r.state().Tail != 4 {
		t.Errorf("mark %d, tail of %d bytes from %d", d.s.Info().Mark, r.tail.bytes, r.state().Tail)
	}
	r.must(1, replication.Applied, apply(1, 4, 4))
	r.must(2, replication.State, hello(2))
	r.ForgetTail()
	if got := r.must(2, replication.TailOp, replication.Message{Type: replication.Tail, Epoch: 2, ID: 1, Seq: 4}); got.Code != replication.OK {
		t.Errorf("a target that recovers gets %v", &got)
	}
}

func TestQuietTimer(t *testing.T) {
	const ping, write = replication.Ping, replication.Apply
	var q quietTimer
	for _, step := range []struct {
		second int64
		typ    replication.Type
		want   bool
	}{
		{1, write, false}, {100, ping, false}, {119, ping, false}, {120, ping, true}, {200, ping, false},
		{201, write, false}, {202, ping, false}, {221, write, false}, {222, ping, false}, {242, ping, true},
	} {
		if got := q.expired(time.Unix(step.second, 0), step.typ); got != step.want {
			t.Errorf("%v in second %d: %v", step.typ, step.second, got)
		}
	}
}
