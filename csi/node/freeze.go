//go:build linux

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// WhileFrozen calls do while the file system of a volume is frozen. It does not call it for a
// raw block volume, or for one that is not here. A mark on disk covers the time in which the
// file system may be frozen. It has the device's number, because a mount outlives its attachment.
func (s *Server) WhileFrozen(ctx context.Context, volume string, do func()) error {
	volume = s.handleOnDisk(ctx, volume)
	unlock, err := s.busy.Lock(ctx, volume)
	if err != nil {
		return err
	}
	defer unlock()
	s.thawLeft(ctx, volume)
	return s.withFileSystem(ctx, volume, func(fs mount.FileSystem) error {
		if err := cmp.Or(fs.Sync(), ctx.Err()); err != nil {
			return err
		}
		if err := s.frozen.write(volume, fmt.Sprintf("%d:%d", fs.Device.Major, fs.Device.Minor)); err != nil {
			return err
		}
		if err := fs.Freeze(); err != nil {
			return errors.Join(fmt.Errorf("freeze: %w", err), s.frozen.note(volume, false))
		}
		do()
		if err := fs.Thaw(); err != nil {
			return fmt.Errorf("thaw: %w", err)
		}
		return s.frozen.note(volume, false)
	})
}

func (s *Server) withFileSystem(ctx context.Context, volume string, do func(mount.FileSystem) error) error {
	info, attached, err := s.opt.Attacher.Get(ctx, volume)
	if err != nil || !attached || info.Spec.Frontend == agent.FrontendNFS {
		return err
	}
	device, err := mount.DeviceOf(info.Device)
	if err != nil {
		return err
	}
	return withMounted(device, do)
}

// withMounted calls do if a file system of the device is mounted.
func withMounted(device mount.Device, do func(mount.FileSystem) error) error {
	fs, err := device.OpenFileSystem()
	if errors.Is(err, mount.ErrNotMounted) {
		return nil
	}
	if err != nil {
		return err
	}
	defer fs.Close()
	return do(fs)
}

// thawLeft thaws a volume that a crash or an error has left frozen. busy is held.
func (s *Server) thawLeft(ctx context.Context, volume string) {
	mark, frozen := s.frozen.read(volume)
	if !frozen {
		return
	}
	var device mount.Device
	_, err := fmt.Sscanf(mark, "%d:%d", &device.Major, &device.Minor)
	if err == nil {
		err = withMounted(device, mount.FileSystem.Thaw)
	} else { // the marks of v0.2.0 are empty
		err = s.withFileSystem(ctx, volume, mount.FileSystem.Thaw)
	}
	if err == nil {
		err = s.frozen.note(volume, false)
	}
	if err != nil {
		s.opt.Log.Error("the file system may still be frozen; trying again", "volume", volume, "err", err)
	}
}

// thawAllLeft looks for such volumes at once, and then until ctx ends.
func (s *Server) thawAllLeft(ctx context.Context) {
	for {
		left, _ := os.ReadDir(s.frozen.dir) // it exists from the first freeze on
		var wg sync.WaitGroup
		for _, volume := range left {
			wg.Go(func() { // ends when the volume answers
				if unlock, err := s.busy.Lock(ctx, volume.Name()); err == nil {
					s.thawLeft(ctx, volume.Name())
					unlock()
				}
			})
		}
		wg.Wait()
		select {
		case <-ctx.Done():
			return
		case <-time.After(lostInterval):
		}
	}
}
