package zvol

import (
	"errors"
	"sync"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

const (
	scrubStep     = 1 << 20
	scrubInterval = 20 * time.Millisecond // between steps, so at most 50 MiB/s
	maxRotten     = 1024                  // extents; more are joined
)

// scrub reads the regions of vol that were ever changed. A scrub of the zpool also reads snapshots,
// but does not tell the store what it finds. The state is lost when the store is closed.
type scrub struct {
	mu     sync.Mutex
	status store.ScrubStatus
	rotten block.Set
}

// BeginScrub implements store.Scrubber.
func (s *Store) BeginScrub() error {
	s.scrub.mu.Lock()
	defer s.scrub.mu.Unlock()
	st := &s.scrub.status
	if st.Paused = false; st.Running {
		return nil
	}
	s.mu.RLock()
	regions := s.st.table.since(0, s.st.size)
	s.mu.RUnlock()
	*st = store.ScrubStatus{Running: true, Ended: st.Ended}
	for _, e := range regions {
		st.Total += e.Len
	}
	go s.scrubRegions(regions) // ends when the store is closed, at the latest
	return nil
}

func (s *Store) scrubRegions(regions []block.Extent) {
	buf := make([]byte, scrubStep)
	pace := time.NewTicker(scrubInterval)
	defer pace.Stop()
	for _, e := range regions {
		for off := e.Off; off < e.End(); <-pace.C {
			st, err := s.Scrubbing()
			if err != nil {
				return
			}
			if n := min(scrubStep, e.End()-off); !st.Paused {
				s.scrubPiece(buf[:n], off)
				off += n
			}
		}
	}
	s.scrub.mu.Lock()
	defer s.scrub.mu.Unlock()
	s.scrub.status.Running, s.scrub.status.Paused, s.scrub.status.Ended = false, false, time.Now()
}

// scrubPiece skips what is beyond the size by now.
func (s *Store) scrubPiece(p []byte, off uint64) {
	var rotten []block.Extent
	if errors.Is(s.ReadAt(p, off), store.ErrCorrupt) {
		bs := uint64(s.blockSize)
		for at := off; at < off+uint64(len(p)); at += bs {
			if errors.Is(s.ReadAt(p[:bs], at), store.ErrCorrupt) {
				rotten = append(rotten, block.Extent{Off: at, Len: bs})
			}
		}
	}
	s.scrub.mu.Lock()
	defer s.scrub.mu.Unlock()
	s.scrub.rotten = s.scrub.rotten.With(rotten...).Coarse(maxRotten)
	s.scrub.status.Done += uint64(len(p))
	s.scrub.status.Errors += uint64(len(rotten))
}

// PauseScrub implements store.Scrubber.
func (s *Store) PauseScrub() error {
	s.scrub.mu.Lock()
	defer s.scrub.mu.Unlock()
	s.scrub.status.Paused = s.scrub.status.Running
	return nil
}

// Scrubbing implements store.Scrubber.
func (s *Store) Scrubbing() (store.ScrubStatus, error) {
	if err := s.enter("scrub"); err != nil {
		return store.ScrubStatus{}, err
	}
	defer s.leave()
	s.scrub.mu.Lock()
	defer s.scrub.mu.Unlock()
	return s.scrub.status, nil
}

// Rotten implements store.Scrubber.
func (s *Store) Rotten() (blocks block.Set, others uint64, err error) {
	s.scrub.mu.Lock()
	defer s.scrub.mu.Unlock()
	blocks, s.scrub.rotten = s.scrub.rotten, nil
	return blocks, 0, nil
}

var _ store.Scrubber = (*Store)(nil)
