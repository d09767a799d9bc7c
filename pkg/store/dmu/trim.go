//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"math"
	"runtime"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
)

// trimInterval is the time between two trims. Each one covers one metaslab, of which an
// extent has 16 to 200. Only tests change it.
var trimInterval = time.Second

// busyTrims is how many small ranges one trim gives back while the store is in use. Reads and
// writes wait for each one: the file system locks the file, and may wait for the disk.
const busyTrims = 8

// startTrimmer starts the goroutine that returns free space to the extent's file system, one
// metaslab at a time.
func (s *Store) startTrimmer() {
	s.watcher.Go(func() { // owned by s, ended by Close
		var uses uint64
		skips := 0 // ZFS frees space in the background, so a resting store still looks now and then
		for {
			select {
			case <-s.stop:
				return
			case <-s.suspended:
				return
			case <-gotune.NextTick(trimInterval):
			}
			if skips > 0 && s.resting.Load() && s.thorough.Load() == 0 {
				skips--
				continue
			}
			before := uses
			uses = s.uses.Load()
			if skips = 0; !s.trimNext(uses != before) {
				skips = restFactor - 1
			}
		}
	})
}

// thoroughTrims is how many trims follow a call of TrimAll.
const thoroughTrims = 8

// TrimAll makes the next trims give back all free space of their metaslabs, also the small
// pieces that other trims leave. That slows reads and writes. It does not wait: call it every
// few seconds until the extent's file is small enough.
func (s *Store) TrimAll() { s.thorough.Store(thoroughTrims) }

// trimNext reports whether there was a metaslab to trim.
func (s *Store) trimNext(busy bool) bool {
	call := C.cask_call{kind: C.CASK_CALL_TRIM, n: math.MaxUint64}
	if busy {
		call.n = busyTrims
	}
	if s.thorough.Load() > 0 {
		s.thorough.Add(-1)
		call.n = C.CASK_TRIM_ALL
	}
	return s.callAsync(call, nil, new(runtime.Pinner)).done > 0
}
