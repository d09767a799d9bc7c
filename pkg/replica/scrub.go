package replica

import (
	"context"
	"hash/fnv"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// ScrubConfig says when a replica verifies all its data.
type ScrubConfig struct {
	Every time.Duration // from the end of one to the start of the next; 0: never, and a running one is paused
}

const (
	scrubLook   = time.Second    // between checks of what was found
	scrubJitter = 4              // the random delay is at most 1/4 of Every
	scrubFirst  = 10 * time.Hour // a replica without a scrub counts as scrubbed this long before the process started
)

// scrubFresh is how long a scrub answers a target's request for one.
const scrubFresh = 7 * 24 * time.Hour

// scrubRequest connects the pings of a target with the loop that scrubs.
type scrubRequest struct {
	asked atomic.Bool // by the last Ping
	done  atomic.Bool // a scrub is fresh, and no damage waits for a repair or a report
}

// answer takes the flags of a Ping, and returns those of its Pong.
func (r *scrubRequest) answer(flags uint8) uint8 {
	asked := flags&replication.FlagScrub != 0
	r.asked.Store(asked)
	if asked && r.done.Load() {
		return replication.FlagScrub
	}
	return 0
}

// due reports whether a scrub must start. Each replica adds its own fixed delay. So the
// replicas of a volume, and the volumes of a node, start at different times.
func (s ScrubConfig) due(id Identity, last, started, now time.Time) bool {
	if s.Every <= 0 {
		return false
	}
	if last.IsZero() {
		last = started.Add(-min(scrubFirst, s.Every/2))
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(id.Volume + "/" + id.Replica))
	jitter := time.Duration(h.Sum64() % uint64(max(s.Every/scrubJitter, 1))) //nolint:gosec // positive
	return !now.Before(last.Add(s.Every + jitter))
}

// ScrubStatus returns the state of the running scrub or of the last one. It returns
// false when the replica has no store, or one without scrubs.
func (s *Server) ScrubStatus() (store.ScrubStatus, bool) {
	x := s.scrubber()
	if x == nil {
		return store.ScrubStatus{}, false
	}
	st, err := x.Scrubbing()
	return st, err == nil
}

func (s *Server) scrubber() store.Scrubber {
	x, _ := storeAs[store.Scrubber](s)
	return x
}

// scrub starts scrubs when they are due, and reports what they and reads find, until
// ctx ends. The store itself continues a scrub that a restart interrupted.
func (s *Server) scrub(ctx context.Context) {
	started, snapshots := time.Now(), newSnapshotDamage()
	for {
		select {
		case <-ctx.Done():
			return
		case <-gotune.NextTick(scrubLook):
		}
		if s.core.Err() != nil {
			continue
		}
		s.checkStore()
		fresh := true
		if x := s.scrubber(); x != nil {
			fresh = s.checkScrub(x, started)
		}
		s.checkSnapshots(snapshots)
		s.scrubs.done.Store(fresh && len(s.core.Damage()) == 0 && len(snapshots.unread) == 0)
	}
}

// checkStore has the replica fail when its store has failed, even if no call has
// noticed that yet.
func (s *Server) checkStore() {
	x, ok := storeAs[store.Checker](s)
	if !ok {
		return
	}
	if err := x.Err(); err != nil {
		s.core.failLater(err)
	}
}

// checkScrub reports what x has found, and starts or pauses scrubs. It returns whether a target
// has no scrub to wait for.
func (s *Server) checkScrub(x store.Scrubber, started time.Time) (fresh bool) {
	st, err := x.Scrubbing() // first, so that all findings of a scrub that has ended follow
	if err != nil {
		return false // the store is being closed
	}
	blocks, others, err := x.Rotten()
	if err != nil {
		return false
	}
	s.core.Damaged(blocks)
	if others > 0 {
		s.log.Warn("blocks of metadata could not be read (see zdb); replace the replica if this does not end", "blocks", others)
	}
	cfg := s.core.cfg
	on := cfg.Scrub.Every > 0
	fresh = !on || !st.Running && time.Since(st.Ended) < scrubFresh
	due := cfg.Scrub.due(cfg.Identity, st.Ended, started, time.Now()) || s.scrubs.asked.Load() && !fresh
	if st.Running && st.Paused == on || !st.Running && due {
		s.switchScrub(x, st)
		return !on
	}
	return fresh
}

// switchScrub starts a scrub, or pauses it if scrubs are off.
func (s *Server) switchScrub(x store.Scrubber, st store.ScrubStatus) {
	change, text := x.BeginScrub, "scrub started"
	if s.core.cfg.Scrub.Every <= 0 {
		change, text = x.PauseScrub, "scrub paused"
	}
	if err := change(); err != nil {
		s.log.Warn("cannot start or pause a scrub", "err", err)
		return
	}
	s.log.Info(text, "bytes", st.Total, "done", st.Done)
}
