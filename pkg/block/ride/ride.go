// Package ride provides a block.Device over sessions with a target. Sessions may break:
// the Device opens new ones, and its users only notice a delay.
//
// When a target restarts, moves or cannot be reached, requests wait. They do not fail.
// When a session ends, the Device opens another one, and retries until Close. It keeps
// the requests in flight and repeats them on the new session. The protocol must make
// sure that everything that the old session has submitted has ended before the new
// session accepts commands. Otherwise a write could be executed after its own
// repetition. Overlapping writes that are in flight at the same time have no order, and
// neither have their repetitions.
//
// The Device also retries when the target refuses it, for example because the host is
// not admitted yet. State shows the reason. Only ErrReplaced is final: all requests
// fail with it. A Device that was never connected has lost nothing, so it connects to
// the target that has replaced the old one.
//
// # Concurrency
//
// A Device has one goroutine, which opens, watches and ends sessions, and timers for
// retries. Close waits for both. At most Config.Tasks tasks are in flight or kept.
// Beyond that Submit blocks. Lock order: Device.mu, then the locks of a session. None
// is held while Done is called.
package ride

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/block"
)

// ErrReplaced is the error of all requests, and of State, after the target has said
// that another volume has replaced this one. Written data may have been lost, so the
// Device does not continue by itself. Close it and attach again.
var ErrReplaced = fmt.Errorf("the attached volume was replaced, so written data may have been lost; attach it again: %w", block.ErrIO)

const (
	minBackoff    = 50 * time.Millisecond
	quickBackoff  = 200 * time.Millisecond
	quickAttempts = 50 // about 10 seconds
	maxBackoff    = time.Second
	retryDelay    = 100 * time.Millisecond // of a task that failed temporarily
)

// Session is a session of a protocol, such as a login or an association.
type Session interface {
	// Submit accepts a task. It returns false if the session has ended.
	Submit(t *Task) bool
	// Watch waits until the session ends, and returns why. It ends the session when ctx
	// is done. It calls adopt when the device has changed, and ends the session if
	// adopt returns an error.
	Watch(ctx context.Context, adopt func(Shape) error) error
	// Close ends the session and returns the tasks that have not ended. Afterwards the
	// session does not use their buffers.
	Close() []*Task
}

// Shape is what is known about the device behind a session.
type Shape struct {
	Geometry block.Geometry
	// Name is the name at the target. Identity is different for different devices.
	Name, Identity string
	Split          uint32 // most bytes of one task that reads or writes
	SplitZeroes    uint64 // most bytes of one task that unmaps or zeroes
}

// Config of a Device.
type Config struct {
	Name  string // of the device, for the log
	Tasks int
	// NewWire returns the protocol's part of a Task.
	NewWire func(*Task) any
	// Target is the name of the device at the target.
	Target string
	// Connect opens a session with the device of this name. It is not called twice at
	// the same time. It returns ErrReplaced if another device has replaced this one.
	Connect func(ctx context.Context, target string) (Session, Shape, error)
	// Resolve returns the name of the device that has replaced this one. It is called
	// only before the first session. After that, ErrReplaced is final.
	Resolve func(ctx context.Context) (string, error)
	Log     *slog.Logger
	// Logf takes the lines of the log when Log is nil.
	//
	// Deprecated: set Log.
	Logf func(format string, args ...any)
}

// Task is one command for a part of a Request. If a session breaks, the Task goes on
// with the next one.
type Task struct {
	Op     block.Op
	FUA    bool
	Extent block.Extent
	Bufs   [][]byte // of Extent, when Op reads or writes
	Wire   any      // the protocol's part

	dev *Device
	op  *operation
}

// Device is a block device over sessions.
type Device struct {
	cfg     Config
	log     *slog.Logger
	cancel  context.CancelFunc
	done    chan struct{} // closed when the goroutine has ended
	first   chan struct{} // closed when the first session is up
	slots   chan *Task    // free tasks
	closed  chan struct{} // closed by Close
	once    sync.Once
	timers  sync.WaitGroup
	target  string                  // name for Connect; used by the goroutine only
	session atomic.Pointer[current] // nil: there is no session
	shape   atomic.Pointer[Shape]

	mu       sync.Mutex
	state    State
	waiting  []*Task // they wait for a session
	retries  []*Task // they failed temporarily and will be repeated
	finished error   // why there will be no more sessions; nil: there will be
}

type current struct{ Session }

// State describes the connection of a Device.
type State struct {
	Connected bool
	Name      string    // of the last Shape
	Since     time.Time // last change of Connected
	Sessions  uint64    // sessions so far
	Attempts  uint64    // failed attempts since the last session
	LastError error     // of the last session or attempt; nil before any
	// Replaced: there will be no more sessions. See ErrReplaced.
	Replaced bool
}

// State returns the Device's state.
func (d *Device) State() State {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state
}

// Attach connects. It retries until ctx is done. The Device lives longer than ctx,
// until Close.
func Attach(ctx context.Context, cfg Config) (*Device, error) {
	run, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d := &Device{
		cfg: cfg, log: logs.Of(cfg.Log, cfg.Logf), target: cfg.Target, cancel: cancel, done: make(chan struct{}), first: make(chan struct{}),
		slots: make(chan *Task, cfg.Tasks), closed: make(chan struct{}),
	}
	d.state.Since = time.Now()
	for range cfg.Tasks {
		t := &Task{dev: d}
		t.Wire = cfg.NewWire(t)
		d.slots <- t
	}
	go d.run(run) // owner: Device; Close waits for d.done
	select {
	case <-d.first:
		return d, nil
	case <-ctx.Done():
	}
	last := d.State().LastError
	_ = d.Close()
	if last == nil {
		last = ctx.Err()
	}
	return nil, fmt.Errorf("attach %s: %w", cfg.Name, last)
}

// Geometry returns the last known geometry of the device.
func (d *Device) Geometry() block.Geometry { return d.shape.Load().Geometry }

// Close fails the requests in flight with block.ErrClosed, waits for them, and ends the
// session.
func (d *Device) Close() error {
	d.once.Do(func() {
		close(d.closed)
		d.cancel()
	})
	<-d.done
	d.timers.Wait()
	return nil
}

// operation is a Request that one or more tasks execute.
type operation struct {
	r    *block.Request
	left atomic.Int32
	err  atomic.Pointer[error]
}

var operations = sync.Pool{New: func() any { return new(operation) }}

// part ends one task of the operation. The last one completes the Request.
func (o *operation) part(err error) {
	if err != nil {
		first := err // without this copy, every task would allocate err
		o.err.CompareAndSwap(nil, &first)
	}
	if o.left.Add(-1) > 0 {
		return
	}
	r := o.r
	var first error
	if p := o.err.Load(); p != nil {
		first = *p
		o.err.Store(nil)
	}
	o.r = nil
	operations.Put(o)
	r.Done(r, first)
}

// Submit starts r. It blocks while all tasks are in use.
func (d *Device) Submit(r *block.Request) {
	s := d.shape.Load()
	if err := s.Geometry.Check(r); err != nil {
		r.Done(r, err)
		return
	}
	var step uint64
	switch r.Op {
	case block.OpRead, block.OpWrite:
		step = uint64(s.Split)
	case block.OpUnmap, block.OpWriteZeroes:
		step = s.SplitZeroes
	}
	o := operations.Get().(*operation)
	o.r = r
	if step == 0 { // a flush
		o.left.Store(1)
		d.start(o, block.Extent{})
		return
	}
	o.left.Store(int32((r.Extent.Len + step - 1) / step))
	end := r.Extent.End() // r may be done before the loop is
	for off := r.Extent.Off; off < end; off += step {
		d.start(o, block.Extent{Off: off, Len: min(step, end-off)})
	}
}

// start starts one task for a part of an operation.
func (d *Device) start(o *operation, e block.Extent) {
	var t *Task
	select {
	case t = <-d.slots:
	case <-d.closed:
		o.part(block.ErrClosed)
		return
	}
	r := o.r
	t.op, t.Op, t.FUA, t.Extent = o, r.Op, r.FUA, e
	if r.Op == block.OpRead || r.Op == block.OpWrite {
		t.Bufs = Slice(t.Bufs[:0], r.Bufs, block.Extent{Off: e.Off - r.Extent.Off, Len: e.Len})
	}
	d.issue(t)
}

// issue gives the task to the session. Without a session, it keeps the task for the
// next one.
func (d *Device) issue(t *Task) {
	for {
		s := d.session.Load()
		if s != nil && s.Submit(t) {
			return
		}
		d.mu.Lock()
		if err := d.finished; err != nil {
			d.mu.Unlock()
			t.End(err)
			return
		}
		if d.session.Load() == s {
			d.waiting = append(d.waiting, t)
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
	}
}

// End frees the task and ends its part of the Request.
func (t *Task) End(err error) {
	o := t.op
	t.op = nil
	clear(t.Bufs)
	t.Bufs = t.Bufs[:0]
	t.dev.slots <- t // never blocks: the capacity is the number of tasks
	o.part(err)
}

// Retry repeats the task after a short time, because it failed temporarily.
func (t *Task) Retry() {
	d := t.dev
	d.mu.Lock()
	if err := d.finished; err != nil {
		d.mu.Unlock()
		t.End(err)
		return
	}
	defer d.mu.Unlock()
	d.retries = append(d.retries, t)
	if len(d.retries) == 1 {
		d.timers.Add(1)
		time.AfterFunc(retryDelay, d.reissue) // owner: Device; Close waits for timers
	}
}

// reissue repeats the tasks that failed temporarily.
func (d *Device) reissue() {
	defer d.timers.Done()
	d.mu.Lock()
	again := d.retries
	d.retries = nil
	d.mu.Unlock()
	for _, t := range again {
		d.issue(t)
	}
}

// Successor finds the name under which target is offered now: its own name, or the name
// of the one that has replaced it. That name begins with the old name and a colon.
func Successor(target string, offered []string) (string, error) {
	for _, name := range offered {
		if name == target || strings.HasPrefix(name, target+":") {
			return name, nil
		}
	}
	return "", fmt.Errorf("%q are offered, but not %s", offered, target)
}

// Slice appends the range e of the bytes in src to dst.
func Slice(dst, src [][]byte, e block.Extent) [][]byte {
	for _, b := range src {
		n := uint64(len(b))
		if e.Off >= n {
			e.Off -= n
			continue
		}
		b = b[e.Off:min(n, e.End())]
		if len(b) == 0 {
			break
		}
		dst = append(dst, b)
		e.Off, e.Len = 0, e.Len-uint64(len(b))
	}
	return dst
}
