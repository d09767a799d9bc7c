package origin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
)

// change does a request that changes chunks of which some are not copied. The chunks that it
// changes in part are copied first.
func (d *Device) change(r *block.Request) error {
	if err := d.writeState(unfinished); err != nil {
		return err
	}
	s := d.span(r.Extent)
	d.lock(s)
	defer d.unlock(s)
	for _, one := range s.ends() {
		if d.allCopied(one) {
			continue
		}
		if err := d.fetchAround(one.extent(d.cfg.Size), r.Extent); err != nil {
			return err
		}
	}
	below := *r
	below.Extent.Off, below.FUA = d.head+r.Extent.Off, false
	if err := d.do(&below); err != nil {
		return err
	}
	err := d.mark(s)
	if err == nil && r.FUA {
		err = d.do(&block.Request{Op: block.OpFlush})
	}
	return err
}

// fetchAround copies what a change leaves of a chunk. It normally reads the whole chunk. If the
// source cannot, the damage may lie in the part that the change replaces.
func (d *Device) fetchAround(chunk, changed block.Extent) error {
	kept := block.Set{chunk}.Without(changed)
	if len(kept) == 0 {
		return nil
	}
	if err := d.fetch(d.ctx, chunk); !errors.Is(err, errUnreadable) {
		return err
	}
	for _, e := range kept {
		if err := d.fetch(d.ctx, e); err != nil {
			return err
		}
	}
	return nil
}

// allCopied reports whether every chunk of s is copied.
func (d *Device) allCopied(s span) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.copied.hasAll(s)
}

// fetch copies e, which is locked, from the source to the device below.
func (d *Device) fetch(ctx context.Context, e block.Extent) error {
	p := make([]byte, e.Len)
	if err := d.readSource(ctx, p, e.Off); err != nil {
		return d.failed(err)
	}
	return d.store(e, p)
}

// store puts the source's content of e into the device below; nil stands for zeroes. Zeroes are
// stored too: a write that was never acknowledged can be there.
func (d *Device) store(e block.Extent, p []byte) error {
	e.Off += d.head
	if bytes.Count(p, []byte{0}) == len(p) {
		return d.do(&block.Request{Op: block.OpUnmap, Extent: e})
	}
	return d.do(&block.Request{Op: block.OpWrite, Extent: e, Bufs: [][]byte{p}})
}

// mark records that the content of s, which is locked, is in place. The chunks count as copied
// only when their bits are written. After a failure, the next request writes the bits again.
func (d *Device) mark(s span) error {
	if d.allCopied(s) { // this is also so when the request is beyond the source
		return nil
	}
	d.mu.Lock()
	d.placed = append(d.placed, s)
	d.mu.Unlock()
	var err error
	for p := page(s.from); p <= page(s.to-1) && err == nil; p++ {
		err = d.save(p)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.placed = slices.DeleteFunc(d.placed, s.overlaps)
	if err == nil {
		d.left -= d.copied.set(s)
	}
	return err
}

// pageContent is a page of the map as it is to be written. mu is held.
func (d *Device) pageContent(p int) bitmap {
	bits := slices.Clone(d.copied[p*headBytes : (p+1)*headBytes])
	first := uint64(p) * pageChunks //nolint:gosec // within the map
	for _, s := range d.placed {
		if from, to := max(s.from, first), min(s.to, first+pageChunks); from < to {
			bits.set(span{from - first, to - first})
		}
	}
	return bits
}

// save writes a page of the map. One write covers all that wait for the page.
func (d *Device) save(p int) error {
	done := make(chan error, 1)
	d.mu.Lock()
	if d.closed { // Copy is not one of d.calls, so Close may have returned
		d.mu.Unlock()
		return block.ErrClosed
	}
	waiting, writing := d.pages[p]
	d.pages[p] = append(waiting, done)
	if !writing {
		d.calls.Go(func() { d.write(p) }) // ends when no one waits for the page
	}
	d.mu.Unlock()
	return <-done
}

// write writes a page of the map while someone waits for it.
func (d *Device) write(p int) {
	from := p * headBytes
	for {
		d.mu.Lock()
		waiting := d.pages[p]
		if len(waiting) == 0 {
			delete(d.pages, p)
			d.mu.Unlock()
			return
		}
		d.pages[p] = []chan error{}
		bits := d.pageContent(p)
		d.mu.Unlock()
		err := d.own(block.OpWrite, headBytes+uint64(from), bits) //nolint:gosec // within the map
		if err != nil {
			err = fmt.Errorf("write the map of what is copied: %w", err)
		}
		for _, done := range waiting {
			done <- err
		}
	}
}
