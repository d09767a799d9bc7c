package moves

import (
	"cmp"
	"maps"
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// Plan evens out the usage of a pool's nodes: the share of their space that replicas reserve.
type Plan struct {
	Moves    []Move  // in this order
	Nodes    []Usage // by name; only those that take replicas
	Degraded string  // a volume that must be healthy again before any move begins
}

// Usage is that of a node before and after a Plan, from 0 to 1.
type Usage struct {
	Node          string
	Before, After float64
	Failed        string // why a recent move to the node has failed; it gets no replica then
}

// Spread is the difference between the fullest and the emptiest node, before and after the plan.
func (p Plan) Spread() (before, after float64) {
	for _, a := range p.Nodes {
		for _, b := range p.Nodes {
			before, after = max(before, a.Before-b.Before), max(after, a.After-b.After)
		}
	}
	return before, after
}

// Rebalance plans moves until no two nodes of a pool differ by more than tolerancePercent, or no
// allowed move helps. The pool must be one of c.Pools.
func Rebalance(c *Cluster, pool string, tolerancePercent int32) Plan {
	s := newSurvey(c)
	b := s.newBalancer(s.pools[pool], tolerancePercent)
	plan := Plan{Degraded: b.pool.degraded}
	for _, node := range slices.Sorted(maps.Keys(b.pool.sites)) {
		plan.Nodes = append(plan.Nodes, Usage{Node: node, Before: b.pool.sites[node].usage(), Failed: b.pool.sites[node].failed})
	}
	for m, found := b.next(); found; m, found = b.next() {
		plan.Moves = append(plan.Moves, m)
	}
	for i, n := range plan.Nodes {
		plan.Nodes[i].After = b.pool.sites[n.Node].usage()
	}
	return plan
}

// balancer finds one move after the other. For each destination it looks at a replica only once,
// so for a given number of nodes its time is linear in the number of replicas, apart from sorting.
type balancer struct {
	pool      *poolSurvey
	tolerance float64
	nodes     []*balancedNode
	busy      map[string]bool // volumes that get no further move
}

type balancedNode struct {
	*site
	id       int
	replicas []*candidate // the largest first
	tried    []int        // by the id of a destination: how many of replicas were looked at
}

// candidate is a replica that may move.
type candidate struct {
	volume *v1alpha1.Volume // a copy that has the planned places, shared by its replicas
	index  int              // in status.replicas
	size   int64
	moved  bool
}

func (s *survey) newBalancer(pool *poolSurvey, tolerancePercent int32) *balancer {
	b := &balancer{pool: pool, tolerance: float64(tolerancePercent) / 100, busy: map[string]bool{}}
	byName := map[string]*balancedNode{}
	for name, at := range pool.sites {
		byName[name] = &balancedNode{site: at, id: len(b.nodes), tried: make([]int, len(pool.sites))}
		b.nodes = append(b.nodes, byName[name])
	}
	for i := range s.Volumes {
		if !placement.MayUse(&s.Volumes[i].Spec, pool.StoragePool) || s.whyStays(&s.Volumes[i]) != "" {
			continue
		}
		v := s.Volumes[i]
		v.Status.Replicas = slices.Clone(v.Status.Replicas)
		for j, r := range v.Status.Replicas {
			if r.Pool == pool.Name && s.siteOf(r) != nil && !IsLocal(&v, r) {
				byName[r.Node].replicas = append(byName[r.Node].replicas, &candidate{volume: &v, index: j, size: copySize(&v)})
			}
		}
	}
	for _, n := range b.nodes {
		slices.SortFunc(n.replicas, func(x, y *candidate) int {
			return cmp.Or(cmp.Compare(y.size, x.size), cmp.Compare(x.volume.Name, y.volume.Name))
		})
	}
	return b
}

// next plans a move from the fullest node that can give a replica to the emptiest that can take it.
func (b *balancer) next() (Move, bool) {
	slices.SortFunc(b.nodes, func(x, y *balancedNode) int {
		return cmp.Or(cmp.Compare(x.usage(), y.usage()), cmp.Compare(x.node, y.node))
	})
	for _, from := range slices.Backward(b.nodes) {
		for _, to := range b.nodes {
			if from.usage()-to.usage() <= b.tolerance {
				break
			}
			if c := b.findCandidate(from, to); c != nil {
				return b.planMove(c, from.site, to.site), true
			}
		}
	}
	return Move{}, false
}

func (b *balancer) findCandidate(from, to *balancedNode) *candidate {
	for from.tried[to.id] < len(from.replicas) {
		c := from.replicas[from.tried[to.id]]
		from.tried[to.id]++
		if c.moved || b.busy[c.volume.Name] || !evensOut(from.site, to.site, c.size) || !to.accepts(c.size) {
			continue
		}
		if !HasReplicaOn(c.volume, to.node) && KeepsZones(c.volume, c.volume.Status.Replicas[c.index], to.zone) {
			return c
		}
	}
	return nil
}

// evensOut reports whether a move brings two nodes closer together: both end between their present
// usages, and if they swap their order, the gap is at least halved. Such a move lowers the sum of
// used²/total over all nodes. So no sequence of moves returns to an earlier state.
func evensOut(from, to *site, size int64) bool {
	high, low := from.usage(), to.usage()
	source, destination := from.usageWith(-size), to.usageWith(size)
	return source > low && destination < high && destination-source <= (high-low)/2
}

// planMove does not make the space on the source available: its extent is deleted only later.
func (b *balancer) planMove(c *candidate, from, to *site) Move {
	r := &c.volume.Status.Replicas[c.index]
	r.Node, r.Zone, c.moved = to.node, to.zone, true
	from.used -= c.size
	to.add(c.size)
	return Move{Volume: c.volume.Name, Replica: r.ID, From: from.node, To: to.node, Pool: b.pool.Name, Reason: v1alpha1.MoveForBalance, Bytes: c.size}
}
