//go:build linux

// Package node is the CSI Node service: it asks the attach agent for devices
// and mounts them.
//
//	Stage    attach → /dev/…, format if never used, check, mount at the staging path
//	Publish  bind mount of the staging path, or of the device node
//
// For the client of a share the agent has a mount in place of a device (share.go). The share's own
// pod gets an ordinary file system (disk.go).
//
// # State
//
// Server keeps none, but for the names of volumes that are frozen or have nodiscard: what is attached the agent knows, what is mounted the
// mount table says. So a restart of this process disturbs nothing, and every
// call finds out where an earlier one, or a crash, left off. A staging mount
// whose device is not the volume's present attachment is stale, and replaced:
// by Stage, or by Publish when the kubelet takes it for staged.
//
// # Concurrency
//
// Use Server through Locked, which runs one call at a time for each volume.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/csi/identity"
	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/attach/keylock"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
)

// Attacher gives volumes devices on this node: the attach agent's client.
type Attacher interface {
	Attach(ctx context.Context, r agent.Request) (agent.Info, error)
	// Detach of what is not attached is no error.
	Detach(ctx context.Context, q agent.DetachRequest) error
	Get(ctx context.Context, volume string) (agent.Info, bool, error)
	List(ctx context.Context) ([]agent.Info, error)
}

// Options are a Server's.
type Options struct {
	Node       string
	MaxVolumes int64
	// KubeletDir is the kubelet's root directory, where all that is mounted for
	// it must be. When empty, volumes are mounted wherever they are asked for.
	KubeletDir string
	Attacher   Attacher
	// TakeMount is that of the agent's client; nil refuses shares.
	TakeMount func(ctx context.Context, volume string) (*os.File, error)
	// Attached is told of each new attachment; it may be nil.
	Attached func(Attachment)
	// Owner tells the NQN of the one host that may use a volume now, empty when
	// none may. Unwritten data is discarded here only when that is not this host, so
	// never when Owner is nil.
	Owner func(ctx context.Context, volume string) (hostNQN string, err error)
	// Detached reports whether Kubernetes has taken a volume from a node for good, and has
	// given it to no other. It may be nil.
	Detached func(ctx context.Context, node, volume string) (bool, error)
	// OpenKeys opens the keys that came with an attachment to a node; nil when
	// that is not possible here.
	OpenKeys func(ctx context.Context, node string, way publishcontext.Context) (dhchap.Secrets, error)
	// TrimEvery is the time between two trims of a mounted file system; 0: none.
	TrimEvery time.Duration
	// CheckMemory is how many bytes a check of a file system may allocate; 0: any number.
	CheckMemory int64
	// Untrimmed is a directory for the names of volumes that are mounted with
	// nodiscard, which no mount table shows. When empty, they are trimmed too.
	Untrimmed string
	// Frozen is a directory for the names of volumes that are frozen, so that the next
	// process can thaw them.
	Frozen string
	// Mounts and Grower are this host's when nil.
	Mounts Mounts
	Grower Grower
	Log    *slog.Logger
}

// Attachment is a new one, and what to say of it.
type Attachment struct{ Volume, UID, Message string }

// Server is the Node service. Use it through Locked, while Start runs.
type Server struct {
	csi.UnimplementedNodeServer
	opt       Options
	mounts    Mounts
	untrimmed marks // mounted with nodiscard
	frozen    marks
	busy      keylock.Set // held for a volume while a piece of it is trimmed, or it is frozen or unmounted
	measuring keylock.Set // held for a volume while it is measured or unmounted; after busy
}

// Mounts is package mount, or a stand-in for it.
type Mounts interface {
	At(path string) (mount.Mount, bool, error)
	DeviceOf(path string) (mount.Device, error)
	FormatAndMount(r mount.Request) error
	Bind(r mount.Request) error
	Remove(path string) error
	// Published tells where the device's file system, or its node, is
	// mounted.
	Published(device string) ([]string, error)
}

// Grower is the part of package mount that a larger volume needs, or a stand-in.
type Grower interface {
	// Size of the device at path, in bytes.
	Size(path string) (int64, error)
	Grow(r mount.Request) error
}

type hostGrower struct{}

func (hostGrower) Size(path string) (int64, error) { return mount.DeviceSize(path) }
func (hostGrower) Grow(r mount.Request) error      { return mount.Grow(r) }

type hostMounts struct{}

func (hostMounts) At(path string) (mount.Mount, bool, error)  { return mount.At(path) }
func (hostMounts) DeviceOf(path string) (mount.Device, error) { return mount.DeviceOf(path) }
func (hostMounts) FormatAndMount(r mount.Request) error       { return mount.FormatAndMount(r) }
func (hostMounts) Bind(r mount.Request) error                 { return mount.Bind(r) }
func (hostMounts) Remove(path string) error                   { return mount.Remove(path) }
func (hostMounts) Published(device string) ([]string, error)  { return mount.Published(device) }

// New makes a Server.
func New(o Options) *Server {
	if o.Mounts == nil {
		o.Mounts = hostMounts{}
	}
	if o.Grower == nil {
		o.Grower = hostGrower{}
	}
	return &Server{opt: o, mounts: o.Mounts, untrimmed: marks{o.Untrimmed}, frozen: marks{o.Frozen}}
}

// NodeGetCapabilities tells what is here.
func (s *Server) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	r := &csi.NodeGetCapabilitiesResponse{}
	for _, c := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_EXPAND_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_HEALTH,
		csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
	} {
		r.Capabilities = append(r.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: c}},
		})
	}
	return r, nil
}

// NodeGetInfo tells who this node is.
func (s *Server) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{
		NodeId: s.opt.Node, MaxVolumesPerNode: s.opt.MaxVolumes,
		AccessibleTopology: &csi.Topology{Segments: map[string]string{identity.TopologyKey: identity.TopologyValue(s.opt.Node)}},
	}, nil
}

// NodeStageVolume attaches a volume and, unless it is a raw block volume,
// mounts its file system at the staging path.
func (s *Server) NodeStageVolume(ctx context.Context, q *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	if q.GetVolumeId() == "" || q.GetStagingTargetPath() == "" {
		return nil, invalid("a volume ID and a staging path are required")
	}
	if err := capability.CheckOne(q.GetVolumeCapability()); err != nil {
		return nil, invalid("volume %s: %v", q.GetVolumeId(), err)
	}
	way, err := publishcontext.Parse(q.GetPublishContext())
	if err != nil {
		return nil, invalid("volume %s: %v", q.GetVolumeId(), err)
	}
	spec := s.spec(q.GetVolumeId(), way)
	if q.GetVolumeCapability().GetBlock() == nil {
		if err := s.prepared(q.GetVolumeId(), q.GetStagingTargetPath()); err != nil {
			return nil, err
		}
	}
	ok := &csi.NodeStageVolumeResponse{}
	if way.Frontend == publishcontext.FrontendNFS {
		_, err := s.stageShare(ctx, q, way)
		return ok, err
	}
	staged, err := s.staged(ctx, spec, q.GetStagingTargetPath())
	if err != nil {
		return nil, err
	}
	if staged {
		return ok, nil
	}
	keys, err := s.keysOf(ctx, q, way)
	if err != nil {
		return nil, err
	}
	info, fresh, err := s.attach(ctx, agent.Request{Spec: spec, Secrets: keys})
	if err != nil {
		return nil, err
	}
	if fresh {
		s.announce(info, way)
	}
	if q.GetVolumeCapability().GetBlock() != nil {
		return ok, nil
	}
	if err := s.mount(q, way, info); err != nil {
		if fresh {
			s.undo(ctx, spec.Volume)
		}
		return nil, err
	}
	return ok, nil
}

func (s *Server) announce(info agent.Info, way publishcontext.Context) {
	if volume, _ := v1alpha1.ParseHandle(info.Spec.Volume); s.opt.Attached != nil {
		s.opt.Attached(Attachment{Volume: volume, UID: way.UID, Message: describe(s.opt.Node, info)})
	}
}

// spec is what the controller said about the way to the volume.
func (s *Server) spec(volume string, c publishcontext.Context) agent.Spec {
	return agent.Spec{
		Volume: volume, Address: c.Address, NQN: c.NQN, NSID: c.NSID, ReadOnly: c.ReadOnly, Frontend: c.Frontend,
		HostNQN: publishcontext.HostNQN(s.opt.Node, c.Attachment), Shared: c.Shared, TLS: c.TLS,
	}
}

// staged says that the staging mount is there and is the volume's; one that is
// not is taken away.
func (s *Server) staged(ctx context.Context, spec agent.Spec, path string) (bool, error) {
	m, mounted, err := s.mounts.At(path)
	if err != nil {
		return false, status.Errorf(codes.Internal, "volume %s: %v", spec.Volume, err)
	}
	if !mounted {
		return false, nil
	}
	info, attached, err := s.opt.Attacher.Get(ctx, spec.Volume)
	if err != nil {
		return false, fromAgent(err, spec.Volume)
	}
	if attached && info.Spec.IsSameAttachment(spec) && !info.Link.Lost {
		d, err := s.mounts.DeviceOf(info.Device)
		if err == nil && d == m.Device {
			return true, nil
		}
	}
	s.opt.Log.Warn("replacing a stale staging mount", "volume", spec.Volume, "path", path, "attached", attached, "attachment", info.Spec.HostNQN)
	// The controller's word is that the volume is the new attachment's.
	owner := func(context.Context, string) (string, error) { return spec.HostNQN, nil }
	if err := s.unmount(ctx, unmounting{volume: spec.Volume, path: path, owner: owner}); err != nil {
		return false, err
	}
	return false, nil
}

func (s *Server) attach(ctx context.Context, r agent.Request) (info agent.Info, fresh bool, err error) {
	_, attached, err := s.opt.Attacher.Get(ctx, r.Volume)
	if err != nil {
		return info, false, fromAgent(err, r.Volume)
	}
	info, err = s.opt.Attacher.Attach(ctx, r)
	if err != nil {
		return info, false, fromAgent(fmt.Errorf("node %s: %w", s.opt.Node, err), r.Volume)
	}
	s.opt.Log.Info(describe(s.opt.Node, info), "volume", r.Volume)
	return info, !attached, nil
}

// describe says which path was taken, and why.
func describe(node string, i agent.Info) string {
	return fmt.Sprintf("attached to node %s as %s, path %s: %s", node, i.Device, i.Path, i.Why)
}

func (s *Server) mount(q *csi.NodeStageVolumeRequest, way publishcontext.Context, info agent.Info) error {
	options := strings.Split(strings.Join(q.GetVolumeCapability().GetMount().GetMountFlags(), ","), ",")
	if err := s.untrimmed.note(q.GetVolumeId(), slices.Contains(options, "nodiscard")); err != nil {
		s.opt.Log.Warn("the volume is trimmed although its mount options have nodiscard", "volume", q.GetVolumeId(), "err", err)
	}
	r := mount.Request{
		Source: info.Device, Target: q.GetStagingTargetPath(), FSType: capability.FileSystem(q.GetVolumeCapability()),
		Options: q.GetVolumeCapability().GetMount().GetMountFlags(), ReadOnly: info.Spec.ReadOnly, CheckMemory: s.opt.CheckMemory,
		Volume: strings.TrimSpace(q.GetVolumeId() + " " + way.UID), Unused: way.Unused, Copy: way.Copy, SkipJournal: capability.Shared(q.GetVolumeCapability()),
		Adapted: func(fsType string, dropped []string) {
			s.opt.Log.Warn("the volume keeps the file system of its source, not that of its StorageClass", "volume", q.GetVolumeId(), "fsType", fsType, "droppedOptions", dropped)
		},
	}
	if isDisk(q.GetVolumeId()) {
		r = forDisk(r)
	}
	return mountError(q.GetVolumeId(), s.mounts.FormatAndMount(r))
}

// mountError says what to do next about a volume that could not be mounted.
func mountError(volume string, err error) error {
	const byHand = "to look at it or repair it, use it in a pod as a raw block device (volumeMode: Block)"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, mount.ErrFormat):
		return status.Errorf(codes.FailedPrecondition, "volume %s: %v; request the file system that it holds, with fsType in its PersistentVolume or csi.storage.k8s.io/fstype in the "+
			"StorageClass; %s; if nothing on it is needed, delete the claim and create a new one", volume, err, byHand)
	case errors.Is(err, mount.ErrDamaged):
		return status.Errorf(codes.FailedPrecondition, "volume %s: %v; %s; if nothing on it is needed, delete the claim and create a new one", volume, err, byHand)
	case errors.Is(err, mount.ErrCheckMemory):
		return status.Errorf(codes.ResourceExhausted, "volume %s: %v; raise the chart value resources.csiNode.limits.memory, or %s", volume, err, byHand)
	case errors.Is(err, mount.ErrUnformatted):
		return status.Errorf(codes.FailedPrecondition, "volume %s: %v; let a pod write to it first", volume, err)
	}
	return status.Errorf(codes.Internal, "volume %s: %v", volume, err)
}

// undo detaches after a stage that failed, for the kubelet may not come back
// to unstage it.
func (s *Server) undo(ctx context.Context, volume string) {
	if err := s.opt.Attacher.Detach(context.WithoutCancel(ctx), agent.DetachRequest{Volume: volume}); err != nil {
		s.opt.Log.Warn("left attached after a stage that failed", "volume", volume, "err", err)
	}
}

// NodeUnstageVolume unmounts and detaches.
func (s *Server) NodeUnstageVolume(ctx context.Context, q *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	if q.GetVolumeId() == "" || q.GetStagingTargetPath() == "" {
		return nil, invalid("a volume ID and a staging path are required")
	}
	u := unmounting{volume: q.GetVolumeId(), path: q.GetStagingTargetPath(), owner: s.opt.Owner}
	if err := s.unmount(ctx, u); err != nil {
		return nil, err
	}
	if err := s.opt.Attacher.Detach(ctx, agent.DetachRequest{Volume: q.GetVolumeId()}); err != nil {
		return nil, fromAgent(err, q.GetVolumeId())
	}
	if err := s.untrimmed.note(q.GetVolumeId(), false); err != nil {
		s.opt.Log.Warn("cannot forget that the volume was mounted with nodiscard; its next mount tries again", "volume", q.GetVolumeId(), "err", err)
	}
	return &csi.NodeUnstageVolumeResponse{}, nil
}

func unmountError(volume string, err error) error {
	if errors.Is(err, mount.ErrBusy) {
		return status.Errorf(codes.FailedPrecondition, "volume %s: %v; stop what uses it", volume, err)
	}
	return status.Errorf(codes.Internal, "volume %s: %v", volume, err)
}

// fromAgent gives an agent's error its CSI code; all are retried by the
// kubelet.
func fromAgent(err error, volume string) error {
	code := codes.Internal
	switch {
	case errors.Is(err, agent.ErrInvalid):
		code = codes.InvalidArgument
	case errors.Is(err, agent.ErrBusy):
		code = codes.Aborted
	case errors.Is(err, agent.ErrRefused):
		code = codes.FailedPrecondition
	case errors.Is(err, agent.ErrUnreachable):
		code = codes.Unavailable
	case errors.Is(err, agent.ErrNoAgent):
		return status.Errorf(codes.Unavailable, "volume %s: the attach agent does not answer: %v; see the pod cask-attach of this node", volume, err)
	}
	return status.Errorf(code, "volume %s: %v", volume, err)
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}
