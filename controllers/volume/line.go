package volume

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// line has the volumes that wait for their turn to start, by name. Each keeps a turn on its nodes
// from all newer volumes. It is in memory only: the order is that of creation, and after a restart
// each volume enters again in its first pass. A volume whose pass fails leaves, so it blocks no other.
type line map[string]waiter

// waiter is a volume with the nodes that its last pass chose.
type waiter struct {
	name    string
	created time.Time
	nodes   []string
}

func newWaiter(v *v1alpha1.Volume, nodes []string) waiter {
	return waiter{v.Name, v.CreationTimestamp.Time, nodes}
}

func (w waiter) isOlderThan(other waiter) bool {
	return cmp.Or(w.created.Compare(other.created), cmp.Compare(w.name, other.name)) < 0
}

// countAhead counts the volumes that wait for each node and are older than w.
func (q line) countAhead(w waiter) map[string]int {
	ahead := map[string]int{}
	for _, other := range q {
		if other.isOlderThan(w) {
			for _, node := range other.nodes {
				ahead[node]++
			}
		}
	}
	return ahead
}

// enqueue records the nodes that a volume waits for. Without any, it leaves the line.
func (l *ledger) enqueue(v *v1alpha1.Volume, nodes []string) {
	if len(nodes) == 0 {
		l.dequeue(v.Name)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.line == nil {
		l.line = line{}
	}
	l.line[v.Name] = newWaiter(v, nodes)
}

func (l *ledger) dequeue(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.line, name)
}

// isDue reports whether a pass of a queued volume is likely to place it, or must find its place in
// the line. The oldest volume is always due, because other nodes may be best for it by now.
func (l *ledger) isDue(name string, limit int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	w, waits := l.line[name]
	if !waits {
		return true
	}
	taken := countStarts(slices.Collect(maps.Values(l.sum.starting)), time.Now())
	for _, other := range l.line {
		if !other.isOlderThan(w) {
			continue
		}
		for _, node := range other.nodes {
			taken[node]++
		}
		if slices.ContainsFunc(w.nodes, func(node string) bool { return taken[node] >= limit }) {
			return false // early, because each volume of a long line asks every second
		}
	}
	return true
}
