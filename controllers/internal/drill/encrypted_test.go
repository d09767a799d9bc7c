package drill

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// The live claim is encrypted by a VolumeAttributesClass. Its StorageClass is plain.
func TestDrillOfEncryptedClaimIsNotPlain(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), storagev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		t.Fatal(err)
	}
	c := fake.NewClientBuilder().WithScheme(scheme).WithObjects(
		&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "cask"}, Provisioner: v1alpha1.DriverName},
		&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: v1alpha1.VolumeSpec{AtRest: v1alpha1.AtRest{EncryptionAtRest: true}}}).Build()
	live := claim{name: "data", volume: "v", pvc: &corev1.PersistentVolumeClaim{
		Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: new("cask"), VolumeAttributesClassName: new("encrypted")}}}
	m := v1alpha1.DrillMember{Claim: live.name}
	blocker, err := (&Reconciler{Client: c, API: c}).readClass(t.Context(), &v1alpha1.Drill{}, live, &m)
	if err != nil {
		t.Fatal(err)
	}
	if restore := new(pass).buildClaim(m); blocker == nil && restore.Spec.VolumeAttributesClassName == nil {
		t.Errorf("the drill restores the data into the plain class %s, with the annotations %v", *restore.Spec.StorageClassName, restore.Annotations)
	}
}
