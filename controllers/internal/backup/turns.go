package backup

import (
	"slices"
	"sync"
)

// turns is the queue of the series that wait for a mover. A new operator builds it again.
type turns struct {
	mu      sync.Mutex
	waiting []seriesKey
}

// join returns how many series have waited longer.
func (t *turns) join(key seriesKey) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.waiting, key); i >= 0 {
		return i
	}
	t.waiting = append(t.waiting, key)
	return len(t.waiting) - 1
}

func (t *turns) leave(key seriesKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.waiting, key); i >= 0 {
		t.waiting = slices.Delete(t.waiting, i, i+1)
	}
}

// first returns up to n series that have waited longest.
func (t *turns) first(n int) []seriesKey {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.waiting[:min(n, len(t.waiting))])
}
