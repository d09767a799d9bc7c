//go:build linux

package node

import (
	"context"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/share/mounter"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// The client of a share gets a mount from the agent, in place of a device. The publish context says
// that it is one: for a claim with several access modes, the kubelet passes only the first.

func isShare(publishContext map[string]string) bool {
	way, err := publishcontext.Parse(publishContext)
	return err == nil && way.Frontend == publishcontext.FrontendNFS
}

// stageShare returns the attachment that is mounted at the staging path.
func (s *Server) stageShare(ctx context.Context, q *csi.NodeStageVolumeRequest, way publishcontext.Context) (agent.Info, error) {
	volume, path := q.GetVolumeId(), q.GetStagingTargetPath()
	if q.GetVolumeCapability().GetBlock() != nil || s.opt.TakeMount == nil {
		return agent.Info{}, invalid("volume %s is a shared file system, and cannot be used like this", volume)
	}
	info, attached, err := s.opt.Attacher.Get(ctx, volume)
	if err != nil {
		return info, fromAgent(err, volume)
	}
	m, mounted, err := s.mounts.At(path)
	if err != nil {
		return info, status.Errorf(codes.Internal, "volume %s: %v", volume, err)
	}
	spec := s.spec(volume, way)
	if attached && mounted && info.Spec == spec && info.Device == m.Device.String() {
		return info, nil
	}
	keys, err := s.keysOf(ctx, q, way)
	if err != nil {
		return info, err
	}
	if attached { // an older attachment, or one whose mount an interrupted call has taken
		if err := s.detachByForce(ctx, info); err != nil {
			return info, err
		}
	}
	if err := s.mounts.Remove(path); mounted && err != nil {
		return info, unmountError(volume, err)
	}
	return s.mountShare(ctx, path, agent.Request{Spec: spec, Secrets: keys}, way)
}

func (s *Server) mountShare(ctx context.Context, path string, r agent.Request, way publishcontext.Context) (agent.Info, error) {
	info, _, err := s.attach(ctx, r)
	if err != nil {
		return info, err
	}
	root, err := s.opt.TakeMount(ctx, r.Volume)
	if err == nil {
		err = mount.Attach(root, path)
		root.Close()
	}
	if err != nil {
		s.undo(ctx, r.Volume)
		return info, status.Errorf(codes.Internal, "volume %s: %v", r.Volume, err)
	}
	s.announce(info, way)
	return info, nil
}

// publishShare stages again what an older attachment has staged.
func (s *Server) publishShare(ctx context.Context, q *csi.NodePublishVolumeRequest) error {
	way, _ := publishcontext.Parse(q.GetPublishContext()) // isShare has checked it
	if err := s.prepared(q.GetVolumeId(), q.GetStagingTargetPath()); err != nil {
		return err
	}
	info, err := s.stageShare(ctx, stageRequestOf(q), way)
	if err != nil {
		return err
	}
	if have, published, err := s.mounts.At(q.GetTargetPath()); err == nil && published && have.Device.String() == info.Device {
		return nil
	}
	if !info.Link.Connected { // the kubelet, and the start of a container, would wait in the mount
		return status.Errorf(codes.Unavailable, "volume %s: its share cannot be reached: %s; see kubectl cask explain %[1]s", q.GetVolumeId(), info.Link.Message)
	}
	return s.bind(q.GetVolumeId(), mount.Request{Source: q.GetStagingTargetPath(), Target: q.GetTargetPath(), ReadOnly: q.GetReadonly() || way.ReadOnly,
		Options: append([]string{"nodev"}, q.GetVolumeCapability().GetMount().GetMountFlags()...)})
}

// checkShareAnswers keeps a call out of a mount in which it would wait, and so keep it busy.
func (s *Server) checkShareAnswers(ctx context.Context, volume string, m mount.Mount) error {
	if !m.IsShare() {
		return nil
	}
	if info, _, err := s.opt.Attacher.Get(ctx, volume); err != nil || !info.Link.Connected || info.Device != m.Device.String() {
		return status.Errorf(codes.Unavailable, "volume %s: its share cannot be reached", volume)
	}
	return nil
}

// failOrphanedMounts frees the processes that wait in a hard mount whose attachment has ended.
func (s *Server) failOrphanedMounts(ctx context.Context) {
	mounts, err := mount.ListNFS(mounter.SourcePrefix) // before the attachments, which exist first
	if err != nil || len(mounts) == 0 {
		return
	}
	all, err := s.opt.Attacher.List(ctx)
	if err != nil {
		return
	}
	for device, path := range mounts {
		if !slices.ContainsFunc(all, func(i agent.Info) bool { return i.Device == device.String() }) {
			mount.FailWaitingCalls(path, device)
		}
	}
}
