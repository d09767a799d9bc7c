package origin

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/block"
)

// Source is the content that a device begins with. It never changes.
type Source interface {
	// ReadAt fills p from byte off. While the source is away it waits, until ctx ends.
	ReadAt(ctx context.Context, p []byte, off uint64) error
}

// Config is what a Device needs.
type Config struct {
	Device   block.Device // at least Head(Size) bytes larger than what hosts see
	Source   Source
	Size     uint64 // of the source, bytes
	ReadOnly bool   // hosts cannot change the content
	Name     string // of the source, for people who read the head
	// Remote says that reads of the source take long, as those of an object store do. Copy then
	// reads larger pieces, more of them at a time, and before it locks anything.
	Remote bool
	// Pace runs each piece of Copy, which writes at most that many bytes. It may wait first: the
	// piece has locked nothing yet. If it is nil, pieces run at once.
	Pace func(ctx context.Context, bytes uint64, piece func() error) error
}

// Device is a copy.
type Device struct {
	cfg    Config
	head   uint64
	ctx    context.Context // of the requests
	cancel context.CancelFunc
	calls  sync.WaitGroup
	whole  atomic.Bool   // everything is copied: the map means nothing any more
	loaded chan struct{} // closed when the map is there, or err
	err    error         // why the map could not be read; set before loaded is closed

	headMu  sync.Mutex // held while the head is written
	hasHead bool
	state   byte // in the head

	mu     sync.Mutex
	closed bool
	copied bitmap // what reads may rely on; nil until it is loaded, and if the head says complete
	placed []span // their content is in place, and their bits are being written
	left   uint64 // chunks that are not copied
	busy   []span // chunks that requests change
	free   sync.Cond
	pages  map[int][]chan error // who waits for a page to be written; nil: it is not being written

	unreadable map[uint64]bool // chunks in which the source had a medium error
}

// New makes a Device. It loads the map in the background; requests wait for it. When ctx ends,
// nothing is read from the source any more.
func New(ctx context.Context, cfg Config) *Device {
	d := &Device{cfg: cfg, head: Head(cfg.Size), loaded: make(chan struct{}), pages: map[int][]chan error{}, unreadable: map[uint64]bool{}}
	d.ctx, d.cancel = context.WithCancel(ctx)
	d.free.L = &d.mu
	d.calls.Go(d.load) // ends with the requests that it makes
	return d
}

// load reads the head and the map.
func (d *Device) load() {
	defer close(d.loaded)
	first := make([]byte, headBytes)
	state, err := byte(0), d.own(block.OpRead, 0, first)
	if err == nil {
		state, err = parseHeader(first, d.cfg.Size)
	}
	var bits bitmap
	if err == nil && state != complete {
		bits = make(bitmap, mapBytes(d.cfg.Size))
		err = d.pieces(bits, func(p []byte, off uint64) error { return d.own(block.OpRead, headBytes+off, p) })
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.err = fmt.Errorf("read the map of what is copied: %w", err)
		return
	}
	d.copied, d.left = bits, chunksOf(d.cfg.Size)-bits.count()
	d.hasHead, d.state = string(first[:len(magic)]) == magic, state
	d.whole.Store(state == complete)
}

// pieces calls f for parts of p that are no larger than a request may be.
func (d *Device) pieces(p []byte, f func(p []byte, off uint64) error) error {
	off := uint64(0)
	for part := range slices.Chunk(p, int(d.cfg.Device.Geometry().MaxTransfer)) {
		if err := f(part, off); err != nil {
			return err
		}
		off += uint64(len(part))
	}
	return nil
}

// own does a request on the device below, and waits for it. off counts from its first byte.
func (d *Device) own(op block.Op, off uint64, p []byte) error {
	return d.do(&block.Request{Op: op, Extent: block.Extent{Off: off, Len: uint64(len(p))}, Bufs: [][]byte{p}})
}

func (d *Device) do(r *block.Request) error {
	done := make(chan error, 1)
	r.Done = func(_ *block.Request, err error) { done <- err }
	d.cfg.Device.Submit(r)
	return <-done
}

// Geometry implements block.Device.
func (d *Device) Geometry() block.Geometry {
	g := d.cfg.Device.Geometry()
	g.Size -= min(g.Size, d.head)
	return g
}

// Left returns how many bytes are not copied yet, and whether that is known.
func (d *Device) Left() (bytes uint64, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.whole.Load() {
		return 0, true
	}
	return min(max(d.left, 1)*Chunk, d.cfg.Size), d.copied != nil
}

// Close implements block.Device. It also closes the device below.
func (d *Device) Close() error {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	d.cancel()
	err := d.cfg.Device.Close()
	d.calls.Wait()
	return err
}

// Submit implements block.Device.
func (d *Device) Submit(r *block.Request) {
	if err := d.Geometry().Check(r); err != nil {
		r.Done(r, err)
		return
	}
	if d.cfg.ReadOnly && r.Op != block.OpRead && r.Op != block.OpFlush {
		r.Done(r, block.ErrReadOnly)
		return
	}
	if r.Op == block.OpFlush || d.whole.Load() {
		d.pass(r)
		return
	}
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		r.Done(r, block.ErrClosed)
		return
	}
	if d.copied != nil && d.copied.hasAll(d.span(r.Extent)) {
		d.mu.Unlock()
		d.pass(r)
		return
	}
	d.calls.Go(func() { r.Done(r, d.serve(r)) }) // ends with the request
	d.mu.Unlock()
}

// pass hands r to the device below.
func (d *Device) pass(r *block.Request) {
	below := *r
	if r.Op != block.OpFlush {
		below.Extent.Off += d.head
	}
	below.Done = func(_ *block.Request, err error) { r.Done(r, err) }
	d.cfg.Device.Submit(&below)
}

// span has the chunks of the source that e touches.
func (d *Device) span(e block.Extent) span {
	last := chunksOf(d.cfg.Size)
	return span{min(e.Off/Chunk, last), min((e.End()+Chunk-1)/Chunk, last)}
}

// serve does a request that may need the source.
func (d *Device) serve(r *block.Request) error {
	<-d.loaded
	if d.err != nil {
		return d.err
	}
	if d.whole.Load() { // the map was not read, so it must not be used
		passed := *r
		passed.Extent.Off += d.head
		return d.do(&passed)
	}
	if r.Op == block.OpRead {
		return d.read(r)
	}
	return d.change(r)
}
