package checks

import (
	"errors"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
	"github.com/cask-storage/cask/internal/rules/removal"
)

func TestListsShares(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		t.Fatal(err)
	}
	bound := func(handle string, policy corev1.PersistentVolumeReclaimPolicy) *corev1.PersistentVolume {
		p, _ := pv.Binding{Namespace: "shop", Name: handle, ReclaimPolicy: policy}.Objects(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: handle}})
		p.Status.Phase = corev1.VolumeBound
		return p
	}
	share := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: v1alpha1.VolumeSpec{Share: true, Attachment: &v1alpha1.VolumeAttachment{Node: "n1"},
		Clients: v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "n2"}}}, ShareAccess: v1alpha1.ShareAccess{SMBSecret: "people"}}}
	r := &reader{client: fake.NewClientBuilder().WithScheme(scheme).
		WithObjects(share, bound("v", "Delete"), bound(v1alpha1.DiskHandle("v"), "Retain"), bound(v1alpha1.DiskHandle("gone"), "Retain")).Build()}
	volumes, stray := r.listVolumes(t.Context())
	want := []removal.Volume{{Name: "v", InUse: true, Open: true, Nodes: []string{"n2"}, Claim: "shop/v"}}
	if !reflect.DeepEqual(volumes, want) || !reflect.DeepEqual(stray, []string{v1alpha1.DiskHandle("gone")}) {
		t.Errorf("%+v; stray %q", volumes, stray)
	}
}
