package volume

import (
	"errors"
	"time"

	"github.com/cask-storage/cask/pkg/internal/mutant"
)

// Snapshots of several volumes are of one instant if there is a moment at which all volumes
// hold their writes: each target holds, hears that all others do, and takes its snapshot,
// which ends its hold. A write that a snapshot lacks is acknowledged after that moment, and a
// write that a snapshot has was sent before it.
//
// A hold needs no lease. If a newer target has acknowledged a write meanwhile, the snapshot of
// this one finds no write quorum.

// HoldTime is the longest time that writes wait for the other volumes of a group.
const HoldTime = Time(time.Second)

// ErrNotHeld completes a snapshot whose hold has ended: by its time, or with the epoch.
var ErrNotHeld = errors.New("writes went on before the snapshot was taken")

// hold keeps the writes of hosts from getting a number.
type hold struct {
	name  string // of the snapshot
	until Time
}

func (w *writes) holds() bool { return w.now < w.hold.until && !mutant.On(mutant.HoldIgnored) }

// passesHold begins or ends a hold, if r asks for that. It reports whether r is to get a
// number; otherwise r is complete.
func (w *writes) passesHold(r *Request) bool {
	if r.Op == OpHold {
		w.hold = hold{r.Name, w.now + HoldTime}
		w.complete(r, nil)
		return false
	}
	if r.Op != OpRelease && !r.Held {
		return true
	}
	unbroken := w.hold.name == r.Name && w.now < w.hold.until
	if unbroken {
		w.hold = hold{}
	}
	switch {
	case r.Op == OpRelease:
		w.complete(r, nil)
	case unbroken, mutant.On(mutant.HoldOutlived):
		return true
	default:
		w.complete(r, ErrNotHeld)
	}
	return false
}
