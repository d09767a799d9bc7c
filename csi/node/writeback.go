//go:build linux

package node

import (
	"context"
	"time"

	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// writebackWait is how long a volume that does not answer can delay the end of a pod.
const writebackWait = 30 * time.Second

// writeBack writes the page cache of a volume, if it can. An unstage does that too, but at a
// graceful shutdown the kubelet does not wait for it: it ends targets, replicas and this plugin as
// soon as the volumes are unpublished.
func (s *Server) writeBack(ctx context.Context, volume string) error {
	ctx, cancel := context.WithTimeout(ctx, writebackWait)
	defer cancel()
	info, attached, err := s.opt.Attacher.Get(ctx, volume)
	if err != nil || !attached || !info.Link.Connected || info.Spec.Frontend == agent.FrontendNFS { // a share's files are written at close
		return err
	}
	device, err := mount.DeviceOf(info.Device)
	if err != nil {
		return err
	}
	return s.withoutUnmount(ctx, volume, func() error { return withMounted(device, mount.FileSystem.Sync) })
}
