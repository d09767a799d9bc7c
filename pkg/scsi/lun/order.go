package lun

import (
	"sync"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/block"
)

// kind says which other tasks a task excludes.
type kind uint8

const (
	reading    kind = iota // excludes only tasks that are alone
	writing                // excludes also an exchange that overlaps
	exchanging             // excludes everything that changes an overlapping extent
	alone                  // excludes everything: ORDERED tasks, and see runsAlone
)

// place is a task's place in its unit's order.
type place struct {
	task       *Task
	kind       kind
	extent     block.Extent
	prev, next *place
}

// order decides which tasks of a unit run at the same time. Tasks that exclude each
// other run in the order in which they came. It allocates nothing.
type order struct {
	reserving atomic.Int32 // PERSISTENT RESERVE OUT tasks that wait for their turn

	mu      sync.Mutex
	running list
	waiting list // oldest first
	special int  // running tasks that are exchanging or alone
}

// list is a doubly linked list.
type list struct{ first, last *place }

func (l *list) push(p *place) {
	p.prev, p.next = l.last, nil
	if l.last != nil {
		l.last.next = p
	} else {
		l.first = p
	}
	l.last = p
}

func (l *list) remove(p *place) {
	if p.prev != nil {
		p.prev.next = p.next
	} else {
		l.first = p.next
	}
	if p.next != nil {
		p.next.prev = p.prev
	} else {
		l.last = p.prev
	}
	p.prev, p.next = nil, nil
}

// excludes reports whether the two must not run at the same time.
func (p *place) excludes(o *place) bool {
	if p.kind == alone || o.kind == alone {
		return true
	}
	changes := p.kind >= writing && o.kind >= writing
	return changes && (p.kind == exchanging || o.kind == exchanging) && p.extent.Overlaps(o.extent)
}

// blocked reports whether a task in the list, before end, excludes p.
func (l *list) blocked(p, end *place) bool {
	for o := l.first; o != nil && o != end; o = o.next {
		if p.excludes(o) {
			return true
		}
	}
	return false
}

// enter reports whether p may run now. Otherwise p waits until leave returns it.
func (o *order) enter(p *place) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	plain := p.kind < exchanging && o.special == 0
	if o.waiting.blocked(p, nil) || !plain && o.running.blocked(p, nil) {
		o.waiting.push(p)
		return false
	}
	o.admitLocked(p)
	return true
}

func (o *order) admitLocked(p *place) {
	o.running.push(p)
	if p.kind >= exchanging {
		o.special++
	}
}

// leave removes p after its end. It returns the first of the waiting tasks that may run
// now, for startAll, or nil.
func (o *order) leave(p *place) *Task {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running.remove(p)
	if p.kind >= exchanging {
		o.special--
	}
	var ready list
	for w := o.waiting.first; w != nil; {
		next := w.next
		if !o.running.blocked(w, nil) && !ready.blocked(w, nil) && !o.waiting.blocked(w, w) {
			o.waiting.remove(w)
			ready.push(w)
		}
		w = next
	}
	if ready.first == nil {
		return nil
	}
	// The tasks have a second link, because they leave the list as they end.
	for w := ready.first; w != nil; {
		next := w.next
		w.task.after = nil
		if next != nil {
			w.task.after = next.task
		}
		o.admitLocked(w)
		w = next
	}
	return ready.first.task
}

// startAll starts the tasks that leave returned.
func startAll(first *Task) {
	for t := first; t != nil; {
		next := t.after
		t.start()
		t = next
	}
}
