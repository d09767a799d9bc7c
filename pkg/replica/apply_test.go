package replica

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/memstore"
)

// withPending is a member with n pending operations.
func withPending(t *testing.T, d *disk, n history.Seq) (*rig, *int) {
	t.Helper()
	soon := 0
	r := member(t, d, 0)
	r.cfg.Soon = func(bool) { soon++ }
	for s := history.Seq(1); s <= n; s++ {
		if got := r.must(1, replication.Applied, apply(1, s, byte(s))); got.Seq != s {
			t.Fatalf("operation %d: %v", s, &got)
		}
	}
	if mark := d.s.Info().Mark; mark != 0 {
		t.Fatalf("the store is at %d already", mark)
	}
	return r, &soon
}

// TestFlushIsExpected: an operation right after a flush is applied at once.
func TestFlushIsExpected(t *testing.T) {
	r, _ := withPending(t, &disk{}, 0)
	var asked []bool
	r.cfg.Soon = func(now bool) { asked = append(asked, now) }
	seq := history.Seq(0)
	write := func() {
		seq++
		r.must(1, replication.Applied, apply(1, seq, byte(seq)))
	}
	flush := func() { r.must(1, replication.Done, replication.Message{Type: replication.Flush, Epoch: 1, ID: 7}) }
	write()
	write() // together with the one before it
	flush()
	write()
	flush()
	write()
	r.CatchUp()
	write() // there was none
	if want := []bool{false, true, true, false}; !slices.Equal(asked, want) {
		t.Errorf("asked to catch up now: %v, want %v", asked, want)
	}
}

func TestAcknowledgedBeforeApplied(t *testing.T) {
	d := &disk{}
	r, soon := withPending(t, d, 3)
	if *soon != 1 {
		t.Errorf("asked %d times to catch up, want once", *soon)
	}
	r.CatchUp()
	if d.s.Info().Mark != 3 || r.tail.first(0) != 1 {
		t.Errorf("caught up to %d, tail from %d", d.s.Info().Mark, r.tail.first(0))
	}
	r.must(1, replication.Applied, apply(1, 4, 4))
	if *soon != 2 {
		t.Errorf("asked %d times to catch up, want twice", *soon)
	}
}

// TestNothingIsPending: requests that are not writes find all acknowledged operations
// applied.
func TestNothingIsPending(t *testing.T) {
	at := block.Extent{Off: 3 * 4096, Len: 4096}
	for _, m := range []replication.Message{
		{Type: replication.Flush, Epoch: 1, ID: 1},
		{Type: replication.Read, Epoch: 1, ID: 1, Extent: at},
		{Type: replication.Freeze, Epoch: 1, ID: 1, Seq: 3},
		{Type: replication.Snapshots, Epoch: 1, ID: 1},
		{Type: replication.Tail, Epoch: 1, ID: 1, Seq: 3},
		{Type: replication.Ping, Epoch: 1, ID: 1},
		{Type: replication.Copy, Epoch: 1, ID: 1, Extent: at, Bufs: [][]byte{make([]byte, at.Len)}},
		{Type: replication.Fetch, Epoch: 1, ID: 1, Volume: "vol", Replica: "r0", Seq: 3, Extent: at},
		{Type: replication.Apply, Epoch: 1, Seq: 4, Kind: uint8(store.Snapshot), Bufs: [][]byte{[]byte("s")}},
		hello(2),
	} {
		d := &disk{}
		r, _ := withPending(t, d, 3)
		got, ok := r.say(1, m)
		if !ok || len(got) != 1 || got[0].Code != replication.OK {
			t.Errorf("%v: %v", &m, got)
			continue
		}
		if mark := d.s.Info().Mark; mark < 3 {
			t.Errorf("%v found the store at %d", &m, mark)
		}
		if m.Type == replication.Read && !bytes.Equal(got[0].Bufs[0], bytes.Repeat([]byte{3}, 4096)) {
			t.Errorf("a read shows %x…", got[0].Bufs[0][:8])
		}
	}
}

// So many writes of 4 KiB may be pending, and are one batch.
const (
	maxPending = pendingWeight / 4096
	oneBatch   = batchWeight / 4096
)

// Beyond the limit, an operation waits only until there is room for it.
func TestAheadIsBounded(t *testing.T) {
	large, unmap := apply(1, maxPending+1, 2), apply(1, maxPending-2, 0)
	large.Extent, large.Bufs = block.Extent{Len: batchWeight + 512}, [][]byte{make([]byte, batchWeight+512)}
	unmap.Kind, unmap.Bufs = uint8(store.Unmap), nil
	for name, c := range map[string]struct {
		next replication.Message
		want history.Seq
	}{
		"the last that fits":             {apply(1, maxPending, 1), 0},
		"one more":                       {apply(1, maxPending+1, 1), oneBatch},
		"larger than a batch":            {large, 2 * oneBatch},
		"an unmap weighs as four writes": {unmap, oneBatch},
	} {
		d := &disk{}
		r, _ := withPending(t, d, c.next.Seq-1)
		r.must(1, replication.Applied, c.next)
		if mark := d.s.Info().Mark; mark != c.want {
			t.Errorf("%s: the store is at %d, want %d", name, mark, c.want)
		}
		if r.CatchUp(); d.s.Info().Mark != c.next.Seq {
			t.Errorf("%s: the store has caught up to %d of %d", name, d.s.Info().Mark, c.next.Seq)
		}
	}
}

// A host is slowed down only while the store is behind, and until its next batch.
func TestBehind(t *testing.T) {
	r, _ := withPending(t, &disk{}, 2*oneBatch)
	if r.behind() != nil {
		t.Fatal("behind with two batches")
	}
	r.must(1, replication.Applied, apply(1, 2*oneBatch+1, 1))
	batchEnded := r.behind()
	for _, want := range []bool{false, true} {
		ended := true
		select {
		case <-batchEnded:
		default:
			ended = false
		}
		if ended != want {
			t.Errorf("a batch has ended: %v, want %v", ended, want)
		}
		r.applyOldest()
	}
}

// TestRunIsBounded: a run beyond the limit is split.
func TestRunIsBounded(t *testing.T) {
	d := &disk{}
	r, _ := withPending(t, d, maxPending)
	var run []replication.Message
	for s := history.Seq(1); s <= 2*oneBatch+1; s++ {
		run = append(run, apply(1, maxPending+s, byte(s)))
	}
	got, ok := r.say(1, run...)
	if !ok || len(got) != 3 || got[2].Seq != maxPending+2*oneBatch+1 {
		t.Errorf("answered by %v", got)
	}
	if mark := d.s.Info().Mark; mark != 3*oneBatch {
		t.Errorf("the store is at %d, want %d", mark, 3*oneBatch)
	}
}

// TestPendingAtTheEnd: a clean stop applies what is pending. A crash does not, and then
// the replica is suspect.
func TestPendingAtTheEnd(t *testing.T) {
	d := &disk{}
	r, _ := withPending(t, d, 3)
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	d.s = d.s.Clone()
	if got := newRig(t, d).Describe(); got.Seq != 3 || got.Flags&replication.FlagSuspect != 0 {
		t.Errorf("after a stop: %v", &got)
	}
	d = &disk{}
	withPending(t, d, 3)
	if got := newRig(t, d).Describe(); got.Seq != 0 || got.Flags&replication.FlagSuspect == 0 {
		t.Errorf("after a kill: %v", &got)
	}
}

// TestPendingFails: when the store cannot apply an acknowledged operation, the replica
// fails, no matter which call finds out.
func TestPendingFails(t *testing.T) {
	for _, later := range []bool{false, true} {
		d := &disk{}
		r, _ := withPending(t, d, 3)
		d.s.Inject(memstore.Apply, 1, store.ErrNoSpace)
		if later {
			r.CatchUp()
			if !errors.Is(r.Err(), store.ErrNoSpace) {
				t.Errorf("caught up: %v", r.Err())
			}
		}
		got, ok := r.say(1, replication.Message{Type: replication.Flush, Epoch: 1, ID: 1})
		if ok || len(got) != 1 || got[0].Type != replication.State || got[0].Code != replication.ErrNoSpace {
			t.Errorf("after a failure a flush is answered by %v", got)
		}
		if got, ok := r.say(1, apply(1, 4, 4)); ok || got[0].Type != replication.State {
			t.Errorf("after a failure an operation is answered by %v", got)
		}
		if got := r.must(2, replication.State, hello(2)); replication.Membership(got.Kind) != replication.Failed {
			t.Errorf("after a failure the replica is %v", &got)
		}
	}
}

// TestNothingAfterAFailure: when the limits are reached and the store fails, operations
// are not acknowledged. Close returns the reason.
func TestNothingAfterAFailure(t *testing.T) {
	d := &disk{}
	r, _ := withPending(t, d, maxPending)
	d.s.Inject(memstore.Apply, 1, store.ErrNoSpace)
	got, ok := r.say(1, apply(1, maxPending+1, 1))
	if ok || len(got) != 1 || got[0].Type != replication.State || got[0].Code != replication.ErrNoSpace {
		t.Errorf("after a failure an operation is answered by %v", got)
	}
	if err := r.Close(); !errors.Is(err, store.ErrNoSpace) {
		t.Errorf("it closed with %v", err)
	}
}

// shown calls seen when operations can be read although Apply has not returned yet.
type shown struct {
	store.Store
	seen func()
}

func (s shown) Apply(ops []store.Op) error {
	err := s.Store.Apply(ops)
	if slices.ContainsFunc(ops, func(o store.Op) bool { return o.Seq != 0 }) {
		s.seen()
	}
	return err
}

// TestReadSaysWhatItMayShow: a read during an Apply may show its operations, and
// reports that. The target must not answer before they are committed.
func TestReadSaysWhatItMayShow(t *testing.T) {
	r := member(t, &disk{}, 3)
	var reads []func()
	r.cfg.Run = func(f func()) { reads = append(reads, f) }
	r.say(1, replication.Message{Type: replication.Read, Epoch: 1, ID: 1, Extent: block.Extent{Off: 4 * 4096, Len: 4096}})
	var got []replication.Message
	r.store = shown{r.store, func() {
		for _, f := range reads {
			f()
		}
		reads, got = nil, slices.Clone(r.got)
	}}
	r.say(1, apply(1, 4, 4))
	if len(got) != 1 || got[0].Type != replication.Data || got[0].Bufs[0][0] != 4 || got[0].Seq < 4 {
		t.Errorf("a read that shows operation 4 says %v", got)
	}
}
