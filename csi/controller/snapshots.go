package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// CreateSnapshot makes a Snapshot, or finds the one it made before, and waits until the
// volume's target has taken it.
func (s *Server) CreateSnapshot(ctx context.Context, q *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	if r, err := parseSnapshot(q); err == nil && r.store != "" {
		backup, err := s.createBackup(ctx, r, q)
		if err != nil {
			return nil, keepPending(err)
		}
		return &csi.CreateSnapshotResponse{Snapshot: backup}, nil
	}
	x, err := s.takeSnapshot(ctx, q)
	if err != nil {
		return nil, keepPending(err)
	}
	return &csi.CreateSnapshotResponse{Snapshot: shown(x)}, nil
}

func (s *Server) takeSnapshot(ctx context.Context, q *csi.CreateSnapshotRequest) (*v1alpha1.Snapshot, error) {
	r, err := parseSnapshot(q)
	if err != nil {
		return nil, err
	}
	x, err := s.newSnapshot(ctx, r, q.GetSourceVolumeId())
	if status.Code(err) == codes.NotFound {
		return s.settleEarlier(ctx, r.name, q.GetSourceVolumeId(), err)
	}
	if err != nil {
		return nil, err
	}
	if x.Name != q.GetName() {
		metav1.SetMetaDataAnnotation(&x.ObjectMeta, NameAnnotation, q.GetName())
	}
	if name := q.GetParameters()[kubernetesParameters+"volumesnapshot/name"]; name != "" {
		metav1.SetMetaDataAnnotation(&x.ObjectMeta, v1alpha1.AnnotationVolumeSnapshot, r.namespace+"/"+name)
	}
	if err := s.createOrGet(ctx, x); err != nil {
		return nil, err
	}
	if x.Spec.Volume != q.GetSourceVolumeId() {
		return nil, status.Errorf(codes.AlreadyExists, "snapshot %s already exists, but of volume %s; delete it or use another name", q.GetName(), x.Spec.Volume)
	}
	if x.ForBackup() && r.store == "" {
		return nil, status.Errorf(codes.AlreadyExists, "snapshot %s already exists, but as a backup; delete it or use another name", q.GetName())
	}
	return x, s.taken(ctx, x)
}

// createOrGet creates x, or reads the one that has its name.
func (s *Server) createOrGet(ctx context.Context, x *v1alpha1.Snapshot) error {
	err := s.opt.Client.Create(ctx, x)
	if apierrors.IsAlreadyExists(err) {
		err = s.opt.Client.Get(ctx, client.ObjectKeyFromObject(x), x)
	}
	return fromAPI(err, "create snapshot "+x.Name)
}

// kubernetesParameters is the prefix of parameters that Kubernetes' sidecars add.
const kubernetesParameters = "csi.storage.k8s.io/"

// snapshotRequest is a request for a snapshot or a group, checked.
type snapshotRequest struct {
	name   string // of the object
	freeze bool
	store  string // the BackupStore; empty: it is no backup
	full   bool   // the backup reads everything
	// What the sidecar tells of the VolumeSnapshot or VolumeGroupSnapshot.
	namespace, content string
}

func parseSnapshot(q interface {
	GetName() string
	GetParameters() map[string]string
}) (r snapshotRequest, err error) {
	if n := len(q.GetName()); n == 0 || n > maxCSIName {
		return r, invalid("a snapshot name must have 1 to %d bytes, this one has %d", maxCSIName, n)
	}
	r = snapshotRequest{name: objectName(q.GetName()), freeze: true}
	switches := map[string]*bool{"freeze": &r.freeze, "full": &r.full}
	for name, value := range q.GetParameters() {
		switch {
		case name == kubernetesParameters+"volumesnapshot/namespace", name == kubernetesParameters+"volumegroupsnapshot/namespace":
			r.namespace = value
		case name == kubernetesParameters+"volumesnapshotcontent/name", name == kubernetesParameters+"volumegroupsnapshotcontent/name":
			r.content = value
		case strings.HasPrefix(name, kubernetesParameters):
		case name == "store":
			r.store = strings.ToLower(strings.TrimSpace(value))
			if err := backups.CheckStoreName(r.store); err != nil {
				return r, invalid("snapshot %s: correct the parameter store of its class: %v", q.GetName(), err)
			}
		case name == "deletionPolicy": // Kubernetes' tests of groups repeat this field of the class here
		case switches[name] != nil:
			if *switches[name], err = strconv.ParseBool(strings.ToLower(strings.TrimSpace(value))); err != nil {
				return r, invalid(`snapshot %s: its class has %s: %q; write "true" or "false"`, q.GetName(), name, value)
			}
		default:
			return r, invalid(`snapshot %s: its class has the parameter %q, which is unknown; there are "freeze", "store" and "full"`, q.GetName(), name)
		}
	}
	return r, nil
}

// newSnapshot is the Snapshot to create for a volume.
func (s *Server) newSnapshot(ctx context.Context, r snapshotRequest, volume string) (*v1alpha1.Snapshot, error) {
	if volume == "" {
		return nil, invalid("snapshot %s: a source volume is required", r.name)
	}
	var v v1alpha1.Volume
	if err := s.get(ctx, volume, &v); err != nil {
		return nil, err
	}
	x := &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: r.name, Labels: map[string]string{}}, Spec: v1alpha1.SnapshotSpec{Volume: volume}}
	if a := v.Spec.Attachment; r.freeze && a != nil && !a.ReadOnly {
		x.Labels[v1alpha1.LabelFreeze] = v1alpha1.NodeLabel(a.Node)
		metav1.SetMetaDataAnnotation(&x.ObjectMeta, v1alpha1.AnnotationFreezeNode, a.Node)
	}
	if r.store != "" {
		metav1.SetMetaDataAnnotation(&x.ObjectMeta, v1alpha1.AnnotationBackupSeries, r.store+"/"+backups.SeriesOf(&v))
	}
	return x, nil
}

// notTaken says what a snapshot waits for.
func notTaken(x *v1alpha1.Snapshot) error {
	if c := meta.FindStatusCondition(x.Status.Conditions, v1alpha1.ConditionReady); c != nil {
		return status.Errorf(codes.Unavailable, "snapshot %s of volume %s is not taken yet: %s: %s", x.Name, x.Spec.Volume, c.Reason, c.Message)
	}
	return status.Errorf(codes.Unavailable, "the target of volume %s has not taken snapshot %s yet; see kubectl cask explain %[1]s", x.Spec.Volume, x.Name)
}

func (s *Server) deleteSnapshot(ctx context.Context, x *v1alpha1.Snapshot) error {
	return fromAPI(client.IgnoreNotFound(s.opt.Client.Delete(ctx, x, client.Preconditions{UID: &x.UID})), "delete snapshot "+x.Name)
}

// taken waits until a snapshot is taken. One that is refused is deleted again: after a final
// error, Kubernetes forgets it.
func (s *Server) taken(ctx context.Context, x *v1alpha1.Snapshot) error {
	if x.DeletionTimestamp != nil {
		return refuseDeleted(x)
	}
	err := s.until(ctx, s.opt.PublishTimeout, func(ctx context.Context) (bool, error) {
		if err := s.opt.Client.Get(ctx, client.ObjectKeyFromObject(x), x); err != nil {
			return false, fromAPI(err, "get snapshot "+x.Name)
		}
		return x.Taken() || refusal(x) != nil, nil
	})
	switch {
	case refusal(x) != nil:
		return cmp.Or(s.deleteSnapshot(ctx, x), refusal(x))
	case errors.Is(err, errNotYet):
		return notTaken(x)
	}
	return err
}

// shown is a snapshot that was taken.
func shown(x *v1alpha1.Snapshot) *csi.Snapshot {
	out := &csi.Snapshot{SnapshotId: x.Handle(), SourceVolumeId: x.Spec.Volume, ReadyToUse: true, GroupSnapshotId: x.Labels[v1alpha1.LabelGroup]}
	if x.Status.Size != nil {
		out.SizeBytes = x.Status.Size.Value()
	}
	if x.Status.TakenAt != nil {
		out.CreationTime = timestamppb.New(x.Status.TakenAt.Time)
	}
	return out
}

// DeleteSnapshot deletes a Snapshot. Its target drops it as soon as it can.
func (s *Server) DeleteSnapshot(ctx context.Context, q *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if q.GetSnapshotId() == "" {
		return nil, invalid("a snapshot ID is required")
	}
	if backups.IsID(q.GetSnapshotId()) {
		return &csi.DeleteSnapshotResponse{}, s.deleteBackup(ctx, q.GetSnapshotId())
	}
	x, err := s.snapshot(ctx, q.GetSnapshotId())
	if status.Code(err) == codes.NotFound {
		return &csi.DeleteSnapshotResponse{}, s.deleteUnready(ctx, q.GetSnapshotId())
	}
	if err != nil {
		return nil, err
	}
	if x.Spec.Group != nil {
		return nil, invalid("snapshot %s is part of group %s; delete the group", q.GetSnapshotId(), x.Labels[v1alpha1.LabelGroup])
	}
	if err := s.deleteSnapshot(ctx, x); err != nil {
		return nil, err
	}
	return &csi.DeleteSnapshotResponse{}, nil
}

// deleteUnready deletes the Snapshot that had an ID before its Volume was lost, recovered or revived.
// Kubernetes does not ask again, and the object would keep the volume's data forever.
func (s *Server) deleteUnready(ctx context.Context, id string) error {
	var all v1alpha1.SnapshotList
	if err := s.opt.Client.List(ctx, &all); err != nil {
		return fromAPI(err, "list snapshots")
	}
	for i := range all.Items {
		x := &all.Items[i]
		if x.Annotations[v1alpha1.AnnotationHandle] == id && x.Spec.Group == nil && x.Annotations[v1alpha1.AnnotationTemporary] == "" && !x.ForBackup() && x.DeletionTimestamp == nil {
			return s.deleteSnapshot(ctx, x)
		}
	}
	return nil
}

// snapshot finds the Snapshot of an ID.
func (s *Server) snapshot(ctx context.Context, id string) (*v1alpha1.Snapshot, error) {
	all, err := s.snapshots(ctx)
	if err != nil {
		return nil, err
	}
	for i := range all {
		if all[i].Handle() == id {
			return &all[i], nil
		}
	}
	return nil, status.Errorf(codes.NotFound, "snapshot %s does not exist", id)
}

// snapshots are all that were taken and not deleted, without those for clones and backups.
func (s *Server) snapshots(ctx context.Context) ([]v1alpha1.Snapshot, error) {
	var all v1alpha1.SnapshotList
	if err := s.opt.Client.List(ctx, &all); err != nil {
		return nil, fromAPI(err, "list snapshots")
	}
	var out []v1alpha1.Snapshot
	for _, x := range all.Items {
		if x.Taken() && x.DeletionTimestamp == nil && x.Annotations[v1alpha1.AnnotationTemporary] == "" && !x.ForBackup() {
			out = append(out, x)
		}
	}
	return out, nil
}

// GetSnapshot tells one snapshot.
func (s *Server) GetSnapshot(ctx context.Context, q *csi.GetSnapshotRequest) (*csi.GetSnapshotResponse, error) {
	if q.GetSnapshotId() == "" {
		return nil, invalid("a snapshot ID is required")
	}
	x, err := s.describeSnapshot(ctx, q.GetSnapshotId())
	if err != nil {
		return nil, err
	}
	return &csi.GetSnapshotResponse{Snapshot: x}, nil
}

func (s *Server) describeSnapshot(ctx context.Context, id string) (*csi.Snapshot, error) {
	if backups.IsID(id) {
		b, err := s.backup(ctx, id)
		if err != nil {
			return nil, err
		}
		return shownBackup(b), nil
	}
	x, err := s.snapshot(ctx, id)
	if err != nil {
		return nil, err
	}
	return shown(x), nil
}

// ListSnapshots tells snapshots and backups by name, in pages when asked so. What does not exist
// is an empty list.
func (s *Server) ListSnapshots(ctx context.Context, q *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	all, err := s.selectSnapshots(ctx, q.GetSnapshotId())
	if err != nil {
		return nil, err
	}
	if volume := q.GetSourceVolumeId(); volume != "" {
		all = slices.DeleteFunc(all, func(x listedSnapshot) bool { return x.shown.GetSourceVolumeId() != volume })
	}
	part, next, err := page(all, q, func(x listedSnapshot) string { return x.name })
	if err != nil {
		return nil, err
	}
	r := &csi.ListSnapshotsResponse{NextToken: next}
	for _, x := range part {
		r.Entries = append(r.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: x.shown})
	}
	return r, nil
}

// listedSnapshot is a Snapshot or a Backup, with the name of its object.
type listedSnapshot struct {
	name  string
	shown *csi.Snapshot
}

// selectSnapshots returns the one with an ID, or all that this cluster has made.
func (s *Server) selectSnapshots(ctx context.Context, id string) (all []listedSnapshot, err error) {
	if id != "" {
		x, err := s.describeSnapshot(ctx, id)
		if status.Code(err) == codes.NotFound {
			return nil, nil
		}
		return []listedSnapshot{{id, x}}, err
	}
	local, err := s.snapshots(ctx)
	if err != nil {
		return nil, err
	}
	for i := range local {
		all = append(all, listedSnapshot{local[i].Name, shown(&local[i])})
	}
	stored, err := s.listBackups(ctx)
	for i := range stored {
		if b := &stored[i]; !b.Imported() && b.Reason() != v1alpha1.ReasonAbandoned {
			all = append(all, listedSnapshot{b.Name, shownBackup(b)})
		}
	}
	return all, err
}
