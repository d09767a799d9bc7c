package controller

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// A backup is a Snapshot, and then a Backup of the same name, which the operator uploads.
// external-snapshotter keeps the ID of the first answer, and repeats CreateSnapshot until an
// answer is ready. So:
//
//   - The first answer after the cut is a success, whatever the upload does.
//   - Once the VolumeSnapshotContent has the ID, trouble is a final error. The VolumeSnapshot shows
//     it, and can still be deleted. The error goes away when the backup is ready.
//   - A content that has an ID never gets a second cut. It would become ready with the first ID.

// maxPendingBackups bounds the snapshots that a volume keeps for uploads to one store.
const maxPendingBackups = 3

func (s *Server) createBackup(ctx context.Context, r snapshotRequest, q *csi.CreateSnapshotRequest) (*csi.Snapshot, error) {
	b := new(v1alpha1.Backup)
	err := s.opt.Client.Get(ctx, client.ObjectKey{Name: r.name}, b)
	if apierrors.IsNotFound(err) {
		b, err = s.cutBackup(ctx, r, q)
	} else {
		err = fromAPI(err, "get backup "+r.name)
	}
	switch {
	case err != nil:
		return nil, err
	case b.Imported() || b.Spec.Source.Volume != q.GetSourceVolumeId() || b.Spec.Store != r.store:
		return nil, status.Errorf(codes.AlreadyExists, "backup %s already exists, but of another volume or in another store; delete it or use another name", q.GetName())
	case b.DeletionTimestamp != nil:
		return nil, refuseDeletedBackup(b.Name)
	case b.Reason() == v1alpha1.ReasonAbandoned:
		return nil, status.Error(codes.FailedPrecondition, whyNotStored(b))
	case b.InTrouble():
		if answered, err := s.answered(ctx, r); err == nil && answered {
			return nil, status.Error(codes.FailedPrecondition, whyNotStored(b))
		}
	}
	return shownBackup(b), nil
}

func refuseDeletedBackup(name string) error {
	return status.Errorf(codes.FailedPrecondition, "backup %s was deleted before it was ready; delete this snapshot, and create another one", name)
}

func whyNotStored(b *v1alpha1.Backup) string {
	if c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionReady); c != nil {
		return fmt.Sprintf("backup %s is not ready: %s: %s", b.Name, c.Reason, c.Message)
	}
	return fmt.Sprintf("backup %s has not been processed by the operator yet", b.Name)
}

func (s *Server) cutBackup(ctx context.Context, r snapshotRequest, q *csi.CreateSnapshotRequest) (*v1alpha1.Backup, error) {
	if answered, err := s.answered(ctx, r); err != nil {
		return nil, err
	} else if answered {
		return nil, refuseDeletedBackup(r.name)
	}
	// An earlier call may have passed the checks. A refusal now would leave its Snapshot behind.
	err := s.opt.Client.Get(ctx, client.ObjectKey{Name: r.name}, &v1alpha1.Snapshot{})
	if apierrors.IsNotFound(err) {
		err = s.admitBackup(ctx, r, q.GetSourceVolumeId())
	} else {
		err = fromAPI(err, "get snapshot "+r.name)
	}
	if err != nil {
		return nil, err
	}
	x, err := s.takeSnapshot(ctx, q)
	if err != nil {
		return nil, err
	}
	return s.requestUpload(ctx, r, x)
}

// admitBackup says why a volume gets no snapshot for a store now.
func (s *Server) admitBackup(ctx context.Context, r snapshotRequest, volume string) error {
	if volume == "" {
		return invalid("snapshot %s: a source volume is required", r.name)
	}
	var v v1alpha1.Volume
	if err := s.get(ctx, volume, &v); err != nil {
		return err
	}
	store, err := s.store(ctx, r.store)
	if err != nil {
		return err
	}
	first, _, _ := strings.Cut(v.Spec.Claim, "/")
	if err := backups.CheckNamespace(store, cmp.Or(r.namespace, first)); err != nil {
		return status.Error(codes.PermissionDenied, err.Error())
	}
	all, err := s.listBackups(ctx, client.MatchingLabels{v1alpha1.LabelStore: r.store, v1alpha1.LabelSeries: backups.SeriesOf(&v)})
	var pending []*v1alpha1.Backup
	for i := range all {
		if all[i].Pending() && !all[i].Imported() {
			pending = append(pending, &all[i])
		}
	}
	if len(pending) >= maxPendingBackups {
		return status.Errorf(codes.FailedPrecondition, "volume %s has %d backups that wait for their upload, which is the maximum; this one is taken when one of them has ended; %s",
			volume, len(pending), whyNotStored(pending[0]))
	}
	return err
}

// store reads a BackupStore.
func (s *Server) store(ctx context.Context, name string) (*v1alpha1.BackupStore, error) {
	store := new(v1alpha1.BackupStore)
	err := s.opt.Client.Get(ctx, client.ObjectKey{Name: name}, store)
	if apierrors.IsNotFound(err) {
		return nil, status.Errorf(codes.FailedPrecondition, "BackupStore %s does not exist; create it, or see kubectl get backupstores for the right name", name)
	}
	return store, fromAPI(err, "get BackupStore "+name)
}

// requestUpload creates the Backup of a snapshot that was taken, or reads it.
func (s *Server) requestUpload(ctx context.Context, r snapshotRequest, x *v1alpha1.Snapshot) (*v1alpha1.Backup, error) {
	store, series, _ := strings.Cut(x.Annotations[v1alpha1.AnnotationBackupSeries], "/")
	if store != r.store {
		return nil, status.Errorf(codes.AlreadyExists, "snapshot %s already exists, but not for BackupStore %s; delete it or use another name", x.Name, r.store)
	}
	claim, err := s.describeClaim(ctx, x.Spec.Volume)
	if err != nil {
		return nil, status.Errorf(codes.Unavailable, "read the claim of volume %s: %v", x.Spec.Volume, err)
	}
	takenAt := ptr.Deref(x.Status.TakenAt, x.CreationTimestamp)
	b := newBackup(x.Name, backups.ID{Store: store, Series: series, Point: backups.PointOf(x.Name, takenAt.Time)})
	b.Finalizers = []string{v1alpha1.FinalizerBackup}
	b.Spec.Source = &v1alpha1.BackupSource{Volume: x.Spec.Volume, Snapshot: x.Name, Epoch: x.Status.Epoch, Seq: x.Status.Seq,
		Size: *x.Status.Size, TakenAt: takenAt, Claim: claim, Full: r.full}
	if x.Spec.Group != nil {
		b.Labels[v1alpha1.LabelGroup], b.Spec.Source.GroupSize = x.Labels[v1alpha1.LabelGroup], x.Spec.Group.Members
	}
	if err := s.createOrGetBackup(ctx, b); err != nil { // not final: the Snapshot exists
		return nil, status.Error(codes.Unavailable, status.Convert(err).Message())
	}
	return b, nil
}

func newBackup(name string, id backups.ID) *v1alpha1.Backup {
	return &v1alpha1.Backup{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{v1alpha1.LabelStore: id.Store, v1alpha1.LabelSeries: id.Series}},
		Spec:       v1alpha1.BackupSpec{Store: id.Store, Series: id.Series, Point: id.Point, Member: id.Member},
	}
}

func (s *Server) createOrGetBackup(ctx context.Context, b *v1alpha1.Backup) error {
	err := s.opt.Client.Create(ctx, b)
	if apierrors.IsAlreadyExists(err) {
		key := client.ObjectKeyFromObject(b)
		*b = v1alpha1.Backup{}
		err = s.opt.Client.Get(ctx, key, b)
	}
	return fromAPI(err, "create backup "+b.Name)
}

// describeClaim returns what is known of the claim that a volume is bound to.
func (s *Server) describeClaim(ctx context.Context, volume string) (c v1alpha1.BackupClaim, err error) {
	p, err := s.findBoundPV(ctx, volume)
	if p == nil {
		return c, err
	}
	c = v1alpha1.BackupClaim{Namespace: p.Spec.ClaimRef.Namespace, Name: p.Spec.ClaimRef.Name, StorageClass: p.Spec.StorageClassName,
		VolumeMode: string(ptr.Deref(p.Spec.VolumeMode, corev1.PersistentVolumeFilesystem)), FSType: p.Spec.CSI.FSType}
	for _, mode := range p.Spec.AccessModes {
		c.AccessModes = append(c.AccessModes, string(mode))
	}
	var pvc corev1.PersistentVolumeClaim
	err = s.opt.Client.Get(ctx, client.ObjectKey{Namespace: c.Namespace, Name: c.Name}, &pvc)
	c.Labels = pvc.Labels
	return c, client.IgnoreNotFound(err)
}

// findBoundPV returns nil if the volume has no bound PersistentVolume. It lists all of them only
// if that has another name than the volume.
func (s *Server) findBoundPV(ctx context.Context, volume string) (*corev1.PersistentVolume, error) {
	isBound := func(p *corev1.PersistentVolume) bool {
		return pv.VolumeOf(p) == volume && p.Spec.ClaimRef != nil && p.Status.Phase == corev1.VolumeBound
	}
	var named corev1.PersistentVolume
	if err := s.opt.Client.Get(ctx, client.ObjectKey{Name: volume}, &named); client.IgnoreNotFound(err) != nil {
		return nil, err
	} else if isBound(&named) {
		return &named, nil
	}
	var all corev1.PersistentVolumeList
	err := s.opt.Client.List(ctx, &all)
	for i := range all.Items {
		if isBound(&all.Items[i]) {
			return &all.Items[i], nil
		}
	}
	return nil, err
}

var (
	contentKind      = schema.GroupVersionKind{Group: "snapshot.storage.k8s.io", Version: "v1", Kind: "VolumeSnapshotContent"}
	groupContentKind = schema.GroupVersionKind{Group: "groupsnapshot.storage.k8s.io", Version: "v1", Kind: "VolumeGroupSnapshotContent"}
)

// content reads the object that a request is for. It is empty if the request names none.
func (s *Server) content(ctx context.Context, kind schema.GroupVersionKind, name string) (*unstructured.Unstructured, error) {
	o := new(unstructured.Unstructured)
	o.SetGroupVersionKind(kind)
	if name == "" {
		return o, nil
	}
	return o, fromAPI(client.IgnoreNotFound(s.opt.Client.Get(ctx, client.ObjectKey{Name: name}, o)), "get "+kind.Kind+" "+name)
}

// answered reports whether Kubernetes has recorded the ID of an earlier answer to the request.
func (s *Server) answered(ctx context.Context, r snapshotRequest) (bool, error) {
	o, err := s.content(ctx, contentKind, r.content)
	handle, _, _ := unstructured.NestedString(o.Object, "status", "snapshotHandle")
	return handle != "", err
}

// shownBackup needs a Backup that has a source, or is stored. It names no group. Otherwise the
// snapshot controller would make a restore by ID a member: never ready without the group's objects,
// and impossible to delete with them.
func shownBackup(b *v1alpha1.Backup) *csi.Snapshot {
	out := &csi.Snapshot{SnapshotId: backups.IDOf(b).String(), SourceVolumeId: b.Spec.Series, ReadyToUse: b.Stored()}
	size, takenAt := b.Status.Size, b.Status.TakenAt
	if from := b.Spec.Source; from != nil {
		out.SourceVolumeId, size, takenAt = from.Volume, &from.Size, &from.TakenAt
	}
	if size != nil && takenAt != nil {
		out.SizeBytes, out.CreationTime = size.Value(), timestamppb.New(takenAt.Time)
	}
	return out
}
