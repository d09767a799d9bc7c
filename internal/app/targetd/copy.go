package targetd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/app/targetd/limit"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/origin"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

const (
	copyRetry    = 5 * time.Second
	copyPoll     = 200 * time.Millisecond
	copyProgress = 15 * time.Second // from one report to the next
	damageRetry  = time.Minute      // at most, between two attempts to read damaged blocks of the source
)

// content is the volume as others see it: hosts, and those who take or read its snapshots.
type content interface {
	Session() (session history.Epoch, known bool, changed <-chan struct{})
	Size() uint64
	Device(session history.Epoch) block.Device
	target.Snapshotter
	ReadSnapshot(ctx context.Context, seq history.Seq, p []byte, off uint64) error
	Allocated(ctx context.Context, seq history.Seq, from uint64) (volume.Page, error)
}

// newContent returns the content of a target that has these settings.
func (c Config) newContent(ctx context.Context, t *target.Target, limiter *limit.Limiter) content {
	from := c.Settings.Source
	if from == (target.Source{}) {
		return t
	}
	return &copied{Target: t, ctx: ctx, from: from, limiter: limiter, hurry: make(chan struct{}, 1), accepted: make(chan struct{}, 1),
		source: snapshotio.NewReader(snapshotio.Options{Address: from.Address, Volume: from.Volume, Seq: from.Seq, Keys: c.Keys, Log: c.Log,
			Remote: from.Backup != ""})}
}

// copied is a volume that is a copy of another one.
type copied struct {
	*target.Target
	ctx     context.Context // of the reads of the source
	from    target.Source
	source  *snapshotio.Reader
	limiter *limit.Limiter
	hurry   chan struct{} // copying is to begin now
	// acceptLoss is the newest target.Source.AcceptLoss.
	acceptLoss atomic.Uint64
	accepted   chan struct{} // it has grown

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
	at := c.source.Location()
	name := cmp.Or(c.from.Backup, fmt.Sprintf("volume %s, cask:seq %d", at.Volume, at.Seq))
	c.now = origin.New(c.ctx, origin.Config{Device: c.Target.Device(session), Source: c.source, Size: c.from.Size, ReadOnly: c.from.ReadOnly,
		Name: name + "\n", Remote: c.from.Backup != "", Pace: c.limiter.Copy})
	return c.now
}

// current returns the device of the present session, or nil.
func (c *copied) current() *origin.Device {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// left returns how much is not copied yet.
func (c *copied) left() (bytes uint64, known bool) {
	if d := c.current(); d != nil {
		return d.Left()
	}
	return 0, false
}

// unreadable lists what cannot be copied because the source is damaged.
func (c *copied) unreadable() block.Set {
	if d := c.current(); d != nil {
		return d.Unreadable()
	}
	return nil
}

// configure follows the settings of the source that can change.
func (c *copied) configure(s target.Source) {
	c.source.Locate(s.Address, s.Volume, s.Seq)
	if c.acceptLoss.Swap(s.AcceptLoss) < s.AcceptLoss {
		select {
		case c.accepted <- struct{}{}:
		default:
		}
	}
	if !time.Now().Before(s.From) {
		c.begin()
	}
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
	// ReportSource records whether a copy can read its source.
	ReportSource(ctx context.Context, h target.SourceHealth) error
}

// run copies everything, from the time on that the settings name, and records the progress.
func (c *copied) run(ctx context.Context, p process) {
	var wg sync.WaitGroup
	defer wg.Wait()
	reporting, stop := context.WithCancel(ctx)
	defer stop()
	wg.Go(func() { c.report(reporting, p) })      // ends with reporting
	wg.Go(func() { c.watchSource(reporting, p) }) // ends with reporting
	if !c.writeHead(ctx, p) {
		return
	}
	if left, _ := c.left(); left > 0 {
		select {
		case <-ctx.Done():
			return
		case <-c.hurry:
		case <-time.After(time.Until(c.from.From)):
		}
	}
	if !c.copyAll(ctx, p) {
		return
	}
	stop()
	wg.Wait()
	c.source.Close()
	for p.Cluster.Copied(ctx, 0) != nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(copyRetry):
		}
	}
	p.Log.Info("everything is copied; the source is not needed any more", "source", c.from.Volume)
}

// writeHead makes the volume recognisable as a copy before anything else is written. It
// reports false if ctx ends first.
func (c *copied) writeHead(ctx context.Context, p process) bool {
	for {
		wait := copyPoll
		if d := c.current(); d != nil {
			err := d.WriteHead(ctx)
			if err == nil || ctx.Err() != nil {
				return err == nil
			}
			p.Log.Warn("cannot begin the copy; trying again", "source", c.from.Volume, "err", err)
			wait = copyRetry
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(wait):
		}
	}
}

// copyAll copies until everything is copied. It reports false if ctx ends first.
func (c *copied) copyAll(ctx context.Context, p process) bool {
	for wait := time.Duration(0); ; {
		err := c.current().Copy(snapshotio.InBackground(ctx))
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		if errors.Is(err, block.ErrMedium) && c.giveUpDamage(ctx, p) {
			continue
		}
		p.Log.Warn("the source is not copied completely; trying again", "source", c.from.Volume, "err", err)
		if wait = min(wait+copyRetry, damageRetry); !errors.Is(err, block.ErrMedium) {
			wait = copyRetry
		}
		select {
		case <-ctx.Done():
			return false
		case <-c.accepted:
		case <-time.After(wait):
		}
	}
}

// giveUpDamage makes zeroes of what the source cannot read, if the user has accepted that loss. It
// reports whether any block was given up.
func (c *copied) giveUpDamage(ctx context.Context, p process) bool {
	d := c.current()
	if left, known := d.Left(); !known || left > c.acceptLoss.Load() {
		return false
	}
	lost, err := d.ZeroUnreadable(snapshotio.InBackground(ctx))
	for ranges := range slices.Chunk(lost, rangesNamed) {
		p.Log.Warn("the loss is accepted: these ranges (offset+length in bytes) are zeroes now", "ranges", fmt.Sprint(ranges))
	}
	return err == nil && len(lost) > 0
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
