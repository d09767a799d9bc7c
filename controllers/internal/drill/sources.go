package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/settings"
)

const snapshotGroup = "snapshot.storage.k8s.io"

const (
	reasonNoBackup     = "NoBackup"
	reasonNoStore      = "NoStore"
	reasonNoPrivateKey = "NoPrivateKey"
	reasonInvalidClass = "InvalidClass"
	reasonOtherVolume  = "OtherVolume"
)

// readSources finds for each claim what to restore. The snapshots are unstructured and not cached,
// because a cluster may lack their CRDs.
func (r *Reconciler) readSources(ctx context.Context, s *state, claims []claim) error {
	var snapshots unstructured.UnstructuredList
	snapshots.SetGroupVersionKind(schema.GroupVersionKind{Group: snapshotGroup, Version: "v1", Kind: "VolumeSnapshotList"})
	if err := r.API.List(ctx, &snapshots, client.InNamespace(s.key.Namespace)); err != nil {
		return fmt.Errorf("list VolumeSnapshots: %w", err)
	}
	s.sources = map[string]source{}
	for _, c := range claims {
		var from source
		var err error
		if from.blocker, err = r.readBackup(ctx, findSnapshot(snapshots.Items, s.policy, c), &from.member); from.blocker == nil && err == nil {
			from.blocker, err = r.checkStore(ctx, *s, from.member)
		}
		if from.blocker == nil && err == nil {
			from.blocker, err = r.readClass(ctx, s.policy.Spec.Drill, c, &from.member)
		}
		if err != nil {
			return fmt.Errorf("find the backup of claim %s: %w", c.name, err)
		}
		if from.blocker != nil {
			from.blocker.message = "claim " + c.name + ": " + from.blocker.message
		}
		s.sources[c.name] = from
	}
	return nil
}

func text(o *unstructured.Unstructured, path ...string) string {
	value, _, _ := unstructured.NestedString(o.Object, path...)
	return value
}

// findSnapshot returns the last good VolumeSnapshot of a claim, or nil. The snapshot controller
// makes a group the owner of its members.
func findSnapshot(all []unstructured.Unstructured, policy *v1alpha1.ProtectionPolicy, c claim) *unstructured.Unstructured {
	isGroup := func(o metav1.OwnerReference) bool { return o.Kind == "VolumeGroupSnapshot" && o.Name == c.lastGood }
	for i := range all {
		x := &all[i]
		matches := x.GetName() == c.lastGood
		if policy.Spec.Together {
			matches = slices.ContainsFunc(x.GetOwnerReferences(), isGroup) && text(x, "spec", "source", "persistentVolumeClaimName") == c.name
		}
		if matches && x.GetDeletionTimestamp() == nil {
			return x
		}
	}
	return nil
}

func (r *Reconciler) readBackup(ctx context.Context, x *unstructured.Unstructured, m *v1alpha1.DrillMember) (*verdict, error) {
	if x == nil || text(x, "status", "boundVolumeSnapshotContentName") == "" {
		return giveUp(reasonNoBackup, "it has no VolumeSnapshot that is ready"), nil
	}
	content := new(unstructured.Unstructured)
	content.SetGroupVersionKind(x.GroupVersionKind().GroupVersion().WithKind("VolumeSnapshotContent"))
	if err := r.API.Get(ctx, client.ObjectKey{Name: text(x, "status", "boundVolumeSnapshotContentName")}, content); client.IgnoreNotFound(err) != nil {
		return nil, err
	}
	id, err := backups.ParseID(text(content, "status", "snapshotHandle"))
	if err != nil || text(content, "spec", "volumeSnapshotRef", "uid") != string(x.GetUID()) {
		return giveUp(reasonNoBackup, "VolumeSnapshot %s is no backup; drills need a className whose class has the parameter store", x.GetName()), nil //nolint:nilerr // it is the verdict
	}
	size, sizeErr := resource.ParseQuantity(text(x, "status", "restoreSize"))
	takenAt, timeErr := time.Parse(time.RFC3339, text(x, "status", "creationTime"))
	if sizeErr != nil || timeErr != nil {
		return giveUp(reasonNoBackup, "VolumeSnapshot %s has no size or time yet", x.GetName()), nil //nolint:nilerr // it is the verdict
	}
	m.Snapshot, m.Backup, m.Size, m.TakenAt = x.GetName(), id.String(), size.Value(), metav1.NewTime(takenAt)
	return nil, nil
}

// checkStore leaves it to the restore to find out whether the private key fits.
func (r *Reconciler) checkStore(ctx context.Context, s state, m v1alpha1.DrillMember) (*verdict, error) {
	store := s.storeOf(m)
	if store == nil {
		return giveUp(reasonNoStore, "the BackupStore of %s does not exist", m.Backup), nil
	}
	if err := backups.CheckNamespace(store, s.key.Namespace); err != nil {
		return giveUp(reasonNoStore, "%v", err), nil
	}
	var secret corev1.Secret
	if name := store.Spec.IdentitySecret; name != "" {
		if err := r.API.Get(ctx, client.ObjectKey{Namespace: s.settings.Namespace, Name: name}, &secret); client.IgnoreNotFound(err) != nil {
			return nil, err
		}
	}
	if len(secret.Data) == 0 {
		return giveUp(reasonNoPrivateKey, "BackupStore %s has no private key; an administrator can name a Secret with the key %s in its spec.identitySecret",
			store.Name, v1alpha1.KeyIdentity), nil
	}
	return nil, nil
}

func (r *Reconciler) readClass(ctx context.Context, spec *v1alpha1.Drill, c claim, m *v1alpha1.DrillMember) (*verdict, error) {
	m.StorageClass = cmp.Or(spec.StorageClassName, storagehelpers.GetPersistentVolumeClaimClass(c.pvc))
	m.Block = ptr.Deref(c.pvc.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock
	class, err := lookup.Find[storagev1.StorageClass](ctx, r.Client, client.ObjectKey{Name: m.StorageClass})
	if class == nil || class.Provisioner != v1alpha1.DriverName {
		return giveUp(reasonInvalidClass, "%q is no StorageClass of Cask; name one in spec.drill.storageClassName", m.StorageClass), err
	}
	live, err := lookup.Find[v1alpha1.Volume](ctx, r.Client, client.ObjectKey{Name: c.volume})
	if err != nil {
		return nil, err
	}
	if restored, _, _ := settings.Parse(class.Parameters, nil); live != nil && live.Spec.EncryptionAtRest && !restored.EncryptionAtRest {
		return giveUp(reasonInvalidClass, "the live volume is encrypted, and StorageClass %s would not be; name one with encryptionAtRest in spec.drill.storageClassName", class.Name), nil
	}
	if ptr.Deref(class.VolumeBindingMode, "") != storagev1.VolumeBindingWaitForFirstConsumer {
		return r.checkNoFreePV(ctx, class.Name)
	}
	if m.Node = chooseNode(live); m.Node == "" {
		return giveUp(reasonInvalidClass, "StorageClass %s needs a node, and the live volume is on none; name a class with volumeBindingMode Immediate", class.Name), nil
	}
	return nil, nil
}

// checkNoFreePV: Kubernetes binds a claim to a free PersistentVolume whatever its dataSource is, and
// the end of the drill would release that volume.
func (r *Reconciler) checkNoFreePV(ctx context.Context, class string) (*verdict, error) {
	var all corev1.PersistentVolumeList
	if err := r.Client.List(ctx, &all, client.UnsafeDisableDeepCopy); err != nil {
		return nil, err
	}
	for i := range all.Items {
		if p := &all.Items[i]; p.Spec.ClaimRef == nil && storagehelpers.GetPersistentVolumeClass(p) == class {
			return giveUp(reasonOtherVolume, "the temporary claim could be bound to the free PersistentVolume %s; name another class in spec.drill.storageClassName", p.Name), nil
		}
	}
	return nil, nil
}

// chooseNode prefers the node that uses the live volume, because the driver is known to run there.
func chooseNode(live *v1alpha1.Volume) string {
	switch {
	case live == nil:
		return ""
	case live.Spec.Attachment != nil:
		return live.Spec.Attachment.Node
	}
	if i := slices.IndexFunc(live.Status.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.State == v1alpha1.ReplicaInSync }); i >= 0 {
		return live.Status.Replicas[i].Node
	}
	return live.Spec.PreferredNode
}
