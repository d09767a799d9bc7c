package controller

import (
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/pv"
)

func keptForADay(v *v1alpha1.Volume) { v.Spec.KeepDeleted = &metav1.Duration{Duration: 24 * time.Hour} }

func pvInPhase(phase corev1.PersistentVolumePhase) *corev1.PersistentVolume {
	p, _ := pv.Binding{Namespace: "shop", Name: "data", VolumeMode: corev1.PersistentVolumeBlock, ReclaimPolicy: corev1.PersistentVolumeReclaimDelete}.Objects(made(nil))
	p.Status.Phase = phase
	return p
}

func TestDeleteMovesToTheBin(t *testing.T) {
	f := newFixture(t, append(nodes(), pvInPhase(corev1.VolumeReleased), made(func(v *v1alpha1.Volume) {
		keptForADay(v)
		v.Spec.Initiators = []string{"iqn.2026-01.x:a"}
	}))...)
	for range 2 {
		_, err := f.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: name})
		f.wantError(err, codes.OK)
	}
	v, exists := f.volume()
	if b := pv.BindingOf(&v); !exists || !bin.Holds(&v) || v.InUse() || v.Spec.Claim != "shop/data" || b == nil || b.VolumeMode != corev1.PersistentVolumeBlock {
		t.Fatalf("the volume is %+v", v)
	}
	_, err := f.ControllerPublishVolume(t.Context(), publishRequest("a"))
	f.wantError(err, codes.NotFound, "undelete")
	_, err = f.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "late", SourceVolumeId: name})
	f.wantError(err, codes.NotFound)
	_, err = f.CreateVolume(t.Context(), createRequest(nil))
	f.wantError(err, codes.AlreadyExists, "recycle bin")
	if all, err := f.ListVolumes(t.Context(), &csi.ListVolumesRequest{}); err != nil || len(all.GetEntries()) > 0 {
		t.Errorf("ListVolumes gives %v, %v", all, err)
	}
	if bin.TakeOut(&v, "shop/data"); len(v.Spec.Initiators) != 1 {
		t.Errorf("after an undelete the initiators are %v", v.Spec.Initiators)
	}
}

// TestLateDelete: the provisioner repeats a call after the volume has been undeleted.
func TestLateDelete(t *testing.T) {
	for _, phase := range []corev1.PersistentVolumePhase{corev1.VolumePending, corev1.VolumeAvailable, corev1.VolumeBound} {
		f := newFixture(t, pvInPhase(phase), made(keptForADay))
		_, err := f.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: name})
		f.wantError(err, codes.FailedPrecondition, "is kept")
		if v, exists := f.volume(); !exists || v.InBin() {
			t.Errorf("%s: the volume is deleted", phase)
		}
	}
}

func TestSkipBin(t *testing.T) {
	for value, want := range map[string]string{"true": "skips", " True ": "skips", "false": "keeps", "please": "refused"} {
		f := newFixture(t, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", Annotations: map[string]string{v1alpha1.AnnotationSkipBin: value}}})
		_, err := f.CreateVolume(t.Context(), createRequest(map[string]string{"keepDeleted": "1h", "csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": "data"}))
		v, exists := f.volume()
		if exists != (want != "refused") || (v.Spec.KeepDeleted != nil) != (want == "keeps") {
			t.Errorf("%q: keepDeleted %v, %v; want %s", value, v.Spec.KeepDeleted, err, want)
		}
	}
}

func TestCapacityCountsTheBin(t *testing.T) {
	deleted := made(func(v *v1alpha1.Volume) {
		keptForADay(v)
		v.Status.Replicas = []v1alpha1.VolumeReplica{{ID: "r0", Node: "a", Pool: "default"}}
		bin.Put(v, nil, time.Now())
		meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionDeleting, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonInRecycleBin})
	})
	snapshot := &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: "one"}, Spec: v1alpha1.SnapshotSpec{Volume: name}}
	for what, c := range map[string]struct {
		available string
		objects   []client.Object
		fits      bool
	}{
		"in the bin":         {"1Mi", []client.Object{deleted}, true},
		"kept by a snapshot": {"1Mi", []client.Object{deleted, snapshot}, false},
		"reserved too much":  {"0", []client.Object{deleted}, false},
	} {
		pool := &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
		pool.Status.Nodes = []v1alpha1.PoolNode{{Name: "a", Ready: true, Available: resource.MustParse(c.available)}}
		got, err := newFixture(t, append(c.objects, pool)...).GetCapacity(t.Context(), &csi.GetCapacityRequest{Parameters: map[string]string{"replicas": "1"}})
		if err != nil || (got.GetAvailableCapacity() >= 1<<30) != c.fits {
			t.Errorf("%s: %v, %v", what, got, err)
		}
	}
}
