package replicate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// serve gives each member its own port and key, so that a target reads only its own member.
func (m *mover) serve(ctx context.Context, serving *orders.Serving) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, served := range serving.Members {
		member := &member{Served: served, mover: m, point: serving}
		wg.Go(func() { // ends with ctx
			for ctx.Err() == nil {
				if err := member.listen(ctx, net.JoinHostPort(m.task.Host, strconv.Itoa(m.task.Port+i))); err != nil && ctx.Err() == nil {
					_ = member.classify(ctx, err)
					sleep(ctx, time.Second)
				}
			}
		})
	}
}

// member is one claim of the point that is served.
type member struct {
	orders.Served
	mover *mover
	point *orders.Serving

	mu     sync.Mutex
	opened *readers // nil: they must be opened
}

// readers has the point, and the base unless that has expired.
type readers struct{ point, base *series.Reader }

func (s *member) listen(ctx context.Context, address string) error {
	keys, err := peer.Given([]byte(s.Key))
	if err != nil {
		return err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return snapshotio.Server{Volume: s.Volume, Keys: keys, Read: s.read, Changed: s.listChanges, Yield: s.mover.takeTurn, Remote: true, Log: s.mover.env.Log}.Serve(ctx, l)
}

func (m *mover) takeTurn(ctx context.Context, answer func() error) error {
	if err := m.reads.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.reads.Release(1)
	return answer()
}

func (s *member) open(ctx context.Context, seq history.Seq) (*readers, error) {
	if seq != history.Seq(s.point.Number) { //nolint:gosec // it counts
		return nil, errNotOrdered
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opened != nil {
		return s.opened, nil
	}
	all, err := s.mover.open()
	if err != nil {
		return nil, err
	}
	r := new(readers)
	if r.point, err = all.Open(ctx, s.point.ID, s.Claim); err != nil {
		return nil, err
	}
	if s.Base != "" {
		if r.base, err = all.Open(ctx, s.Base, s.Claim); err != nil && !errors.Is(err, series.ErrNoPoint) && !errors.Is(err, series.ErrKey) {
			return nil, err
		}
	}
	s.opened = r
	return r, nil
}

// errNotOrdered lets a target wait: its Snapshot can reach it before the order reaches the mover.
var errNotOrdered = errors.New("the mover serves another point")

// classify gives an error the class that the target needs. It repeats what has neither of the two.
func (s *member) classify(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, series.ErrNoPoint), errors.Is(err, series.ErrNoSeries):
		return fmt.Errorf("%w: %w", volume.ErrNoSnapshot, err)
	case errors.Is(err, block.ErrMedium), errors.Is(err, errNotOrdered), ctx.Err() != nil:
		return err
	}
	stalled := ""
	if err != nil {
		stalled = fmt.Sprintf("claim %s cannot read point %d: %v", s.Claim, s.point.Number, err)
		s.mu.Lock()
		s.opened = nil
		s.mu.Unlock()
	}
	s.mover.mu.Lock()
	defer s.mover.mu.Unlock()
	s.mover.unserved = stalled
	return err
}

func (s *member) read(ctx context.Context, seq history.Seq, p []byte, off uint64) error {
	r, err := s.open(ctx, seq)
	if err == nil {
		err = r.point.ReadAt(ctx, p, off)
	}
	return s.classify(ctx, err)
}

func (s *member) listChanges(ctx context.Context, in store.Span, from uint64) (page volume.Page, err error) {
	r, err := s.open(ctx, in.Snapshot)
	switch {
	case err != nil:
	case in.Since == 0:
		page.Extents, page.Next, err = r.point.Allocated(ctx, from)
	case r.base != nil:
		page.Extents, page.Next, err = r.point.Changed(ctx, r.base, from)
	case s.Base != "":
		page, err = s.compareWithBase(ctx, r.point, from)
	default:
		page = volume.FullPage(from)
	}
	return page, s.classify(ctx, err)
}

// compareWithBase reads the standby's own snapshot, which costs no traffic with the store.
func (s *member) compareWithBase(ctx context.Context, point *series.Reader, from uint64) (page volume.Page, err error) {
	base, err := s.mover.openLocal(s.Local, s.BaseSeq)
	if err != nil {
		return page, err
	}
	defer base.Close()
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	page.Extents, page.Next, err = point.Differing(ctx, paddedReader{base, uint64(s.BaseBytes)}, from) //nolint:gosec // it is a size
	return page, err
}

// paddedReader reads zeroes after the end of a snapshot.
type paddedReader struct {
	series.ReaderAt
	size uint64
}

func (r paddedReader) ReadAt(ctx context.Context, p []byte, off uint64) error {
	n := min(uint64(len(p)), r.size-min(off, r.size))
	if clear(p[n:]); n == 0 {
		return nil
	}
	return r.ReaderAt.ReadAt(ctx, p[:n], off)
}
