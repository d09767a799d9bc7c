package controller

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/csi/publishcontext"
)

// ControllerPublishVolume gives the volume to a node.
func (s *Server) ControllerPublishVolume(ctx context.Context, q *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	if q.GetVolumeId() == "" || q.GetNodeId() == "" {
		return nil, invalid("a volume ID and a node ID are required")
	}
	if err := capability.CheckOne(q.GetVolumeCapability()); err != nil {
		return nil, invalid("volume %s: %v", q.GetVolumeId(), err)
	}
	v := &v1alpha1.Volume{}
	isDisk, err := s.getByHandle(ctx, q.GetVolumeId(), v)
	if err != nil {
		return nil, err
	}
	if err := s.nodeExists(ctx, q.GetNodeId()); err != nil {
		return nil, err
	}
	if err := forPods(v); err != nil {
		return nil, err
	}
	if err := allows(v.Spec, q.GetVolumeCapability()); err != nil && !isDisk {
		return nil, invalid("volume %s: %v", v.Name, err)
	}
	if v.Spec.ReadOnly {
		own, err := s.addReader(ctx, v, q.GetNodeId())
		if err != nil {
			return nil, err
		}
		return s.published(ctx, v, own)
	}
	want := v1alpha1.VolumeAttachment{Node: q.GetNodeId(), ReadOnly: q.GetReadonly() || capability.ReadOnly(q.GetVolumeCapability())}
	if !isDisk && (v.Spec.Share || capability.MultiWriter(q.GetVolumeCapability())) {
		return s.publishHost(ctx, v, want)
	}
	if err := s.attach(ctx, v, want); err != nil {
		return nil, err
	}
	return s.published(ctx, v, *v.Spec.Attachment)
}

// getByHandle reads the Volume of a CSI volume ID. Only a share has a v1alpha1.DiskHandle.
func (s *Server) getByHandle(ctx context.Context, handle string, v *v1alpha1.Volume) (isDisk bool, err error) {
	name, isDisk := v1alpha1.ParseHandle(handle)
	if err = s.get(ctx, name, v); err == nil && isDisk && !v.Spec.Share {
		err = status.Errorf(codes.NotFound, "volume %s is no share", name)
	}
	return isDisk, err
}

// forPods refuses what initiators outside of the cluster may have open: a file
// system does not stand two hosts.
func forPods(v *v1alpha1.Volume) error {
	if len(v.Spec.Initiators) > 0 || v.Spec.AuthenticationSecret != "" {
		return status.Errorf(codes.FailedPrecondition, "volume %s is not for pods, but for the initiators that its spec names, "+
			"at the address that kubectl get volume %s -o wide shows; for pods use a StorageClass without %s and %s", v.Name, v.Name, ParamInitiators, ParamAuth)
	}
	return nil
}

func (s *Server) nodeExists(ctx context.Context, name string) error {
	var n corev1.Node
	err := s.opt.Client.Get(ctx, client.ObjectKey{Name: name}, &n)
	if apierrors.IsNotFound(err) {
		return status.Errorf(codes.NotFound, "node %s does not exist", name)
	}
	return fromAPI(err, "get node "+name)
}

// attach records the attachment, unless it is there. A volume that was
// deleted while its claim needs it still is the claim's, until its extents are
// being deleted: an attachment made before that has the operator keep them, and
// both write only what has not changed since they read it.
func (s *Server) attach(ctx context.Context, v *v1alpha1.Volume, want v1alpha1.VolumeAttachment) error {
	// A demotion waits for the clients of a share, and they need its pod to unmount.
	if v.Fenced() || v.Withheld() != "" && v.Spec.Attachment == nil && len(v.Spec.Clients) == 0 {
		return status.Errorf(codes.FailedPrecondition, "volume %s cannot be attached to node %s: %s", v.Name, want.Node, v.WhyWithheld())
	}
	if have := v.Spec.Attachment; have != nil {
		return attached(v.Name, *have, want)
	}
	if len(v.Spec.Writers) > 0 {
		return status.Errorf(codes.FailedPrecondition, "volume %s is attached to node %s as ReadWriteMany; delete the pods that use it so, before it can be attached to node %s alone",
			v.Name, v.Spec.Writers[0].Node, want.Node)
	}
	if err := attachable(v, want.Node); err != nil {
		return err
	}
	if err := s.checkNotForStandby(ctx, v); err != nil {
		return err
	}
	want.ID = rand.Text()
	v.Spec.Attachment = &want
	usedBy(v, want.ID)
	delete(v.Annotations, v1alpha1.AnnotationFenced)
	if err := s.opt.Client.Update(ctx, v); err != nil {
		return fromAPI(err, "attach volume "+v.Name+" to node "+want.Node)
	}
	s.opt.Log.Info("attached", "volume", v.Name, "node", want.Node, "attachment", want.ID)
	return nil
}

func attachable(v *v1alpha1.Volume, node string) error {
	if v.Releasing() {
		return status.Errorf(codes.FailedPrecondition, "volume %s cannot be attached to node %s: its data is being deleted", v.Name, node)
	}
	if v.RollingBack() {
		return status.Errorf(codes.Unavailable, "volume %s is attached to node %s when its rollback to snapshot %s has ended", v.Name, node, v.Status.Rollback.Snapshot)
	}
	if v.Mixed() {
		return status.Errorf(codes.FailedPrecondition, "volume %s cannot be attached to node %s: a rollback has left a mixture of old and new content; %s",
			v.Name, node, v.MixedRemedy())
	}
	if v.NotWholeReason() != "" {
		return status.Errorf(codes.Unavailable, "volume %s is attached to node %s when its withdrawn rollback is finished or undone", v.Name, node)
	}
	return nil
}

// attached judges a request for a volume that has an attachment.
func attached(volume string, have, want v1alpha1.VolumeAttachment) error {
	if have.Node != want.Node {
		return status.Errorf(codes.FailedPrecondition, "volume %s is attached to node %s; a ReadWriteOnce volume is used by one node at a time: "+
			"delete the pods that use it on node %s, or run this one there, before it can be attached to node %s", volume, have.Node, have.Node, want.Node)
	}
	if have.ReadOnly != want.ReadOnly {
		return status.Errorf(codes.AlreadyExists, "volume %s is attached to node %s with readOnly %v; it must be detached to change that", volume, have.Node, have.ReadOnly)
	}
	return nil
}

// free reports whether the volume's target can be reached, and has hosts of no other
// attachment: after a detachment by force the node before may still write until then.
func free(v *v1alpha1.Volume, own v1alpha1.VolumeAttachment) bool {
	t := v.Status.Target
	return t.Address != "" && (t.Attachment == "" || t.Attachment == own.ID) && v.Spec.Writers.AdmitsAll(t.Writers)
}

// published waits for the target and describes the way to it.
func (s *Server) published(ctx context.Context, v *v1alpha1.Volume, own v1alpha1.VolumeAttachment) (*csi.ControllerPublishVolumeResponse, error) {
	if err := s.awaitAwake(ctx, v); err != nil {
		return nil, err
	}
	err := s.await(ctx, v, func() bool { return free(v, own) })
	if errors.Is(err, errNotYet) {
		return nil, s.notFree(v)
	}
	if err != nil {
		return nil, err
	}
	way := describeWay(v, own)
	way.Disk = v.Spec.Share
	return s.answerPublish(ctx, v, own.Node, way)
}

// await keeps v current until done, for as long as a publish may take.
func (s *Server) await(ctx context.Context, v *v1alpha1.Volume, done func() bool) error {
	return s.until(ctx, s.opt.PublishTimeout, func(ctx context.Context) (bool, error) {
		if done() {
			return true, nil
		}
		var now v1alpha1.Volume
		if err := s.get(ctx, v.Name, &now); err != nil {
			return false, err
		}
		*v = now
		return done(), nil
	})
}

func (s *Server) notFree(v *v1alpha1.Volume) error {
	if v.Status.Target.Address != "" {
		return status.Errorf(codes.Unavailable, "the target of volume %s has not disconnected the previous node yet; see the pod %s-ctrl in %s", v.Name, v.Name, s.opt.Namespace)
	}
	return status.Errorf(codes.Unavailable, "volume %s has no target address yet; see kubectl get volume %s -o yaml and the pod %s-ctrl in %s", v.Name, v.Name, v.Name, s.opt.Namespace)
}

func describeWay(v *v1alpha1.Volume, own v1alpha1.VolumeAttachment) publishcontext.Context {
	return publishcontext.Context{
		Address: v.Status.Target.Address, NQN: publishcontext.VolumeNQN(v.Name), NSID: publishcontext.NSID,
		Attachment: own.ID, ReadOnly: own.ReadOnly, UID: string(v.UID), Frontend: spokenTo(v), Authentication: proven(v),
		Unused: unusedBefore(v), Copy: mayOutgrowFileSystem(v) || v.Imported(), TLS: encryptsAttachment(v),
	}
}

// encryptsAttachment is false while a target of a release without TLS serves. Any later target is of
// this release.
func encryptsAttachment(v *v1alpha1.Volume) bool {
	oldTarget := !v.Status.Target.TLS && meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionServing)
	return v.Spec.Encryption == v1alpha1.EncryptionTLS && v.NodesAuthenticate() && !oldTarget
}

func (s *Server) answerPublish(ctx context.Context, v *v1alpha1.Volume, node string, way publishcontext.Context) (*csi.ControllerPublishVolumeResponse, error) {
	if err := s.addKeys(ctx, v, node, &way); err != nil {
		return nil, err
	}
	return &csi.ControllerPublishVolumeResponse{PublishContext: way.Map()}, nil
}

// mayOutgrowFileSystem reports whether the content may come from a smaller volume.
func mayOutgrowFileSystem(v *v1alpha1.Volume) bool {
	return v.Spec.Source != nil || v.Status.Rollback != nil || v.Annotations[v1alpha1.AnnotationSite] != ""
}

// spokenTo is the frontend as nodes are told of it: nothing for NVMe/TCP, as
// nodes of before know it.
func spokenTo(v *v1alpha1.Volume) string {
	if v.Spec.Frontend == v1alpha1.FrontendISCSI {
		return v1alpha1.FrontendISCSI
	}
	return ""
}

// proven is what nodes have to prove, as they are told of it.
func proven(v *v1alpha1.Volume) string {
	if v.NodesAuthenticate() {
		return v1alpha1.AuthenticationNodes
	}
	return ""
}

// ControllerUnpublishVolume takes the volume from a node, if that node has it.
func (s *Server) ControllerUnpublishVolume(ctx context.Context, q *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	if q.GetVolumeId() == "" {
		return nil, invalid("a volume ID is required")
	}
	ok := &csi.ControllerUnpublishVolumeResponse{}
	v := &v1alpha1.Volume{}
	isDisk, err := s.getByHandle(ctx, q.GetVolumeId(), v)
	if status.Code(err) == codes.NotFound {
		return ok, nil
	}
	if err != nil {
		return nil, err
	}
	if v.Spec.ReadOnly {
		return ok, s.removeReader(ctx, v, q.GetNodeId())
	}
	if !isDisk && (v.Spec.Share || len(v.Spec.Writers) > 0) {
		return ok, s.removeHost(ctx, v, q.GetNodeId())
	}
	have := v.Spec.Attachment
	_, withdrawn := v.Annotations[v1alpha1.AnnotationFenced]
	if have == nil && !withdrawn || have != nil && q.GetNodeId() != "" && have.Node != q.GetNodeId() {
		return ok, nil
	}
	// One withdrawn from a failed node must not be given back either.
	v.Spec.Attachment = nil
	delete(v.Annotations, v1alpha1.AnnotationFenced)
	if err := s.opt.Client.Update(ctx, v); err != nil {
		return nil, fromAPI(err, "detach volume "+v.Name+" from node "+q.GetNodeId())
	}
	s.opt.Log.Info("detached", "volume", v.Name, "node", q.GetNodeId(), "attachment", have)
	return ok, nil
}
