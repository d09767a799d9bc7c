package controller

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// source finds the snapshot that the new volume is a copy of, and takes one if the source is a
// volume. The new volume has at least its size.
func (s *Server) source(ctx context.Context, q *csi.CreateVolumeRequest, w *wanted) error {
	var x *v1alpha1.Snapshot
	var err error
	switch from := q.GetVolumeContentSource(); {
	case from == nil:
		return nil
	case backups.IsID(from.GetSnapshot().GetSnapshotId()):
		return s.sourceFromBackup(ctx, from.GetSnapshot().GetSnapshotId(), w)
	case from.GetSnapshot().GetSnapshotId() != "":
		x, err = s.snapshot(ctx, from.GetSnapshot().GetSnapshotId())
	case from.GetVolume().GetVolumeId() != "":
		var have v1alpha1.Volume // of an earlier call; its snapshot may be deleted by now
		if s.get(ctx, w.name, &have) == nil && sourceOf(have.Spec) == v1alpha1.ClonePrefix+w.name {
			w.spec.Source = have.Spec.Source
			return nil
		}
		x, err = s.cloned(ctx, from.GetVolume().GetVolumeId(), w.name)
	default:
		return invalid("volume %s: the content source names neither a snapshot nor a volume", w.csiName)
	}
	if err != nil {
		return err
	}
	return w.setSource(v1alpha1.VolumeSource{Snapshot: x.Name, Size: *x.Status.Size})
}

// setSource refuses a source that does not fit into the volume.
func (w *wanted) setSource(source v1alpha1.VolumeSource) error {
	size := source.Size.Value()
	if w.required == 0 && w.size < size {
		w.size = size
	}
	if w.size < size || w.limit > 0 && w.limit < size {
		return status.Errorf(codes.OutOfRange, "volume %s: its source has %s; request at least that, not %s", w.csiName, inMi(size), inMi(min(w.size, max(w.limit, w.required))))
	}
	w.spec.Source = &source
	return nil
}

// cloned returns the snapshot for a clone of a volume. It is deleted when the clone has copied
// everything.
func (s *Server) cloned(ctx context.Context, volume, clone string) (*v1alpha1.Snapshot, error) {
	x, err := s.newSnapshot(ctx, snapshotRequest{name: v1alpha1.ClonePrefix + clone, freeze: true}, volume)
	if err != nil {
		return nil, err
	}
	metav1.SetMetaDataAnnotation(&x.ObjectMeta, v1alpha1.AnnotationTemporary, clone)
	if err := s.createOrGet(ctx, x); err != nil {
		return nil, err
	}
	if x.Spec.Volume != volume {
		return nil, status.Errorf(codes.AlreadyExists, "volume %s is already being created as a clone of %s, not of %s", clone, x.Spec.Volume, volume)
	}
	return x, s.taken(ctx, x)
}
