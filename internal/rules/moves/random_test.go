package moves

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// randomWorld has nodes of different sizes and zones. Its volumes began on some of them.
func randomWorld(rng *rand.Rand) *world {
	w := newWorld()
	zones := [][]string{{""}, {"a", "b"}, {"a", "b", "c"}, {"a", "b", "c", ""}}[rng.IntN(4)]
	for range 3 + rng.IntN(7) {
		w.addNode(zones[rng.IntN(len(zones))], (20+rng.Int64N(200))*gib)
	}
	old := 3 + rng.IntN(len(w.Nodes)-2)
	for range rng.IntN(40) {
		size, nodes := (1+rng.Int64N(1+rng.Int64N(30)))*gib, rng.Perm(old)[:1+rng.IntN(3)]
		reserved := w.reserved()
		if slices.ContainsFunc(nodes, func(n int) bool { return reserved[nodeName(n)]+placement.Extent(size) > w.totals[n] }) {
			continue
		}
		v := w.addVolume(size, nodes...)
		v.Spec.Locality = []string{"", "", v1alpha1.LocalityNone, v1alpha1.LocalityReplica}[rng.IntN(4)]
		switch rng.IntN(8) {
		case 0:
			v.Spec.Zones = "each"
		case 1:
			v.Status.State = "Asleep"
		case 2, 3, 4:
			w.attach(v, rng.IntN(len(w.Nodes)), time.Hour)
		}
	}
	return w
}

// places describes where all replicas are, or will be after the moves in progress.
func (w *world) places() (text string) {
	for _, v := range w.Volumes {
		var nodes []string
		for _, r := range v.Status.Replicas {
			if m := v.Status.Move; !v.Status.Moving() || r.ID != m.Replica {
				nodes = append(nodes, r.Node)
			} else if m.Replacement == "" {
				nodes = append(nodes, m.Node)
			}
		}
		text += fmt.Sprint(slices.Sorted(slices.Values(nodes)))
	}
	return text
}

// request checks a move without the rules of the package, and records it.
func (w *world) request(t *testing.T, m Move) {
	t.Helper()
	v := w.volume(m.Volume)
	before, after := map[string]int{}, map[string]int{w.zoneOf(m.To): 1}
	for _, r := range v.Status.Replicas {
		if before[r.Zone]++; r.ID != m.Replica {
			after[r.Zone]++
		}
		if r.Node == m.To || (r.ID == m.Replica) != (r.Node == m.From) {
			t.Fatalf("%+v does not suit %+v", m, v.Status.Replicas)
		}
	}
	largest := func(zones map[string]int) int { return slices.Max(slices.Collect(maps.Values(zones))) }
	if len(after) < len(before) || largest(after) > largest(before) || v.Spec.Zones != "" && !maps.Equal(before, after) {
		t.Fatalf("%+v changes the zones from %v to %v", m, before, after)
	}
	if a := v.Spec.Attachment; a != nil && a.Node == m.From && v.Spec.Locality != v1alpha1.LocalityNone {
		t.Fatalf("%+v takes a replica from its pod", m)
	}
	if v.Status.Moving() {
		t.Fatalf("%+v is the second move of its volume", m)
	}
	v.Status.Move = m.Request(w.Now)
}

func (w *world) checkRoom(t *testing.T) {
	t.Helper()
	reserved := w.reserved()
	for i, n := range w.Nodes {
		if reserved[n.Name] > w.totals[i] {
			t.Fatalf("%s has %d of %d bytes reserved", n.Name, reserved[n.Name], w.totals[i])
		}
	}
}

func forSeeds(t *testing.T, check func(t *testing.T, rng *rand.Rand)) {
	t.Helper()
	first := seedtest.Choose(t)
	for seed := first; seed < first+300 && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { check(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

// TestRandomPlans: a plan is the same each time, keeps its promise, and soon none is left.
func TestRandomPlans(t *testing.T) {
	total := 0
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		w, tolerance := randomWorld(rng), 1+rng.Int32N(20)
		for round := 0; ; round++ {
			plan := Rebalance(w.report(), "pool", tolerance)
			rng.Shuffle(len(w.Volumes), func(i, j int) { w.Volumes[i], w.Volumes[j] = w.Volumes[j], w.Volumes[i] })
			if again := Rebalance(w.report(), "pool", tolerance); !reflect.DeepEqual(plan, again) {
				t.Fatalf("first %+v, then %+v", plan, again)
			}
			if len(plan.Moves) == 0 {
				return
			}
			if before, after := plan.Spread(); after > before || before <= float64(tolerance)/100 || round > 10 {
				t.Fatalf("round %d changes the spread from %v to %v, at a tolerance of %d", round, before, after, tolerance)
			}
			for _, m := range plan.Moves {
				w.request(t, m)
				w.advance(w.volume(m.Volume))
				w.checkRoom(t)
				w.advance(w.volume(m.Volume))
			}
			for i, n := range Rebalance(w.report(), "pool", tolerance).Nodes {
				if n.Before != plan.Nodes[i].After {
					t.Fatalf("%s is at %v, promised was %v", n.Node, n.Before, plan.Nodes[i].After)
				}
			}
			total += len(plan.Moves)
		}
	})
	if total < 500 {
		t.Errorf("only %d moves were checked", total)
	}
}

// TestRandomOperation: locality and rebalancing run together, moves end in any order, and the
// reports of the nodes are late. The cluster comes to rest, and is never in the same state twice.
func TestRandomOperation(t *testing.T) {
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		w, atOnce := randomWorld(rng), 1+rng.Int32N(4)
		w.Pools[0].Spec.Rebalance = &v1alpha1.PoolRebalance{Automatic: true, MovesAtOnce: atOnce}
		seen := map[string]bool{w.places(): true}
		w.report()
		for range 2000 {
			for _, m := range Due(&w.Cluster) {
				if w.request(t, m); seen[w.places()] {
					t.Fatalf("%+v returns to an earlier state", m)
				}
				seen[w.places()] = true
			}
			var moving []*v1alpha1.Volume
			w.each(func(v *v1alpha1.Volume) {
				if v.Status.Moving() {
					moving = append(moving, v)
				}
			})
			switch {
			case len(moving) > int(atOnce):
				t.Fatalf("%d moves at once, allowed are %d", len(moving), atOnce)
			case len(moving) > 0:
				w.advance(moving[rng.IntN(len(moving))])
				w.checkRoom(t)
			case len(Due(w.report())) == 0:
				return
			}
			if rng.IntN(3) == 0 {
				w.report()
			}
		}
		t.Fatal("the moves do not end")
	})
}

// large has its volumes on 35 of 50 nodes, which are 70% full on average.
func large(volumes int) *world {
	w, rng := newWorld(), rand.New(rand.NewPCG(1, 0))
	for i := range 50 {
		w.addNode(fmt.Sprint(i%3), int64(volumes)*3*placement.Extent(10*gib)/35*10/7)
	}
	for range volumes {
		w.addVolume((1+rng.Int64N(19))*gib, 3*rng.IntN(12), 3*rng.IntN(12)+1, 3*rng.IntN(11)+2)
	}
	w.report()
	return w
}

// TestLargeCluster also counts the work: the replicas that a plan looks at.
func TestLargeCluster(t *testing.T) {
	work := func(volumes int) (n int) {
		s := newSurvey(&large(volumes).Cluster)
		b := s.newBalancer(s.pools["pool"], 10)
		for _, found := b.next(); found; _, found = b.next() {
		}
		for _, node := range b.nodes {
			for _, tried := range node.tried {
				n += tried
			}
		}
		for _, x := range b.nodes {
			for _, y := range b.nodes {
				if spread := x.usage() - y.usage(); x.zone == y.zone && spread > 0.1 { // no replica can change its zone
					t.Fatalf("%d volumes end with a spread of %v", volumes, spread)
				}
			}
		}
		return n
	}
	if few, many := work(1000), work(8000); many > 12*few {
		t.Errorf("1,000 volumes take %d steps, and 8,000 take %d", few, many)
	}
}

func BenchmarkRebalance(b *testing.B) {
	for _, volumes := range []int{100, 1000, 10000} {
		b.Run(fmt.Sprint(volumes), func(b *testing.B) {
			w := large(volumes)
			for b.Loop() {
				Rebalance(&w.Cluster, "pool", 10)
			}
		})
	}
}
