//go:build linux

package reporter

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/cask-storage/cask/csi/node"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// A file system that has become slightly emptier is no reason for a write until fallInterval after
// the last one. So usage that wavers causes two writes a minute, not one at each poll.
const (
	slightFall   = 5 // percentage points, exclusive
	fallInterval = time.Minute
)

// addFullness completes a report of the attachments all. A file system that cannot be measured now
// keeps its last value.
func (r *Reporter) addFullness(ctx context.Context, report attachments.Report, all []agent.Info) {
	failing := map[string]bool{}
	for i, m := range r.Measure(ctx, all) {
		a := &report.Attachments[i]
		switch {
		case m.Err != nil:
			last, _ := r.written.Find(a.Volume, a.HostNQN)
			a.Fullness = last.Fullness
		case m.Fullness.Percent() >= attachments.MinPercent:
			a.Fullness = m.Fullness
		}
		failing[a.Volume] = m.Err != nil && !errors.Is(m.Err, node.ErrNotMeasured)
		if failing[a.Volume] && !r.unmeasured[a.Volume] && ctx.Err() == nil {
			r.Log.Warn("cannot measure a file system, so its claim does not grow automatically; trying again", "volume", a.Volume, "err", m.Err)
		}
	}
	r.unmeasured = failing
}

// differsSlightly reports whether next differs from last only by slight falls.
func differsSlightly(last, next attachments.Report) bool {
	next.Attachments = slices.Clone(next.Attachments)
	for i := range next.Attachments {
		a := &next.Attachments[i]
		before, _ := last.Find(a.Volume, a.HostNQN)
		sameSize := a.Fullness.Size == before.Fullness.Size || a.Fullness == attachments.Fullness{}
		fall := before.Fullness.Percent() - max(a.Fullness.Percent(), attachments.MinPercent-1)
		if sameSize && fall >= 0 && fall < slightFall {
			a.Fullness = before.Fullness
		}
	}
	return reflect.DeepEqual(last, next)
}
