package controller

import (
	"context"
	"errors"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/target"
)

const restoredID = "backup:vault/old/point"

func (f backupFixture) restore(id, namespace string, size int64) error {
	q := createRequest(map[string]string{"csi.storage.k8s.io/pvc/namespace": namespace, "csi.storage.k8s.io/pvc/name": "data"})
	q.Name, q.CapacityRange = "pvc-new", &csi.CapacityRange{RequiredBytes: size}
	q.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: id}}}
	_, err := f.s.CreateVolume(f.Context(), q)
	return err
}

// In a cluster that has only the store, no Volume is created before the backup is known to fit, and
// no claim is bound before the target can read it.
func TestCreateVolumeFromBackup(t *testing.T) {
	f := newBackupFixture(t)
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}}
	f.add(claim)
	f.wantError(f.restore("backup:vault/old", "shop", 1<<30), codes.InvalidArgument, "backup:STORE/SERIES/POINT")
	f.wantError(f.restore("backup:other/old/point", "shop", 1<<30), codes.FailedPrecondition, "BackupStore other does not exist")
	f.wantError(f.restore(restoredID, "guest", 1<<30), codes.PermissionDenied, "spec.namespaces")
	f.wantError(f.restore(restoredID, "", 1<<30), codes.PermissionDenied)
	f.wantError(f.restore(restoredID, "shop", 1<<30), codes.FailedPrecondition, "spec.identitySecret")
	store, err := f.s.store(t.Context(), "vault")
	f.must(err)
	store.Spec.IdentitySecret = "key"
	f.must(f.api.Update(t.Context(), store))

	f.wantError(f.restore(restoredID, "shop", 1<<30), codes.Unavailable)
	f.report(f.allBackups()[0], v1alpha1.ReasonAbandoned)
	f.wantError(f.restore(restoredID, "shop", 1<<30), codes.NotFound)
	f.report(f.allBackups()[0], v1alpha1.ReasonStored)
	f.wantError(f.restore(restoredID, "shop", 1<<29), codes.OutOfRange, "request at least")
	var v v1alpha1.Volume
	f.wantError(f.s.get(t.Context(), "pvc-new", &v), codes.NotFound)

	f.wantError(f.restore(" Backup:Vault/old/point\n", "shop", 2<<30), codes.Unavailable)
	f.must(f.s.get(t.Context(), "pvc-new", &v))
	if v.RestoresFrom() != restoredID || v.Spec.Source.Size.Value() != 1<<30 || v.Annotations[v1alpha1.AnnotationUnused] != "" {
		t.Fatalf("source %+v, annotations %v", v.Spec.Source, v.Annotations)
	}
	f.must(f.api.Delete(t.Context(), store)) // later calls need only the Volume
	for _, step := range []struct {
		condition, reason string
		status            metav1.ConditionStatus
		code              codes.Code
		says              string
	}{
		{v1alpha1.ConditionPlaced, "Placed", metav1.ConditionTrue, codes.Unavailable, "has not reported"},
		{v1alpha1.ConditionPodsReady, "ImagePullBackOff", metav1.ConditionFalse, codes.Unavailable, "ImagePullBackOff"},
		{v1alpha1.ConditionSource, target.ReasonSourceKeyWrong, metav1.ConditionFalse, codes.Unavailable, "SourceKeyWrong: details"},
		{v1alpha1.ConditionSource, "Readable", metav1.ConditionTrue, codes.OK, ""},
		{v1alpha1.ConditionSource, target.ReasonSourceDamaged, metav1.ConditionFalse, codes.OK, ""},
		{v1alpha1.ConditionSource, target.ReasonSourceGone, metav1.ConditionFalse, codes.Unavailable, "SourceGone"},
	} {
		meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: step.condition, Status: step.status, Reason: step.reason, Message: "details"})
		f.must(f.api.Status().Update(t.Context(), &v))
		if err := f.restore(restoredID, "shop", 2<<30); step.code == codes.OK {
			f.wantError(err, step.code)
		} else {
			f.wantError(err, step.code, step.says)
		}
	}
	f.must(f.api.Delete(t.Context(), claim))
	f.wantError(f.restore(restoredID, "shop", 2<<30), codes.NotFound, "was deleted")
}

// A volume that cannot be read at the end of the wait does not count as restored.
func TestRestoreWhileTheAPIServerFails(t *testing.T) {
	f := newBackupFixture(t)
	f.s.opt.PlacementTimeout = 0
	f.s.opt.Client = interceptor.NewClient(f.api.(client.WithWatch), interceptor.Funcs{
		Get: func(context.Context, client.WithWatch, client.ObjectKey, client.Object, ...client.GetOption) error {
			return errors.New("connection refused")
		}})
	v := made(func(v *v1alpha1.Volume) { v.Spec.Source = &v1alpha1.VolumeSource{Snapshot: restoredID} })
	f.wantError(f.s.awaitBackupOpened(t.Context(), wanted{name: name}, v), codes.Unavailable)
}
