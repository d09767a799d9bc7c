package recovery_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/rules/recovery"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

// life is a model of a volume. Replicas come, go, fail and lose their vote, targets change, and
// releases are exchanged. As in reality, a replica can fail between a change of the voters and its
// description. Every write is flushed.
type life struct {
	*rand.Rand
	disks   []*disk
	up      map[quorum.ReplicaID]bool
	synced  map[quorum.ReplicaID]bool
	record  replication.Description
	history history.History
	seq     history.Seq
	old     bool // the target describes nothing
	trace   []string
}

func newLife(r *rand.Rand) *life {
	ids := []quorum.ReplicaID{"r0", "r1", "r2", "r3", "r4"}[:1+r.IntN(5)]
	l := &life{Rand: r, disks: disksOf("v", ids...), up: map[quorum.ReplicaID]bool{}, synced: map[quorum.ReplicaID]bool{}}
	l.record, l.history, l.seq = *l.disks[0].record, l.disks[0].Report.History, l.disks[0].Report.Mark
	l.record.Level, l.record.MinVoters = []quorum.Level{quorum.One, quorum.Quorum, quorum.All}[r.IntN(3)], 1+r.IntN(len(ids))
	for _, id := range ids {
		l.up[id], l.synced[id] = true, true
	}
	l.describe()
	return l
}

func idOf(d *disk) quorum.ReplicaID { return quorum.ReplicaID(d.Replica) }

func (l *life) reached() []*disk {
	listed := slices.Concat(l.record.Voters, l.record.Joining)
	return slices.DeleteFunc(slices.Clone(l.disks), func(d *disk) bool { return !l.up[idOf(d)] || !slices.Contains(listed, idOf(d)) })
}

func (l *life) writable(voters []quorum.ReplicaID) bool {
	sys, err := quorum.New(l.record.Level, voters)
	return err == nil && sys.Write(func(id quorum.ReplicaID) bool { return l.synced[id] })
}

func (l *life) describe() {
	l.record.Revision++
	for _, d := range l.reached() {
		if d.Report.Promised = l.record.Epoch; !l.old {
			d.record, d.Report.Described = new(l.record), l.record.Epoch
		}
	}
}

func (l *life) bringUpToDate(d *disk) {
	d.Report.History, d.Report.Mark, d.Report.HasData, l.synced[idOf(d)] = l.history, l.seq, true, true
}

func (l *life) hasSource() bool {
	return slices.ContainsFunc(l.reached(), func(d *disk) bool { return l.synced[idOf(d)] })
}

func (l *life) fail(id quorum.ReplicaID) { l.up[id], l.synced[id] = false, false }

func (l *life) step() {
	d := l.disks[l.IntN(len(l.disks))]
	id, r := idOf(d), &l.record
	without := func(ids []quorum.ReplicaID) []quorum.ReplicaID {
		return slices.DeleteFunc(slices.Clone(ids), func(x quorum.ReplicaID) bool { return x == id })
	}
	what := l.IntN(9)
	l.trace = append(l.trace, fmt.Sprintf("%s %s", []string{"write", "write", "fail", "return", "add", "vote", "evict", "remove", "target"}[what], id))
	switch {
	case what <= 1 && l.writable(r.Voters):
		l.seq++
		for _, x := range l.reached() {
			if l.synced[idOf(x)] {
				l.bringUpToDate(x)
			}
		}
	case what == 2:
		l.fail(id)
	case what == 3:
		l.up[id] = true
		if l.describe(); l.hasSource() && slices.Contains(l.reached(), d) {
			l.bringUpToDate(d)
		}
	case what == 4 && len(r.Joining) < 3:
		x := disksOf("v", quorum.ReplicaID(fmt.Sprint("r", len(l.disks))))[0]
		x.record, x.Report.Described, x.Report.History, x.Report.Mark, x.Report.HasData = nil, 0, nil, 0, false
		l.disks, r.Joining, l.up[idOf(x)] = append(l.disks, x), append(slices.Clone(r.Joining), idOf(x)), true
		l.describe()
	case what == 5 && slices.Contains(r.Joining, id) && l.synced[id] && l.writable(r.Voters):
		l.changeVoters(append(slices.Clone(r.Voters), id), without(r.Joining))
	case what == 6 && slices.Contains(r.Voters, id) && !l.synced[id] && len(r.Voters) > r.MinVoters:
		l.changeVoters(without(r.Voters), append(slices.Clone(r.Joining), id))
	case what == 7 && slices.Contains(r.Joining, id):
		r.Joining, l.synced[id] = without(r.Joining), false
		l.describe()
	case what == 8 && l.writable(r.Voters):
		l.startTarget()
	}
}

func (l *life) changeVoters(voters, joining []quorum.ReplicaID) {
	if !l.writable(voters) {
		return
	}
	l.record.Voters, l.record.Joining = voters, joining
	for _, d := range l.disks {
		if l.IntN(3) == 0 {
			l.fail(idOf(d))
		}
	}
	l.describe()
}

func (l *life) startTarget() {
	l.record.Epoch++
	l.old, l.history = l.IntN(10) == 0, append(slices.Clone(l.history), history.Entry{Epoch: l.record.Epoch, First: l.seq + 1})
	l.describe()
	for _, d := range l.reached() {
		if l.synced[idOf(d)] {
			l.bringUpToDate(d)
		}
	}
}

// TestRandomLives finds some extents of a volume. Unless the plan warns that writes may be lost, it
// must use one that has all of them. If it was given such an extent, it must never leave all out.
func TestRandomLives(t *testing.T) {
	r := rand.New(rand.NewPCG(seedtest.Choose(t), 0))
	outcomes := map[string]int{}
	for range 3000 {
		l := newLife(r)
		for range r.IntN(120) {
			l.step()
		}
		w := &world{Options: recovery.Options{AcceptLoss: true}}
		keep := 1 + r.IntN(4)
		if w.disks = slices.DeleteFunc(slices.Clone(l.disks), func(*disk) bool { return r.IntN(4) >= keep }); len(w.disks) == 0 {
			continue
		}
		v := w.decide(t).Volumes[0]
		hasAll := func(d *disk) bool { return d.Report.HasData && d.Report.Mark == l.seq }
		usesAll := slices.ContainsFunc(w.disks, func(d *disk) bool {
			return hasAll(d) && slices.ContainsFunc(v.Replicas, func(x recovery.Replica) bool { return x.Used && strings.HasPrefix(x.Extent, d.Replica+"@") })
		})
		assured := v.Loss == "" || strings.Contains(v.Loss, "have every flushed write")
		outcomes[fmt.Sprint(v.Action, " assured=", assured, " complete=", usesAll)]++
		voterHasAll := slices.ContainsFunc(w.disks, func(d *disk) bool { return hasAll(d) && slices.Contains(l.record.Voters, idOf(d)) })
		if !usesAll && (v.Acts() && assured || voterHasAll) {
			t.Fatalf("operation %d is lost by the plan %+v\nrecord %+v\nafter %q", l.seq, v, l.record, l.trace)
		}
		if v.Acts() && slices.ContainsFunc(w.disks, func(d *disk) bool { return int64(d.Report.Promised) > v.Known.Promised }) {
			t.Fatalf("a promise is higher than %d", v.Known.Promised)
		}
	}
	for _, outcome := range []string{"Recover assured=true complete=true", "Recover assured=false complete=false"} {
		if outcomes[outcome] < 20 {
			t.Errorf("too few lives end with %s: %v", outcome, outcomes)
		}
	}
}
