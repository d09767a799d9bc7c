package volume

import (
	"math"
	"slices"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// The list of an older replica counts as far as the target has seen that replica apply operations.
func TestListsOfOlderReplicas(t *testing.T) {
	own, whole := block.Extent{Off: 4096, Len: 4096}, block.Extent{Len: mib}
	snapshots := replication.EncodeSnapshots([]store.SnapshotInfo{{Name: "a", Seq: 20, Size: mib / 4}, {Name: "b", Seq: 70, Size: mib / 2}})
	for name, x := range map[string]struct {
		span               store.Span
		flags              uint8
		rebuiltAt, horizon history.Seq
		want               block.Extent
	}{
		"since it joined":          {span: store.Span{Since: 50}, want: own},
		"before it joined":         {span: store.Span{Since: 49}, want: whole},
		"up to a snapshot":         {span: store.Span{Since: 49, Snapshot: 70}, want: block.Extent{Len: mib / 2}},
		"before its rebuild":       {span: store.Span{Since: 59}, rebuiltAt: 60, want: whole},
		"since a snapshot":         {span: store.Span{Since: 20}, want: own, horizon: 50},
		"since the empty volume":   {want: own, horizon: 50},
		"a replica with a horizon": {span: store.Span{Since: 49}, flags: replication.FlagTraced, want: own},
	} {
		p := serving().peer("a")
		p.st, p.rebuiltAt = replication.Message{Kind: uint8(replication.Member), Seq: 50}, x.rebuiltAt
		var got replication.Message
		p.askChanges(replication.Message{Type: replication.Changed, Base: x.span.Since, Seq: x.span.Snapshot}, func(m replication.Message) { got = m })
		p.answered(replication.Message{Type: replication.Extents, ID: p.lastID, Flags: x.flags, Extents: []block.Extent{own}})
		p.answered(replication.Message{Type: replication.SnapshotList, ID: p.lastID, Bufs: [][]byte{snapshots}})
		if !slices.Equal(got.Extents, []block.Extent{x.want}) || got.Base != x.horizon {
			t.Errorf("%s: %v with horizon %d, want %v with %d", name, got.Extents, got.Base, x.want, x.horizon)
		}
	}
}

// A replica that an older release has left with old data lists too little. A rollback or a backup
// must still get what the others list.
func TestListsBeforeTheHorizonAreUnited(t *testing.T) {
	x := &difference{req: &Request{Since: 20}, end: math.MaxUint64, list: list{asked: map[*peer]bool{}}}
	all := block.Set{{Len: 4096}, {Off: mib, Len: 4096}}
	for _, answer := range []block.Set{all, all[:1]} {
		p := &peer{shared: &shared{}}
		x.ask(p)
		p.answered(replication.Message{Type: replication.Extents, ID: p.lastID, Flags: replication.FlagTraced, Base: 50, Extents: answer})
	}
	if got := x.page().Extents; !slices.Equal(got, all) {
		t.Errorf("changed %v, want %v", got, all)
	}
}

// A list from before its horizon shortens no other list, whichever comes first.
func TestMarkedListShortensNone(t *testing.T) {
	changed := block.SetOf(block.Extent{Off: 4096, Len: 4096})
	marked, complete := replication.Message{Base: 30}, replication.Message{Extents: changed}
	alsoMarked := replication.Message{Base: 30, Extents: changed}
	for _, answers := range [][]replication.Message{{marked, complete}, {complete, marked}, {marked, alsoMarked}} {
		rb := &rebuild{rebuilds: &rebuilds{shared: &shared{}}, copyPhase: &copyPhase{size: 1 << 20}}
		for _, m := range answers {
			rb.onList(&rb.copyPhase.lists[historyHigh], nil, m)
		}
		if rb.planCopy(); !slices.Equal(rb.copyPhase.todo, changed) {
			t.Errorf("after %+v the rebuild copies %v, want %v", answers, rb.copyPhase.todo, changed)
		}
	}
}

// A rebuild for which I/O waits takes the first list, unless that is marked.
func TestUrgentRebuildWaitsAfterMarkedList(t *testing.T) {
	for horizon, want := range map[history.Seq]bool{0: true, 30: false} {
		rb := &rebuild{rebuilds: &rebuilds{shared: &shared{}}, copyPhase: &copyPhase{}}
		for i := range rb.copyPhase.lists {
			l := &rb.copyPhase.lists[i]
			l.asked = map[*peer]bool{{}: false}
			l.add(rb.now, 1, replication.Message{Base: horizon})
		}
		if got := rb.hasAllLists(); got != want {
			t.Errorf("with horizon %d the lists are complete: %v, want %v", horizon, got, want)
		}
	}
}

// An older replica may have no trace of what it has lost, but it reports that as damage.
func TestListOfOlderReplicaHasItsDamage(t *testing.T) {
	lost := block.Extent{Off: 4096, Len: 4096}
	p := &peer{shared: &shared{log: operations{size: mib}}, st: replication.Message{Kind: uint8(replication.Member), Seq: 50}}
	p.damage.add(lost)
	var got []block.Extent
	p.askChanges(replication.Message{Type: replication.Changed}, func(m replication.Message) { got = m.Extents })
	p.answered(replication.Message{Type: replication.Extents, ID: p.lastID})
	p.answered(replication.Message{Type: replication.SnapshotList, ID: p.lastID})
	if !slices.Equal(got, []block.Extent{lost}) {
		t.Errorf("the list is %v, want %v", got, lost)
	}
}

// listOlderReplica returns the first page up to snapshot 20, which has size bytes, from an older
// replica with this damage and this list. It calls meanwhile before the replica answers.
func listOlderReplica(size uint64, damage block.Extent, answer block.Set, meanwhile func(*peer)) Page {
	p := &peer{shared: &shared{log: operations{size: 2 * size}}, st: replication.Message{Kind: uint8(replication.Member), Seq: 50}}
	p.damage.add(damage)
	x := &difference{req: &Request{Base: 20}, end: math.MaxUint64, list: list{asked: map[*peer]bool{}}}
	x.ask(p)
	meanwhile(p)
	p.answered(replication.Message{Type: replication.Extents, ID: p.lastID, Extents: answer})
	snapshots := replication.EncodeSnapshots([]store.SnapshotInfo{{Name: "a", Seq: 20, Size: size}})
	p.answered(replication.Message{Type: replication.SnapshotList, ID: p.lastID, Bufs: [][]byte{snapshots}})
	return x.page()
}

// The volume has grown since the snapshot. A backup cannot read beyond the snapshot's size.
func TestDamageBeyondTheSnapshotIsNotListed(t *testing.T) {
	got := listOlderReplica(mib, block.Extent{Off: mib - 4096, Len: 8192}, nil, func(*peer) {})
	if want := block.SetOf(block.Extent{Off: mib - 4096, Len: 4096}); !slices.Equal(got.Extents, want) {
		t.Errorf("the list is %v, want %v", got.Extents, want)
	}
}

// The last extent of a full list stands for the rest, also when damage changes the length of the list.
func TestDamageDoesNotMoveTheEndOfAPage(t *testing.T) {
	var full block.Set
	for n := range uint64(replication.MaxExtents) {
		full = append(full, block.Extent{Off: n * 8192, Len: 4096})
	}
	rest := &full[len(full)-1]
	rest.Len = 1024 * mib
	got := listOlderReplica(2048*mib, block.Extent{Off: 4096, Len: 4096}, full, func(*peer) {})
	if got.Next != rest.Off || got.Extents.Overlaps(*rest) {
		t.Errorf("the page has %d bytes and the next one begins at %d, want %d", got.Extents.Bytes(), got.Next, rest.Off)
	}
}

// A repair may come too late for the list of the replica, and still end before its answer.
func TestDamageThatIsRepairedMeanwhileIsListed(t *testing.T) {
	lost := block.Extent{Off: 4096, Len: 4096}
	if got := listOlderReplica(mib, lost, nil, func(p *peer) { p.damage.known = nil }); !slices.Equal(got.Extents, block.SetOf(lost)) {
		t.Errorf("the list is %v, want %v", got.Extents, lost)
	}
}
