//go:build linux

package node

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/cask-storage/cask/pkg/attach/keylock"
)

// lookInterval is how often an unmount that takes long is looked after.
const lookInterval = time.Second

// unmounting is a staging mount to take away.
type unmounting struct {
	volume, path string
	owner        func(ctx context.Context, volume string) (hostNQN string, err error)
}

// unmount takes a staging mount away. It waits for a target that is away, for
// there may be writes to flush; but when the volume was given to another host
// meanwhile, those can never be written, and are failed so that the unmount
// ends.
func (s *Server) unmount(ctx context.Context, u unmounting) error {
	// The unmount goes on when the caller has lost patience, and so does this.
	ctx = context.WithoutCancel(ctx)
	if err := s.letGo(ctx, u); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { // waited for below
		done <- withLock(ctx, &s.busy, u.volume, func() error {
			s.thawLeft(ctx, u.volume)
			return withLock(ctx, &s.measuring, u.volume, func() error { return s.mounts.Remove(u.path) })
		})
	}()
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			if err != nil {
				return unmountError(u.volume, err)
			}
			return nil
		case <-tick.C:
			if err := s.letGo(ctx, u); err != nil {
				s.opt.Log.Warn("an unmount waits", "volume", u.volume, "err", err)
			}
		}
	}
}

// letGo fails what is in flight if the attachment is not connected and is not
// the volume's any more.
func (s *Server) letGo(ctx context.Context, u unmounting) error {
	info, attached, err := s.opt.Attacher.Get(ctx, u.volume)
	if err != nil {
		return fromAgent(err, u.volume)
	}
	if !attached || info.Link.Connected || u.owner == nil {
		return nil
	}
	owner, err := u.owner(ctx, u.volume)
	if err != nil {
		s.opt.Log.Warn("not known who the volume belongs to; waiting for its target", "volume", u.volume, "err", err)
		return nil
	}
	if owner == info.Spec.HostNQN {
		return nil
	}
	// A process that the agent cannot kill fails its I/O, and ends only after the unmount.
	if err := s.giveUp(ctx, info, owner); status.Code(err) != codes.Aborted {
		return err
	}
	s.opt.Log.Warn("the attachment has not ended yet; unmounting all the same", "volume", u.volume)
	return nil
}

// withoutUnmount calls do while no unmount of the volume is in progress. If ctx ends first, as when
// the target is unavailable, do goes on in the background and an unmount still waits for it.
func (s *Server) withoutUnmount(ctx context.Context, volume string, do func() error) error {
	return withLock(ctx, &s.busy, volume, do)
}

// withLock calls do with the lock of a volume. If ctx ends first, do goes on and keeps the lock.
func withLock(ctx context.Context, locks *keylock.Set, volume string, do func() error) error {
	unlock, err := locks.Lock(ctx, volume)
	if err != nil {
		return context.Cause(ctx)
	}
	done := make(chan error, 1)
	go func() { // ends with do
		defer unlock()
		done <- do()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
