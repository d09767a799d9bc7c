package snapshotio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

const (
	atOnce        = 8 // connections of a Reader
	connect       = 2 * time.Second
	patient       = 30 * time.Second // with an answer: the volume's replicas may be away
	listing       = 5 * time.Minute  // for a list of what is allocated
	retryInterval = 500 * time.Millisecond
	sayNext       = time.Minute // why nothing can be read
)

// The same for a Server that reads from an object store.
const (
	remoteAtOnce = 48               // so that hosts have connections besides those of the copy
	mostPatient  = 16 * time.Minute // patience doubles up to this, or on a slow link no read would end
)

// Reader reads one snapshot of another volume. It is an origin.SparseSource.
type Reader struct {
	keys   peer.Keys
	log    *slog.Logger
	slots  chan struct{}
	remote bool
	stalls stalls

	mu   sync.Mutex
	at   Location
	idle []*peer.Conn
	said time.Time
}

// Options of a Reader.
type Options struct {
	Address string // of the Server
	Volume  string // whose snapshot it is
	Seq     history.Seq
	Keys    peer.Keys // of the copy
	Log     *slog.Logger
	// Remote says that the Server is a mover, which reads from an object store.
	Remote bool
}

// Location names a snapshot and its Server.
type Location struct {
	Address string
	Volume  string
	Seq     history.Seq // 0: not known yet
}

// NewReader makes a Reader. Nothing is connected before the first read.
func NewReader(o Options) *Reader {
	r := &Reader{keys: o.Keys, log: o.Log, at: Location{o.Address, o.Volume, o.Seq}, slots: make(chan struct{}, atOnce)}
	if o.Remote {
		r.remote, r.slots = true, make(chan struct{}, remoteAtOnce)
	}
	return r
}

// ReadAt fills p from byte off. While the other volume is away it tries again, until ctx ends.
// The error is of class volume.ErrNoSnapshot when the snapshot is gone, and of class
// block.ErrMedium when no replica can read it there.
func (r *Reader) ReadAt(ctx context.Context, p []byte, off uint64) error {
	q := request{p, off, patient}
	return r.retry(ctx, func() error {
		err := r.read(ctx, q)
		if r.remote && errors.Is(err, context.DeadlineExceeded) {
			q.patience = min(2*q.patience, mostPatient)
		}
		return err
	})
}

// Allocated implements origin.SparseSource. It retries like ReadAt. If the other volume has no
// list that can be trusted, everything counts as allocated: that is so with a target of v0.2.0,
// when its replicas fail to make the list, and when they take too long. A mover whose store is
// away is asked again.
func (r *Reader) Allocated(ctx context.Context, from uint64) (data block.Set, next uint64, err error) {
	page := volume.FullPage(from)
	err = r.retry(ctx, func() error {
		c, err := r.dial(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		asking, cancel := context.WithTimeout(ctx, listing)
		defer cancel()
		m, err := exchange(asking, c, replication.Message{Type: replication.Changed, Flags: replication.FlagAllocated, Seq: r.Location().Seq, Extent: block.Extent{Off: from}})
		switch {
		case asking.Err() != nil:
			return ctx.Err()
		case err != nil:
			return err
		case m.Code == replication.ErrNoSnapshot, r.remote && m.Code == replication.ErrIO:
			return r.refused(m)
		case m.Type == replication.Extents && m.Flags&replication.FlagAllocated != 0:
			page = volume.Page{Extents: m.Extents, Next: m.Extent.Off}
		}
		return nil
	})
	return page.Extents, page.Next, err
}

// Probe tries once to read the snapshot. It uses a new connection, which tests address and key.
// A damaged block is no error here. A mover is asked only whether it has opened the backup: a read
// could take long, and Stalled knows about reads.
func (r *Reader) Probe(ctx context.Context) error {
	c, err := r.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if r.remote {
		m, err := exchange(ctx, c, replication.Message{Type: replication.Changed, Flags: replication.FlagAllocated, Seq: r.Location().Seq, Extent: block.Extent{Off: math.MaxInt64}})
		if err == nil && m.Type != replication.Extents {
			err = r.refused(m)
		}
		return err
	}
	p := make([]byte, 512)
	m, err := exchange(ctx, c, replication.Message{Type: replication.Read, Base: r.Location().Seq, Extent: block.Extent{Len: uint64(len(p))}})
	if err != nil || m.Code == replication.ErrMedium {
		return err
	}
	return r.put(m, p)
}

// Locate changes the address of the Server. It also sets volume and snapshot if the Reader has
// none yet. Those never change later: a copy must not mix two snapshots.
func (r *Reader) Locate(address, name string, seq history.Seq) {
	r.mu.Lock()
	moved := r.at.Address != address
	r.at.Address = address
	if r.at.Seq == 0 {
		r.at.Volume, r.at.Seq = name, seq
	}
	r.mu.Unlock()
	if moved {
		r.Close()
	}
}

// Location says where the Reader reads now.
func (r *Reader) Location() Location {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.at
}

// retry calls try until it succeeds, its error is final, or ctx ends.
func (r *Reader) retry(ctx context.Context, try func() error) error {
	call := &stall{since: time.Now()}
	defer r.stalls.forget(call)
	for {
		err := try()
		if err == nil || errors.Is(err, volume.ErrNoSnapshot) || errors.Is(err, block.ErrMedium) {
			return err
		}
		r.stalls.note(call, err)
		r.complain(err)
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(retryInterval):
		}
	}
}

func (r *Reader) complain(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.said) > sayNext {
		r.said = time.Now()
		r.log.Warn("cannot read the source of this clone or restore; trying again", "source", r.at.Volume, "err", err)
	}
}

// request is one attempt to fill p.
type request struct {
	p        []byte
	off      uint64
	patience time.Duration
}

// read asks on an idle connection. If that fails, it asks again on a new one.
func (r *Reader) read(ctx context.Context, q request) error {
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if c := r.take(); c != nil {
		if err := r.ask(ctx, c, q); err == nil || errors.Is(err, errRefused) {
			return err
		}
	}
	c, err := r.dial(ctx)
	if err != nil {
		return err
	}
	return r.ask(ctx, c, q)
}

func (r *Reader) dial(ctx context.Context) (*peer.Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, connect)
	defer cancel()
	at := r.Location()
	return r.keys.ForSource().Dial(dialing, at.Address, peer.Identity{Volume: at.Volume, Replica: role})
}

// Changed is a volume.Lister. It tries once, for as long as ctx allows.
func (r *Reader) Changed(ctx context.Context, in store.Span, from uint64) (volume.Page, error) {
	c, err := r.dial(ctx)
	if err != nil {
		return volume.Page{}, err
	}
	defer c.Close()
	m, err := exchange(ctx, c, replication.Message{Type: replication.Changed, Base: in.Since, Seq: in.Snapshot, Extent: block.Extent{Off: from}})
	if err == nil && m.Type != replication.Extents {
		err = r.refused(m)
	}
	return volume.Page{Extents: m.Extents, Next: m.Extent.Off}, err
}

// exchange sends a request and returns its answer. After an error c is closed.
func exchange(ctx context.Context, c *peer.Conn, q replication.Message) (m replication.Message, err error) {
	stop := context.AfterFunc(ctx, func() { c.Close() })
	if err = c.Send([]replication.Message{q}); err == nil {
		m, err = c.Receive()
	}
	if !stop() || err != nil {
		c.Close()
		return m, errors.Join(err, ctx.Err())
	}
	return m, nil
}

func (r *Reader) take() *peer.Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.idle) == 0 {
		return nil
	}
	c := r.idle[len(r.idle)-1]
	r.idle = r.idle[:len(r.idle)-1]
	return c
}

// errRefused is the class of the server's answers that are no data.
var errRefused = errors.New("snapshot not read")

// ask sends a request, and keeps the connection when it is answered.
func (r *Reader) ask(ctx context.Context, c *peer.Conn, q request) error {
	ctx, cancel := context.WithTimeout(ctx, q.patience)
	defer cancel()
	m, err := exchange(ctx, c, replication.Message{Type: replication.Read, Flags: readFlags(ctx), Base: r.Location().Seq,
		Extent: block.Extent{Off: q.off, Len: uint64(len(q.p))}})
	if err != nil {
		return err
	}
	r.mu.Lock()
	r.idle = append(r.idle, c)
	r.mu.Unlock()
	return r.put(m, q.p)
}

// put takes an answer into p.
func (r *Reader) put(m replication.Message, p []byte) error {
	switch {
	case m.Type == replication.Data && m.DataLen() == 0:
		clear(p)
		return nil
	case m.Type == replication.Data && m.DataLen() == len(p):
		copy(p, m.Bufs[0])
		m.Own.Free()
		return nil
	}
	return r.refused(m)
}

func (r *Reader) refused(m replication.Message) error {
	switch m.Code {
	case replication.ErrNoSnapshot:
		at := r.Location()
		return fmt.Errorf("%w: operation %d of volume %s: %w", errRefused, at.Seq, at.Volume, volume.ErrNoSnapshot)
	case replication.ErrMedium:
		return fmt.Errorf("%w: %s: %w", errRefused, m.Text, block.ErrMedium)
	}
	if r.remote && m.Text != "" {
		return fmt.Errorf("%w: %w", errRefused, parseRefusal(m.Text))
	}
	return fmt.Errorf("%w: %v", errRefused, &m)
}

// Close closes the idle connections.
func (r *Reader) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.idle {
		c.Close()
	}
	r.idle = nil
}
