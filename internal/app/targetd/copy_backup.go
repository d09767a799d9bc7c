package targetd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

const (
	moverStart = 20 * time.Second // is waited for before the usual probes begin
	stalledFor = 10 * time.Second // then a read that keeps failing is reported
)

// awaitMover returns soon after the mover has first answered. Its pod starts together with this
// one, and the claim is bound only after the first report.
func (c *copied) awaitMover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, moverStart)
	defer cancel()
	for {
		if left, known := c.left(); known && left == 0 {
			return
		}
		if err := c.source.Probe(ctx); err == nil || isAnswer(err) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(copyPoll):
		}
	}
}

// isAnswer reports whether an error comes from a mover that runs.
func isAnswer(err error) bool {
	return errors.As(err, new(snapshotio.Refusal)) || errors.Is(err, volume.ErrNoSnapshot)
}

// backupHealth is sourceHealth for a backup. A probe only shows that the mover has opened it. The
// reads of the copy, which never pauses, show whether the store answers.
func (c *copied) backupHealth(probe error) target.SourceHealth {
	var why snapshotio.Refusal
	stalled := c.source.Stalled(stalledFor)
	switch bad := c.unreadable(); {
	case errors.Is(probe, volume.ErrNoSnapshot):
		return target.SourceHealth{Reason: target.ReasonSourceGone, Message: fmt.Sprintf(
			"%s is not in its store, so reads of what is not copied fail; check the BackupStore's bucket and prefix, or choose another one with `kubectl cask backups`", c.from.Backup)}
	case errors.As(probe, &why), probe == nil && errors.As(stalled, &why):
		return target.SourceHealth{Reason: cmp.Or(why.Reason, target.ReasonSourceUnreachable), Message: fmt.Sprintf(
			"%s cannot be read, so reads of what is not copied wait: %s", c.from.Backup, why.Message)}
	case probe != nil:
		return target.SourceHealth{Reason: target.ReasonSourceUnreachable, Message: fmt.Sprintf(
			"no mover serves %s at %s, so reads of what is not copied wait; see the Volume's condition PodsReady", c.from.Backup, c.source.Location().Address)}
	case errors.Is(stalled, context.DeadlineExceeded):
		return target.SourceHealth{Reason: target.ReasonSourceUnreachable, Message: fmt.Sprintf(
			"the store of %s answers very slowly or not at all, so reads of what is not copied wait; check the network between the mover and its endpoint", c.from.Backup)}
	case len(bad) > 0:
		return target.SourceHealth{Reason: target.ReasonSourceDamaged, Message: c.describeDamage(bad)}
	}
	return target.SourceHealth{}
}
