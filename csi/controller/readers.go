package controller

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
)

// A ReadOnlyMany claim is a linked copy that refuses writes. So its nodes need no fencing.

// allows says why a volume cannot be used with these access modes.
func allows(spec v1alpha1.VolumeSpec, all ...*csi.VolumeCapability) error {
	multiWriter := slices.ContainsFunc(all, capability.MultiWriter)
	for _, c := range all {
		switch isBlock := c.GetBlock() != nil; {
		case spec.Share && isBlock:
			return errors.New("it is a shared file system, and no raw block device: use volumeMode Filesystem")
		case !spec.Share && multiWriter && (!isBlock || spec.ReadOnly):
			return errors.New("it was not created as a ReadWriteMany file system: clone its claim into one that is")
		case !spec.Share && !multiWriter && capability.Shared(c) != spec.ReadOnly:
			return errors.New("a claim can be ReadOnlyMany only with a dataSource, and without another access mode: use ReadWriteOnce or ReadWriteMany")
		}
	}
	return nil
}

// addReader lets one more node use a read-only volume, and returns its attachment.
func (s *Server) addReader(ctx context.Context, v *v1alpha1.Volume, node string) (v1alpha1.VolumeAttachment, error) {
	own := v1alpha1.VolumeAttachment{Node: node, ID: rand.Text(), ReadOnly: true}
	if i := slices.IndexFunc(v.Spec.Readers, func(a v1alpha1.VolumeAttachment) bool { return a.Node == node }); i >= 0 {
		return v.Spec.Readers[i], nil
	}
	if len(v.Spec.Readers) >= v1alpha1.MaxReaders {
		return own, status.Errorf(codes.ResourceExhausted, "volume %s is attached to %d nodes, which is the maximum; create another claim from its snapshot", v.Name, len(v.Spec.Readers))
	}
	if err := attachable(v, node); err != nil {
		return own, err
	}
	v.Spec.Readers = append(v.Spec.Readers, own)
	return own, fromAPI(s.opt.Client.Update(ctx, v), "attach volume "+v.Name+" to node "+node)
}

// removeReader takes the volume from a node, or from all if none is named.
func (s *Server) removeReader(ctx context.Context, v *v1alpha1.Volume, node string) error {
	v.Spec.Readers = slices.DeleteFunc(v.Spec.Readers, func(a v1alpha1.VolumeAttachment) bool { return node == "" || a.Node == node })
	return fromAPI(s.opt.Client.Update(ctx, v), "detach volume "+v.Name+" from node "+node)
}
