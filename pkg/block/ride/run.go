package ride

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cask-storage/cask/pkg/block"
)

// run opens sessions, one after the other, until ctx is done.
func (d *Device) run(ctx context.Context) {
	defer close(d.done)
	failures := 0
	for ctx.Err() == nil {
		s, err := d.attempt(ctx)
		if errors.Is(err, ErrReplaced) && d.shape.Load() != nil {
			d.giveUp(err)
			<-ctx.Done()
			break
		}
		if err != nil {
			d.attemptFailed(ctx, err)
			select {
			case <-time.After(backoff(failures)):
			case <-ctx.Done():
			}
			failures++
			continue
		}
		failures = 0
		d.publish(s)
		d.withdraw(ctx, s, s.Watch(ctx, d.adopt))
	}
	d.finish(block.ErrClosed)
}

// backoff is the wait after a failed attempt that followed some others. It stays short for as long
// as the replacement of a target takes, because all of it can add to the pause of I/O.
func backoff(failures int) time.Duration {
	if failures >= quickAttempts {
		return maxBackoff
	}
	return min(minBackoff*time.Duration(failures+1), quickBackoff)
}

// finish fails all tasks, now and later, with err.
func (d *Device) finish(err error) {
	d.mu.Lock()
	if d.finished == nil {
		d.finished = err
	}
	left := append(d.waiting, d.retries...)
	d.waiting, d.retries = nil, nil
	d.mu.Unlock()
	for _, t := range left {
		t.End(err)
	}
}

// giveUp gives up the device, because it was replaced.
func (d *Device) giveUp(err error) {
	d.log.Error("device lost: all its I/O fails from now on", "device", d.cfg.Name, "err", err)
	d.mu.Lock()
	d.state.LastError, d.state.Replaced = err, true
	d.mu.Unlock()
	d.finish(err)
}

// attempt opens one session and checks that it leads to the same device as before.
func (d *Device) attempt(ctx context.Context) (Session, error) {
	s, shape, err := d.cfg.Connect(ctx, d.target)
	if errors.Is(err, ErrReplaced) && d.shape.Load() == nil {
		if d.target, err = d.resolve(ctx); err == nil {
			s, shape, err = d.cfg.Connect(ctx, d.target)
		}
	}
	if err != nil {
		return nil, err
	}
	if err := d.adopt(shape); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// resolve returns the new name of the target. If that is not known, it returns the old
// one and an error.
func (d *Device) resolve(ctx context.Context) (string, error) {
	name, err := d.cfg.Resolve(ctx)
	if err != nil {
		return d.target, err
	}
	d.log.Info("device has a new name", "device", d.cfg.Name, "name", name)
	return name, nil
}

// adopt stores what is known about the device, if it is still the same device.
func (d *Device) adopt(s Shape) error {
	bs := s.Geometry.BlockSize
	if s.Split < bs || s.SplitZeroes < uint64(bs) {
		return fmt.Errorf("%s: %s accepts transfers of %d and %d bytes, which is less than a block of %d bytes", d.cfg.Name, s.Name, s.Split, s.SplitZeroes, bs)
	}
	s.Split -= s.Split % bs // tasks are of whole blocks
	s.SplitZeroes -= s.SplitZeroes % uint64(bs)
	if old := d.shape.Load(); old != nil {
		a, b := old.Geometry, s.Geometry
		switch {
		case old.Identity != s.Identity:
			return fmt.Errorf("%s: %s is a different device now (%s, before %s); waiting for the right one", d.cfg.Name, s.Name, s.Identity, old.Identity)
		case a.BlockSize != b.BlockSize || s.Split < old.Split || s.SplitZeroes < old.SplitZeroes:
			return fmt.Errorf("%s: %s has blocks of %d and transfers of %d and %d bytes now, before %d, %d and %d; attach it again",
				d.cfg.Name, s.Name, b.BlockSize, s.Split, s.SplitZeroes, a.BlockSize, old.Split, old.SplitZeroes)
		case a.Size != b.Size:
			d.log.Info("device resized", "device", d.cfg.Name, "bytes", b.Size, "before", a.Size)
		}
		s.Split, s.SplitZeroes = old.Split, old.SplitZeroes // kept tasks have this size
	}
	d.shape.Store(&s)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Name = s.Name
	return nil
}

func (d *Device) attemptFailed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	d.mu.Lock()
	d.state.Attempts++
	d.state.LastError = err
	n := d.state.Attempts
	d.mu.Unlock()
	if n&(n-1) == 0 { // less and less often, because it may take hours
		d.log.Warn("device not connected, trying again", "device", d.cfg.Name, "attempts", n, "err", err)
	}
}

// publish makes the session the current one, and starts the tasks that waited for it.
func (d *Device) publish(s Session) {
	d.mu.Lock()
	d.session.Store(&current{s})
	waiting := d.waiting
	d.waiting = nil
	d.state.Connected, d.state.Since, d.state.Attempts = true, time.Now(), 0
	d.state.Sessions++
	first := d.state.Sessions == 1
	d.mu.Unlock()
	d.log.Info("device connected", "device", d.cfg.Name)
	if first {
		close(d.first)
	}
	for _, t := range waiting {
		d.issue(t)
	}
}

// withdraw ends the session, and keeps its tasks for the next one.
func (d *Device) withdraw(ctx context.Context, s Session, why error) {
	left := s.Close()
	d.mu.Lock()
	d.session.Store(nil)
	d.waiting = append(append(left, d.waiting...), d.retries...)
	d.retries = nil
	d.state.Connected, d.state.Since, d.state.LastError = false, time.Now(), why
	n := len(d.waiting)
	d.mu.Unlock()
	level := slog.LevelWarn
	if errors.Is(why, block.ErrClosed) {
		level = slog.LevelInfo
	}
	d.log.Log(ctx, level, "device disconnected", "device", d.cfg.Name, "commands", n, "err", why)
}
