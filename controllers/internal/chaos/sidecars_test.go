package chaos

import (
	"maps"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/csi/controller"
)

const (
	provisionerFinalizer = "external-provisioner.volume.kubernetes.io/finalizer"
	retryTime            = 150 * time.Millisecond // between two calls for one volume
)

var capability = &csi.VolumeCapability{
	AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
	AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
}

// sidecars is the pod of the CSI controller, with all that a restart forgets.
type sidecars struct {
	server     *controller.Server
	inProgress map[string]*corev1.PersistentVolumeClaim // by volume; also claims that are deleted since
	called     map[string]time.Time
}

// restartCSI starts a CSI controller that never waits: a call in flight is one that is repeated.
func (w *world) restartCSI() {
	c, err := client.New(w.as("cask-csi-controller"), client.Options{Scheme: controllers.Scheme()})
	w.must(err)
	w.sidecars = &sidecars{inProgress: map[string]*corev1.PersistentVolumeClaim{}, called: map[string]time.Time{},
		server: controller.New(controller.Options{Client: c, Log: quiet,
			PlacementTimeout: time.Millisecond, PublishTimeout: time.Millisecond, DeleteTimeout: time.Millisecond})}
}

// due reports whether it is time for the next call about a volume.
func (s *sidecars) due(volume string) bool {
	if time.Since(s.called[volume]) < retryTime {
		return false
	}
	s.called[volume] = time.Now()
	return true
}

func (w *world) stepProvisioner() {
	s := w.sidecars
	for _, claim := range list(w, &corev1.PersistentVolumeClaimList{}).Items {
		name := "pvc-" + string(claim.UID)
		if claim.Spec.VolumeName == "" && claim.DeletionTimestamp == nil && !w.find("", name, &corev1.PersistentVolume{}) {
			s.inProgress[name] = &claim
		}
	}
	for name, claim := range s.inProgress {
		if s.due(name) && w.provision(name, claim) {
			delete(s.inProgress, name)
		}
	}
	for _, pv := range list(w, &corev1.PersistentVolumeList{}).Items {
		w.reclaim(&pv)
	}
}

// provision reports whether the request has a final result.
func (w *world) provision(name string, claim *corev1.PersistentVolumeClaim) bool {
	var class storagev1.StorageClass
	if !w.find("", *claim.Spec.StorageClassName, &class) {
		return false
	}
	parameters := map[string]string{"csi.storage.k8s.io/pvc/namespace": claim.Namespace, "csi.storage.k8s.io/pvc/name": claim.Name, "csi.storage.k8s.io/pv/name": name}
	maps.Copy(parameters, class.Parameters)
	_, err := w.sidecars.server.CreateVolume(w.Context(), &csi.CreateVolumeRequest{Name: name, Parameters: parameters,
		CapacityRange: &csi.CapacityRange{RequiredBytes: claimSize}, VolumeCapabilities: []*csi.VolumeCapability{capabilityOf(claim)}})
	if code := status.Code(err); err != nil {
		return code != codes.Unavailable && code != codes.Aborted && code != codes.ResourceExhausted
	}
	w.must(client.IgnoreAlreadyExists(w.api.Create(w.Context(), &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Finalizers: []string{provisionerFinalizer},
			Annotations: map[string]string{"pv.kubernetes.io/provisioned-by": v1alpha1.DriverName}},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: claim.Spec.Resources.Requests, AccessModes: claim.Spec.AccessModes, VolumeMode: claim.Spec.VolumeMode, StorageClassName: class.Name,
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
			PersistentVolumeSource:        corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: name}},
			ClaimRef:                      &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
		},
	})))
	return true
}

// reclaim deletes the volume of a released PersistentVolume, if its policy says so.
func (w *world) reclaim(pv *corev1.PersistentVolume) {
	if pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
		if controllerutil.RemoveFinalizer(pv, provisionerFinalizer) {
			_ = w.api.Update(w.Context(), pv)
		}
		return
	}
	if pv.DeletionTimestamp == nil && controllerutil.AddFinalizer(pv, provisionerFinalizer) {
		_ = w.api.Update(w.Context(), pv)
	}
	if pv.Status.Phase != corev1.VolumeReleased || !w.sidecars.due(pv.Name) {
		return
	}
	if _, err := w.sidecars.server.DeleteVolume(w.Context(), &csi.DeleteVolumeRequest{VolumeId: pv.Spec.CSI.VolumeHandle}); err == nil {
		w.remove(pv)
		w.patch(pv, `{"metadata":{"finalizers":null}}`)
	}
}
