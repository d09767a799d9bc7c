package replica

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// afterOldRelease restarts a replica with its record as v0.2.0 leaves it.
func afterOldRelease(t *testing.T, d *disk) *rig {
	t.Helper()
	var fields map[string]json.RawMessage
	err := json.Unmarshal(d.s.Meta(), &fields)
	delete(fields, "horizon")
	old, bad := json.Marshal(fields)
	if err := errors.Join(err, bad, d.s.SetMeta(old)); err != nil {
		t.Fatal(err)
	}
	return newRig(t, d)
}

// wantList asks what changed in a span, and expects an answer with this horizon.
func (r *rig) wantList(span store.Span, want block.Extent, horizon history.Seq) {
	r.t.Helper()
	r.must(1, replication.State, hello(r.rec.Promised))
	m := r.must(1, replication.Extents, replication.Message{Type: replication.Changed, Epoch: r.rec.Promised, ID: 3, Base: span.Since, Seq: span.Snapshot})
	if !slices.Equal(m.Extents, block.SetOf(want)) || m.Flags != replication.FlagTraced || m.Base != horizon {
		r.t.Errorf("changed in %+v: %v with horizon %d and flags %d, want %v with horizon %d", span, m.Extents, m.Base, m.Flags, want, horizon)
	}
}

// writtenBy is what the helper apply writes in these operations.
func writtenBy(first, last uint64) block.Extent {
	return block.Extent{Off: first * 4096, Len: (last - first + 1) * 4096}
}

// What an older release has left is not trusted: after an upgrade, and again after a downgrade.
func TestListsBeforeTheUpgrade(t *testing.T) {
	d, whole := &disk{}, block.Extent{Len: size}
	r := member(t, d, 3)
	r.must(1, replication.Applied, replication.Message{Type: replication.Apply, Epoch: 1, Seq: 4, Kind: uint8(store.Snapshot), Bufs: [][]byte{[]byte("a")}})
	r.must(1, replication.Applied, apply(1, 5, 5))
	r.wantList(store.Span{Since: 2, Snapshot: 4}, writtenBy(3, 3), 0)

	r = afterOldRelease(t, d)
	r.must(1, replication.State, hello(1))
	r.must(1, replication.Applied, apply(1, 6, 6))
	r = newRig(t, d)
	r.wantList(store.Span{Since: 3}, whole, 0)
	r.wantList(store.Span{Since: 2, Snapshot: 4}, whole, 0)
	r.wantList(store.Span{Snapshot: 4}, writtenBy(1, 3), 5)
	r.wantList(store.Span{Since: 4}, writtenBy(5, 6), 5)
	r.wantList(store.Span{Since: 5}, writtenBy(6, 6), 0)

	afterOldRelease(t, d).wantList(store.Span{Since: 5}, whole, 0)
}

// A rebuild from operation 2 to 9 leaves the horizon of the lists that it has used. That holds from
// the first step that it records, also if another target ends it.
func TestRebuildPassesTheHorizonOn(t *testing.T) {
	steps := []replication.Message{
		{Type: replication.Copied, Extent: block.Extent{Len: 4096}},
		{Type: replication.Settle, Seq: 10, History: rebuildFrom2.History, Bufs: [][]byte{[]byte("a")}},
		{Type: replication.Begin, Seq: 9, History: rebuildFrom2.History},
	}
	for _, step := range steps {
		for name, x := range map[string]struct {
			flags      uint8
			base, want history.Seq
		}{
			"complete lists":     {replication.FlagTraced, 0, 0},
			"an upgraded source": {replication.FlagTraced, 7, 7},
			"an older target":    {0, 0, max(9, step.Seq)},
		} {
			d := &disk{}
			r := member(t, d, 5)
			r.must(1, replication.State, hello(4))
			r.must(1, replication.Extents, rebuildFrom2)
			step.Epoch, step.ID, step.Flags, step.Base = 4, 6, x.flags, x.base
			r.must(1, replication.Done, step)
			if got := newRig(t, d).rec.Horizon; got != x.want {
				t.Errorf("%v with %s: the horizon is %d, want %d", step.Type, name, got, x.want)
			}
		}
	}
}

// A state that an older release has kept has no horizon either.
func TestReturnToWhatAnOlderReleaseKept(t *testing.T) {
	d := &disk{}
	r := givenUp(t, d)
	r.kept.rec.Horizon = noHorizon
	r.must(1, replication.State, hello(6))
	r.back(6)
	r.wantList(store.Span{Since: 4}, block.Extent{Len: size}, 0)
	r.wantList(store.Span{Since: 5}, block.Extent{}, 0)
}

// The store has zeroes in the place of lost content. It is still a change when the host zeroes it.
func TestZeroesOverLostContentAreListed(t *testing.T) {
	_, r := rotten(t)
	r.must(1, replication.Done, replication.Message{Type: replication.Copy, Epoch: 1, ID: 9, Flags: replication.FlagLost, Extent: writtenBy(1, 1)})
	r.must(1, replication.Applied, apply(1, 4, 4))
	r.must(1, replication.Applied, replication.Message{Type: replication.Apply, Epoch: 1, Seq: 5, Kind: uint8(store.Unmap), Extent: writtenBy(1, 1)})
	r.wantList(store.Span{Since: 4}, writtenBy(1, 1), 0)
}

// An older release kept no trace of a loss that it recorded over a hole. A list without the lost
// block would turn it into zeroes on the next replica, or in a backup.
func TestListsBeforeTheUpgradeHaveLostContent(t *testing.T) {
	d, r := rotten(t)
	r.must(1, replication.Done, replication.Message{Type: replication.Copy, Epoch: 1, ID: 9, Flags: replication.FlagLost, Extent: writtenBy(1, 1)})
	for seq, name := range []string{"a", "b"} {
		r.must(1, replication.Applied, replication.Message{Type: replication.Apply, Epoch: 1, Seq: history.Seq(4 + seq), Kind: uint8(store.Snapshot), Bufs: [][]byte{[]byte(name)}})
	}
	r = afterOldRelease(t, d)
	r.wantList(store.Span{Since: 4, Snapshot: 5}, writtenBy(1, 1), 5)
	r.wantList(store.Span{Since: 4}, writtenBy(1, 1), 5)
}

// An older release kept no trace when the host zeroed a lost block. The block differs from the
// snapshot that has the loss, and a replica with that snapshot would keep its old data.
func TestListsBeforeTheUpgradeHaveWhatTheirStartHasLost(t *testing.T) {
	d, r := rotten(t)
	r.must(1, replication.Done, replication.Message{Type: replication.Copy, Epoch: 1, ID: 9, Flags: replication.FlagLost, Extent: writtenBy(1, 1)})
	r.must(1, replication.Applied, replication.Message{Type: replication.Apply, Epoch: 1, Seq: 4, Kind: uint8(store.Snapshot), Bufs: [][]byte{[]byte("a")}})
	r.lost = nil // so it leaves no trace, like an older release
	r.must(1, replication.Applied, replication.Message{Type: replication.Apply, Epoch: 1, Seq: 5, Kind: uint8(store.Unmap), Extent: writtenBy(1, 1)})
	r.must(1, replication.Applied, replication.Message{Type: replication.Apply, Epoch: 1, Seq: 6, Kind: uint8(store.Snapshot), Bufs: [][]byte{[]byte("b")}})
	if err := r.persist(); err != nil {
		t.Fatal(err)
	}
	r = afterOldRelease(t, d)
	r.wantList(store.Span{Since: 4, Snapshot: 6}, writtenBy(1, 1), 6)
	r.wantList(store.Span{Since: 4}, writtenBy(1, 1), 6)
}

// slowLister is a store that calls meanwhile before it returns a list.
type slowLister struct {
	store.Store
	meanwhile func()
}

func (s slowLister) Changed(since history.Seq) ([]block.Extent, error) {
	defer s.meanwhile()
	return s.Store.Changed(since)
}

// A repair that comes too late for the store's list must not take the block out of the answer.
func TestListBeforeTheUpgradeHasWhatIsRepairedMeanwhile(t *testing.T) {
	d, r := rotten(t)
	r.must(1, replication.Applied, replication.Message{Type: replication.Apply, Epoch: 1, Seq: 4, Kind: uint8(store.Snapshot), Bufs: [][]byte{[]byte("a")}})
	r.must(1, replication.Applied, apply(1, 5, 5))
	r.rec.Lost = block.SetOf(writtenBy(6, 6)) // over a hole and without a trace, like an older release
	if err := r.persist(); err != nil {
		t.Fatal(err)
	}
	r = afterOldRelease(t, d)
	r.store = slowLister{r.store, func() {
		repair := replication.Message{Type: replication.Copy, Epoch: 1, ID: 9, Extent: writtenBy(6, 6), Bufs: [][]byte{make([]byte, 4096)}}
		if !r.Handle(1, []replication.Message{repair}, func(replication.Message) {}) || len(r.Lost()) > 0 {
			t.Error("the block was not repaired")
		}
	}}
	r.wantList(store.Span{Since: 4}, writtenBy(5, 6), 5)
}
