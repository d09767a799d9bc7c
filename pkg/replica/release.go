package replica

import (
	"context"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// When snapshots are dropped, a replica gives their room back to its pool. The extent keeps its
// length, and ZFS may write anywhere in it. So the replica watches what the extent's file has
// allocated, and has the store trim all free space when that exceeds the reservation. Until then
// the pool counts the excess as promised.

// Times, in looks.
const (
	releaseLook    = time.Second
	preparedLooks  = 180 // room stays for a snapshot that does not come: longer than a target tries
	droppedLooks   = 10  // the same after a drop: a target may have prepared that snapshot twice
	watchLooks     = 5   // between two checks of an extent that has released space
	retryLooks     = 30  // after an error
	releaseTimeout = 5 * time.Second
)

// Reservation is what a pool says about an extent after Config.Release.
type Reservation struct {
	Partial   bool // the extent is longer than its reservation
	Exceeded  bool // it has allocated more than its reservation
	PoolShort bool // and the pool has nothing left to promise
}

// Release reserves only what a volume of size bytes needs, and kept bytes besides it.
func (x Extents) Release(size, kept uint64) (Reservation, error) {
	const mib = 1 << 20
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.Ctx), releaseTimeout) // also while the replica stops
	defer cancel()
	ext, err := ioc.Release(ctx, x.Engine, x.Name, ExtentSize(size)+(kept+mib-1)/mib*mib)
	if err != nil || ext.Reserved == 0 || ext.Allocated <= ext.Reserved {
		return Reservation{Partial: ext.Reserved != 0}, err
	}
	pool, err := x.Engine.Status(ctx)
	return Reservation{Partial: true, Exceeded: true, PoolShort: pool.Available == 0}, err
}

// releases decides when room goes back. Its lock is held during each change of the reservation,
// so that a release never overtakes a growth.
type releases struct {
	sync.Mutex
	prepared  int    // looks for which a snapshot may still come that has got room
	snapshots int    // at the last look
	told      bool   // the pool has been told kept, and the extent has not grown since
	kept      uint64 // bytes for snapshots
	wait      int    // looks until the next call although nothing has changed; 0: none
	shedding  bool   // the extent has exceeded its reservation ever since that was lowered
}

// countSnapshots is called at each look, before due.
func (r *releases) countSnapshots(n int) {
	if n < r.snapshots {
		r.prepared = min(r.prepared, droppedLooks)
	}
	r.snapshots = n
}

// due is called at each look. It reports whether to tell the pool that kept bytes are enough.
func (r *releases) due(kept uint64) bool {
	if r.prepared > 0 {
		r.prepared--
		return false
	}
	if !r.told || kept < r.kept-r.kept/8 {
		r.told, r.kept, r.shedding = true, kept, true
		return true
	}
	if r.wait == 0 {
		return false
	}
	r.wait--
	return r.wait == 0
}

// note takes the pool's answer. It reports whether the store must trim all free space. That
// slows writes, so an extent may grow beyond its reservation again while the pool has room.
func (r *releases) note(x Reservation, err error) (trim bool) {
	switch {
	case err != nil:
		r.wait = retryLooks
		return false
	case x.Partial:
		r.wait = watchLooks
	default:
		r.wait = 0
	}
	r.shedding = r.shedding && x.Exceeded
	return r.shedding || x.PoolShort
}

// prepareSnapshot makes room for a snapshot that is to come.
func (c *Core) prepareSnapshot(s store.Store) error {
	c.releases.Lock()
	defer c.releases.Unlock()
	err := c.growForSnapshot(s)
	if err == nil {
		c.releases.prepared = preparedLooks
	}
	return err
}

// makeRoomForSnapshot makes room for a snapshot that this call of Handle takes.
func (c *Core) makeRoomForSnapshot(s store.Store) error {
	c.releases.Lock()
	defer c.releases.Unlock()
	c.releases.prepared = 0
	return c.growForSnapshot(s)
}

// neededRoom returns the size and the bytes of snapshots that the extent needs room for. ok is
// false while that is not known. It must not run during Handle. Core.releases is locked.
func (c *Core) neededRoom() (size, kept uint64, ok bool) {
	sized, ok := c.store.(store.Sized)
	if !ok || c.rec.Membership != replication.Member {
		return 0, 0, false
	}
	space, err := sized.Space()
	if c.releases.countSnapshots(len(c.store.Snapshots())); c.releases.snapshots > 0 {
		kept = SnapshotRoom(space.Used) // they keep no more than is in use
	}
	size = c.store.Info().Size
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(size, c.room), kept, err == nil
}

// watchRoom gives back the room of dropped snapshots, until ctx ends.
func (s *Server) watchRoom(ctx context.Context) {
	for s.core.cfg.Release != nil {
		select {
		case <-ctx.Done():
			s.releaseRoomAtStop()
			return
		case <-gotune.NextTick(releaseLook):
			s.releaseRoom()
		}
	}
}

// releaseRoomAtStop is the last look. A volume can fall asleep right after it has dropped a
// snapshot, and would keep that room until it wakes. The next process makes room again if needed.
func (s *Server) releaseRoomAtStop() {
	r := &s.core.releases
	if s.core.Err() != nil || !r.TryLock() {
		return
	}
	r.prepared, r.wait = 0, 0
	r.Unlock()
	s.releaseRoom()
}

// releaseRoom is one look. Only a message that needs room waits for its call of the pool.
func (s *Server) releaseRoom() {
	c, r := s.core, &s.core.releases
	s.mu.Lock()
	if !r.TryLock() { // the extent is growing
		s.mu.Unlock()
		return
	}
	defer r.Unlock()
	size, kept, known := c.neededRoom()
	trimmer, canTrim := c.store.(interface{ TrimAll() })
	s.mu.Unlock()
	if !known || !r.due(kept) {
		return
	}
	c.mu.Lock()
	c.spare = min(c.spare, kept) // before the call: it may succeed without an answer
	c.mu.Unlock()
	answer, err := c.cfg.Release(size, kept)
	if err != nil {
		s.log.Debug("cannot give room back to the pool", "err", err)
	}
	if r.note(answer, err) && canTrim {
		trimmer.TrimAll()
	}
}
