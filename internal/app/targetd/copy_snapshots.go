package targetd

import (
	"context"
	"fmt"
	"time"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// The snapshots of a copy have its head too. Others see them without it.

// complete waits until everything is copied: a snapshot must not depend on another one.
func (c *copied) complete(ctx context.Context) error {
	for left, known := c.left(); !known || left > 0; left, known = c.left() {
		c.begin()
		if bad := c.unreadable(); len(bad) > 0 {
			return fmt.Errorf("the volume is a clone or restore, and must be complete before its first snapshot: %s", c.describeDamage(bad))
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the volume is a clone or restore, and must be complete before its first snapshot; %d MiB are left: %w", left>>20, ctx.Err())
		case <-time.After(copyPoll):
		}
	}
	return nil
}

// PrepareSnapshot implements target.Snapshotter.
func (c *copied) PrepareSnapshot(ctx context.Context) error {
	if err := c.complete(ctx); err != nil {
		return err
	}
	return c.Target.PrepareSnapshot(ctx)
}

// TakeSnapshot implements target.Snapshotter.
func (c *copied) TakeSnapshot(ctx context.Context, name string) (target.Snapshot, error) {
	if err := c.complete(ctx); err != nil {
		return target.Snapshot{}, err
	}
	return c.withoutHead(c.Target.TakeSnapshot(ctx, name))
}

// TakeTogether implements target.Snapshotter.
func (c *copied) TakeTogether(ctx context.Context, name string, others func(context.Context) error) (target.Snapshot, error) {
	if err := c.complete(ctx); err != nil {
		return target.Snapshot{}, err
	}
	return c.withoutHead(c.Target.TakeTogether(ctx, name, others))
}

func (c *copied) withoutHead(s target.Snapshot, err error) (target.Snapshot, error) {
	s.Size -= min(s.Size, c.from.Head())
	return s, err
}

// ReadSnapshot reads what hosts saw.
func (c *copied) ReadSnapshot(ctx context.Context, seq history.Seq, p []byte, off uint64) error {
	return c.Target.ReadSnapshot(ctx, seq, p, c.from.Head()+off)
}

// Changed implements target.Past.
func (c *copied) Changed(ctx context.Context, in store.Span, from uint64) (volume.Page, error) {
	return c.pageWithoutHead(c.Target.Changed(ctx, in, c.from.Head()+from))
}

// Allocated lists the data of what hosts saw.
func (c *copied) Allocated(ctx context.Context, seq history.Seq, from uint64) (volume.Page, error) {
	return c.pageWithoutHead(c.Target.Allocated(ctx, seq, c.from.Head()+from))
}

// pageWithoutHead converts a page that begins after the head to the offsets that hosts see.
func (c *copied) pageWithoutHead(p volume.Page, err error) (volume.Page, error) {
	head := c.from.Head()
	for i := range p.Extents {
		p.Extents[i].Off -= head
	}
	p.Next -= min(p.Next, head)
	return p, err
}
