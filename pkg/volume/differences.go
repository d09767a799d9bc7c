package volume

import (
	"context"
	"fmt"
	"math"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// Page is a part of a list of what changed. It has at most replication.MaxExtents extents.
type Page struct {
	Extents block.Set
	Next    uint64 // the byte at which the next page begins; 0: there is none
}

// Lister returns the page of what changed in a span that begins at byte from.
type Lister func(ctx context.Context, in store.Span, from uint64) (Page, error)

// Each calls f for every page from byte from on, until there is an error.
func (l Lister) Each(ctx context.Context, in store.Span, from uint64, f func(block.Set) error) error {
	for {
		p, err := l(ctx, in, from)
		if err == nil {
			err = f(p.Extents)
		}
		if err != nil || p.Next == 0 {
			return err
		}
		from = p.Next
	}
}

// differences answers OpChanged, one request at a time. The list of a replica also has what
// its rebuilds wrote. So all replicas in sync are asked, as in changed.go.
type differences struct {
	*shared
	run *difference // nil: none
}

// difference is a request that the replicas work on.
type difference struct {
	list
	req *Request
	end uint64 // all lists are exact up to this byte
	err error  // of the last replica that had no list
}

func (d *differences) advance() {
	for d.phase == Serving && d.writable() && (d.run != nil || len(d.waiting.lists) > 0) {
		if d.run == nil {
			d.run = &difference{req: d.waiting.lists[0], end: math.MaxUint64, list: list{asked: map[*peer]bool{}, since: d.now}}
			d.waiting.lists = d.waiting.lists[1:]
		}
		if !d.run.req.givenUp && !d.finish(d.run) {
			return
		}
		d.run = nil
	}
}

// finish completes the request, and reports whether that was possible.
func (d *differences) finish(x *difference) bool {
	for _, p := range d.inSync() {
		if _, asked := x.asked[p]; !asked {
			x.ask(p)
		}
	}
	switch {
	case x.waits() && (!x.have || d.now < x.until):
		return false
	case x.have:
		x.req.Changed = x.page()
		d.complete(x.req, nil)
	default:
		d.complete(x.req, x.err)
	}
	return true
}

func (x *difference) ask(p *peer) {
	from := x.req.Extent.Off
	x.asked[p] = false
	rest := block.Extent{Off: from, Len: math.MaxUint64 - from}
	p.askChanges(replication.Message{Type: replication.Changed, Base: x.req.Since, Seq: x.req.Base, Extent: rest}, func(m replication.Message) {
		x.asked[p] = true
		switch m.Code {
		case replication.OK:
			x.add(p.now, p.cfg.Timing.Retry, m)
			if m.Extent.Off > from {
				x.end = min(x.end, m.Extent.Off)
			}
		case replication.ErrNoSnapshot:
			x.err = ErrNoSnapshot
		default:
			x.err = fmt.Errorf("replica %s cannot list what changed: %s: %w", p.id, m.Text, block.ErrIO)
		}
	})
}

func (x *difference) page() Page {
	from := x.req.Extent.Off
	all := x.within(block.Extent{Off: from, Len: x.end - from})
	switch {
	case len(all) > replication.MaxExtents:
		return Page{all[:replication.MaxExtents], all[replication.MaxExtents].Off}
	case x.end < math.MaxUint64:
		return Page{all, x.end}
	}
	return Page{Extents: all}
}

func (d *differences) lost(p *peer) {
	if d.run != nil {
		delete(d.run.asked, p)
	}
}

// reset queues the running request again.
func (d *differences) reset() {
	if d.run != nil {
		d.waiting.lists = append(d.waiting.lists, d.run.req)
		d.run = nil
	}
}

func (d *differences) status(*Status) {}
