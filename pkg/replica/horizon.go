package replica

import (
	"math"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
)

// A replica that is rebuilt misses operations. Its store learns what they changed only from the
// copies. Releases up to v0.2.0 left no trace when they copied zeroes over a hole, and their
// records do not say whether there was a rebuild. So the record has a horizon: the store knows
// every change after that operation. It is 0 for a volume that no such release has served.

// noHorizon is the horizon of a record that has none. limitHorizon replaces it.
const noHorizon = history.Seq(math.MaxUint64)

// limitHorizon moves the horizon back to the mark: the store sees all that comes later.
func (c *Core) limitHorizon() { c.rec.Horizon = min(c.rec.Horizon, c.applied) }

// inheritHorizon is called before the progress of a rebuild is recorded. The store knows no more
// than the lists that the target has used. An older target does not say how much that is.
func (c *Core) inheritHorizon(m *replication.Message) {
	horizon := c.applied
	if m.Flags&replication.FlagTraced != 0 {
		horizon = min(horizon, m.Base)
	}
	if !mutant.On(mutant.HorizonNotInherited) {
		c.rec.Horizon = max(c.rec.Horizon, horizon)
	}
}

// listSpan lists what changed in a span, up to now if it names no snapshot. It also returns
// the horizon of that list; see replication.FlagTraced.
func listSpan(s store.Store, span store.Span, horizon history.Seq) ([]block.Extent, history.Seq, error) {
	var list []block.Extent
	var err error
	if span.Snapshot == 0 {
		list, err = s.Changed(span.Since)
	} else {
		list, err = s.ChangedIn(span)
	}
	if err != nil || span.Since >= horizon || mutant.On(mutant.HorizonIgnored) {
		return list, 0, err
	}
	snapshots := s.Snapshots()
	if span.HasKnownStart(snapshots) {
		return list, horizon, nil
	}
	return []block.Extent{span.Whole(snapshots, s.Info().Size)}, 0, nil
}

// lostAtEnds returns what is lost at the start or the end of a span. A list that begins before the
// horizon needs that: the store has zeroes there, and may have no trace of their copy, or of zeroes
// that a host has written over them.
func (c *Core) lostAtEnds(span store.Span) block.Set {
	end := c.Lost()
	if span.Snapshot != 0 {
		end = c.LostIn(span.Snapshot)
	}
	return end.With(c.LostIn(span.Since)...)
}
