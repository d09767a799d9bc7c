package targetprocess

import (
	"context"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/snapshots"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/origin"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/target"
)

const (
	copyRetry    = 5 * time.Second
	copyPoll     = 200 * time.Millisecond
	copyProgress = 15 * time.Second // from one report to the next
)

// content is the volume as others see it: hosts, and those who take or read its snapshots.
type content interface {
	Session() (session history.Epoch, known bool, changed <-chan struct{})
	Size() uint64
	Device(session history.Epoch) block.Device
	target.Snapshotter
	ReadSnapshot(ctx context.Context, seq history.Seq, p []byte, off uint64) error
}

// newContent returns the content of a target that has these settings.
func (c Config) newContent(ctx context.Context, t *target.Target) content {
	from := c.Settings.Source
	if from == (target.Source{}) {
		return t
	}
	return &copied{Target: t, ctx: ctx, from: from, hurry: make(chan struct{}, 1),
		source: snapshots.NewReader(snapshots.Options{Address: from.Address, Volume: from.Volume, Seq: from.Seq, Keys: c.Keys, Log: c.Log})}
}

// copied is a volume that is a copy of another one.
type copied struct {
	*target.Target
	ctx    context.Context // of the reads of the source
	from   target.Source
	source *snapshots.Reader
	hurry  chan struct{} // copying is to begin now

	mu  sync.Mutex
	now *origin.Device // of the present session; nil: there is none yet
}

// Size is what hosts see.
func (c *copied) Size() uint64 {
	size := c.Target.Size()
	return size - min(size, c.from.Head())
}

// Device has a map of its own for each session: what is copied may be lost with other writes.
func (c *copied) Device(session history.Epoch) block.Device {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = origin.New(c.ctx, origin.Config{Device: c.Target.Device(session), Source: c.source, Size: c.from.Size, ReadOnly: c.from.ReadOnly})
	return c.now
}

// left returns how much is not copied yet.
func (c *copied) left() (bytes uint64, known bool) {
	c.mu.Lock()
	d := c.now
	c.mu.Unlock()
	if d == nil {
		return 0, false
	}
	return d.Left()
}

// begin has copying begin now.
func (c *copied) begin() {
	select {
	case c.hurry <- struct{}{}:
	default:
	}
}

// Copying is what the cluster does for snapshots and their copies.
type Copying interface {
	// Snapshots takes and drops the snapshots that the cluster asks for, until ctx ends.
	Snapshots(ctx context.Context, t target.Snapshotter)
	// Copied records how much of a copy is still read from its source.
	Copied(ctx context.Context, remaining uint64) error
}

// run copies everything, from the time on that the settings name, and records the progress.
func (c *copied) run(ctx context.Context, p process) {
	var wg sync.WaitGroup
	defer wg.Wait()
	reporting, stop := context.WithCancel(ctx)
	defer stop()
	wg.Go(func() { c.report(reporting, p) }) // ends with reporting
	select {
	case <-ctx.Done():
		return
	case <-c.hurry:
	case <-time.After(time.Until(c.from.From)):
	}
	for {
		c.mu.Lock()
		d := c.now
		c.mu.Unlock()
		if d != nil {
			err := d.Copy(ctx)
			if err == nil {
				break
			}
			if ctx.Err() == nil {
				p.Log.Warn("copying the source was interrupted; trying again", "source", c.from.Volume, "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(copyRetry):
		}
	}
	c.source.Close()
	stop()
	for p.Cluster.Copied(ctx, 0) != nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(copyRetry):
		}
	}
	p.Log.Info("everything is copied; the source is not needed any more", "source", c.from.Volume)
}

// report records the progress until ctx ends.
func (c *copied) report(ctx context.Context, p process) {
	for recorded := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(copyProgress):
		}
		left, known := c.left()
		if !known || left == 0 || left == recorded {
			continue
		}
		if err := p.Cluster.Copied(ctx, left); err == nil {
			recorded = left
		} else if ctx.Err() == nil {
			p.Log.Warn("cannot record how much is copied", "err", err)
		}
	}
}
