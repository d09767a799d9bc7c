package targetd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

const (
	probeInterval = 5 * time.Second
	probeTimeout  = 5 * time.Second
	probeFailures = 3  // in a row make a source unreachable; a restart of its target does not
	rangesNamed   = 16 // in a message about damage
)

// watchSource reports whether the source can be read, until ctx ends. It probes the source,
// because a copy that no host reads would not notice that it is gone.
func (c *copied) watchSource(ctx context.Context, p process) {
	if c.from.Backup != "" {
		c.awaitMover(ctx)
	}
	for failures := 0; ; {
		if left, known := c.left(); known && left == 0 {
			return
		}
		probing, cancel := context.WithTimeout(ctx, probeTimeout)
		err := c.source.Probe(probing)
		cancel()
		if failures++; err == nil {
			failures = 0
		}
		if failures == probeFailures {
			p.Log.Warn("cannot read the source", "source", c.from.Volume, "address", c.source.Location().Address, "err", err)
		}
		certain := err == nil || failures >= probeFailures || c.from.Backup != "" && isAnswer(err)
		if certain && ctx.Err() == nil {
			if err := p.Cluster.ReportSource(ctx, c.sourceHealth(err)); err != nil && ctx.Err() == nil {
				p.Log.Warn("cannot record the state of the source", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(probeInterval):
		}
	}
}

// sourceHealth describes the source after a probe with this result.
func (c *copied) sourceHealth(probe error) target.SourceHealth {
	if c.from.Backup != "" {
		return c.backupHealth(probe)
	}
	name := c.source.Location().Volume
	switch bad := c.unreadable(); {
	case errors.Is(probe, volume.ErrNoSnapshot):
		return target.SourceHealth{Reason: target.ReasonSourceGone, Message: fmt.Sprintf(
			"volume %s no longer has the snapshot, so reads of what is not copied fail; save what can be read, or restore from another snapshot", name)}
	case probe != nil: // its text differs from one attempt to the next, and would change the status each time
		return target.SourceHealth{Reason: target.ReasonSourceUnreachable, Message: fmt.Sprintf(
			"volume %[1]s does not serve the snapshot at %[2]s, so reads of what is not copied wait; see `kubectl cask explain %[1]s` and the log of this volume's target",
			name, c.source.Location().Address)}
	case len(bad) > 0:
		return target.SourceHealth{Reason: target.ReasonSourceDamaged, Message: c.describeDamage(bad)}
	}
	return target.SourceHealth{}
}

func (c *copied) describeDamage(bad block.Set) string {
	ranges := fmt.Sprint(bad[:min(len(bad), rangesNamed)])
	if len(bad) > rangesNamed {
		ranges += fmt.Sprintf(" and %d more", len(bad)-rangesNamed)
	}
	if c.from.Backup != "" {
		return fmt.Sprintf("%s is damaged in these ranges (offset+length in bytes): %s; the rest is restored. Restore another backup, or accept zeroes there: "+
			"annotate the Volume with cask.storage/accept-loss=%dKi", c.from.Backup, ranges, (bad.Bytes()+1023)>>10)
	}
	return fmt.Sprintf("no replica of volume %s can read blocks of the snapshot in these ranges (offset+length in bytes): %s; "+
		"the copy ends when that volume is repaired or the ranges are overwritten in this one", c.source.Location().Volume, ranges)
}
