package controller

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/client-go/util/retry"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// A ReadWriteMany claim has a list of hosts in place of an attachment: writers for a raw block
// volume, and clients for a share.

// forSeveralWriters adapts a new volume to ReadWriteMany.
func (w *wanted) forSeveralWriters(caps []*csi.VolumeCapability) error {
	if !slices.ContainsFunc(caps, capability.MultiWriter) {
		return nil
	}
	w.spec.ReadOnly, w.spec.Share = false, capability.FileSystemOf(caps...) != ""
	if w.spec.Share && !settings.NodesAuthenticate(&w.spec) {
		return invalid("volume %s: the nodes of a ReadWriteMany file system must authenticate; use a StorageClass without frontend=iscsi and authentication=none", w.csiName)
	}
	return nil
}

// update repeats an edit after a conflict, for which the status of a busy volume gives many occasions.
func (s *Server) update(ctx context.Context, v *v1alpha1.Volume, edit func() (changed bool, err error)) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		var now v1alpha1.Volume
		if err := s.get(ctx, v.Name, &now); err != nil {
			return err
		}
		*v = now
		if changed, err := edit(); err != nil || !changed {
			return err
		}
		return s.opt.Client.Update(ctx, v)
	})
	if _, hasCode := status.FromError(err); hasCode {
		return err
	}
	return fromAPI(err, "change the nodes of volume "+v.Name)
}

// addHost returns the node's attachment. One that was fenced is never used again.
func (s *Server) addHost(ctx context.Context, v *v1alpha1.Volume, want v1alpha1.VolumeAttachment) (v1alpha1.VolumeAttachment, error) {
	err := s.update(ctx, v, func() (bool, error) {
		hosts := v.Hosts()
		if have := hosts.On(want.Node); have != nil && have.Fence == "" && !v.Fenced() {
			want.ID = have.ID
			return false, attached(v.Name, have.VolumeAttachment, want)
		}
		*hosts = slices.DeleteFunc(*hosts, func(h v1alpha1.VolumeHost) bool { return h.Node == want.Node })
		if err := s.checkNewHost(ctx, v, want.Node); err != nil {
			return false, err
		}
		want.ID = rand.Text()
		if *hosts = append(*hosts, v1alpha1.VolumeHost{VolumeAttachment: want}); !v.Spec.Share {
			usedBy(v, want.ID)
		}
		return true, nil
	})
	return want, err
}

func (s *Server) checkNewHost(ctx context.Context, v *v1alpha1.Volume, node string) error {
	hosts, limit := v.Hosts(), v1alpha1.MaxWriters
	if v.Spec.Share {
		limit = v1alpha1.MaxClients
	}
	switch _, withdrawn := v.Annotations[v1alpha1.AnnotationFenced]; {
	case v.Withheld() != "":
		return status.Errorf(codes.FailedPrecondition, "volume %s cannot be attached to node %s: %s", v.Name, node, v.WhyWithheld())
	case len(*hosts) >= limit:
		return status.Errorf(codes.ResourceExhausted, "volume %s is attached to %d nodes, which is the maximum; run its pods on fewer nodes", v.Name, limit)
	case !v.Spec.Share && (v.Spec.Attachment != nil || withdrawn):
		return status.Errorf(codes.FailedPrecondition, "volume %s is attached as ReadWriteOnce; delete the pods that use it so, before it can be attached to node %s", v.Name, node)
	}
	if err := attachable(v, node); err != nil {
		return err
	}
	return s.checkNotForStandby(ctx, v)
}

// removeHost takes the volume from a node, or from all if none is named.
func (s *Server) removeHost(ctx context.Context, v *v1alpha1.Volume, node string) error {
	return s.update(ctx, v, func() (bool, error) {
		hosts := v.Hosts()
		before := len(*hosts)
		*hosts = slices.DeleteFunc(*hosts, func(h v1alpha1.VolumeHost) bool { return node == "" || h.Node == node })
		return len(*hosts) != before, nil
	})
}

func (s *Server) publishHost(ctx context.Context, v *v1alpha1.Volume, want v1alpha1.VolumeAttachment) (*csi.ControllerPublishVolumeResponse, error) {
	own, err := s.addHost(ctx, v, want)
	if err != nil {
		return nil, err
	}
	s.opt.Log.Info("attached", "volume", v.Name, "node", own.Node, "attachment", own.ID)
	if v.Spec.Share {
		return s.publishClient(ctx, v, own)
	}
	return s.publishWriter(ctx, v, own)
}

// publishClient does not wait for the share's pod, whose own attachment needs a worker of the same
// sidecar. The node waits instead. The gate cuts fenced clients off before it admits new ones.
func (s *Server) publishClient(ctx context.Context, v *v1alpha1.Volume, own v1alpha1.VolumeAttachment) (*csi.ControllerPublishVolumeResponse, error) {
	err := s.await(ctx, v, func() bool { return v.Status.Share != nil && v.Status.Share.Address != "" })
	if errors.Is(err, errNotYet) {
		return nil, status.Errorf(codes.Unavailable, "the share of volume %s has no address yet; see kubectl cask explain %[1]s, and the log of cask-operator", v.Name)
	}
	if err != nil {
		return nil, err
	}
	way := describeWay(v, own)
	way.Address, way.Frontend, way.TLS = v.Status.Share.Address, publishcontext.FrontendNFS, v.Spec.Encryption == v1alpha1.EncryptionTLS
	return s.answerPublish(ctx, v, own.Node, way)
}

// publishWriter waits until the target lists the writer. A target of a release without writers never does.
func (s *Server) publishWriter(ctx context.Context, v *v1alpha1.Volume, own v1alpha1.VolumeAttachment) (*csi.ControllerPublishVolumeResponse, error) {
	if err := s.awaitAwake(ctx, v); err != nil {
		return nil, err
	}
	err := s.await(ctx, v, func() bool { return free(v, own) && slices.Contains(v.Status.Target.Writers, own.ID) })
	switch {
	case errors.Is(err, errNotYet) && !free(v, own):
		return nil, s.notFree(v)
	case errors.Is(err, errNotYet):
		return nil, status.Errorf(codes.Unavailable, "the target of volume %s has not admitted node %s as one of several writers: it does not serve yet, "+
			"or is of an older release and must be updated first; see kubectl cask explain %[1]s", v.Name, own.Node)
	case err != nil:
		return nil, err
	}
	way := describeWay(v, own)
	way.Shared = true
	return s.answerPublish(ctx, v, own.Node, way)
}
