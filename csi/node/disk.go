//go:build linux

package node

import (
	"context"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/internal/share/layout"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// The pod of a share uses its volume by v1alpha1.DiskHandle.

const (
	tendInterval = time.Second
	growRetry    = time.Minute
)

func isDisk(handle string) bool {
	_, is := v1alpha1.ParseHandle(handle)
	return is
}

// forDisk makes each change of names and modes stable before it is acknowledged: wsync does that for
// XFS, and dirsync for the names in a clone of ext4. As a copy, it can be ext4, is grown, and can be
// mounted next to a fenced mount of itself.
func forDisk(r mount.Request) mount.Request {
	r.FSType, r.Options, r.Copy = capability.XFS, []string{"wsync", "dirsync"}, true
	return r
}

// publishedDir returns the directory of a staged file system that a pod gets.
func publishedDir(handle, staging string) (string, error) {
	if isDisk(handle) {
		return layout.Prepare(staging)
	}
	return layout.Files(staging)
}

// handleOnDisk returns the handle by which a Volume's own file system is mounted here.
func (s *Server) handleOnDisk(ctx context.Context, volume string) string {
	if _, attached, _ := s.opt.Attacher.Get(ctx, v1alpha1.DiskHandle(volume)); attached { // the next call reports an error
		return v1alpha1.DiskHandle(volume)
	}
	return volume
}

// growth is the last attempt to grow a file system.
type growth struct {
	size   int64
	failed time.Time
}

// tendShares runs until ctx ends. The claim of a share's pod is never expanded, so no call of the
// kubelet grows its file system.
func (s *Server) tendShares(ctx context.Context) {
	for grown := map[agent.Spec]growth{}; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(tendInterval):
		}
		ctx, cancel := context.WithTimeout(ctx, lostInterval)
		s.failOrphanedMounts(ctx)
		grown = s.growDisks(ctx, grown)
		cancel()
	}
}

func (s *Server) growDisks(ctx context.Context, last map[agent.Spec]growth) map[agent.Spec]growth {
	all, err := s.opt.Attacher.List(ctx)
	if err != nil {
		return last
	}
	next := map[agent.Spec]growth{}
	for _, info := range all {
		if isDisk(info.Spec.Volume) {
			next[info.Spec] = s.growDisk(ctx, info, last[info.Spec])
		}
	}
	return next
}

func (s *Server) growDisk(ctx context.Context, info agent.Info, last growth) growth {
	if !info.Link.Connected || !last.failed.IsZero() && time.Since(last.failed) < growRetry {
		return last
	}
	size, err := s.opt.Grower.Size(info.Device)
	if err != nil || size == last.size {
		return last
	}
	places, err := s.mounts.Published(info.Device)
	if err != nil || len(places) == 0 {
		return last
	}
	err = s.withoutUnmount(ctx, info.Spec.Volume, func() error {
		if m, mounted, err := s.mounts.At(places[0]); err != nil || !mounted || m.Device.Major == 0 {
			return err // it is a raw block device
		}
		return s.opt.Grower.Grow(mount.Request{Source: info.Device, Target: places[0]})
	})
	switch {
	case err == nil:
		return growth{size: size}
	case ctx.Err() != nil:
		return last
	}
	s.opt.Log.Warn("cannot grow the file system of a share; trying again in a minute", "volume", info.Spec.Volume, "err", err)
	return growth{size: last.size, failed: time.Now()}
}
