package controllers_test

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/apitest"
)

const sharedVolume = "files"

// shareWorld has one share. Its steps build on each other.
type shareWorld struct{ *world }

func TestShare(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: it starts an API server and the operator of its own")
	}
	w := shareWorld{newWorld(t)}
	w.node("node1", true)
	w.pool("pool", "node1")
	w.must(w.c.Create(t.Context(), &v1alpha1.Volume{
		ObjectMeta: metav1.ObjectMeta{Name: sharedVolume},
		Spec:       v1alpha1.VolumeSpec{Size: resource.MustParse("1Gi"), Replicas: 1, Authentication: v1alpha1.AuthenticationNodes, Share: true},
	}))
	w.answerSearch()
	w.checkUnused()
	w.checkFirstClient()
	w.checkAddressIsKept()
	w.checkOpening()
	w.checkOldRuntime()
	w.checkClosing()
	w.checkDeletion()
}

// answerSearch acts the IO container, which finds no extents of the volume.
func (w shareWorld) answerSearch() {
	w.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		var pool v1alpha1.StoragePool
		w.must(w.c.Get(w.Context(), client.ObjectKey{Name: "pool"}, &pool))
		pool.Status.Nodes[0].Search = &v1alpha1.ExtentSearch{Volumes: []string{w.get(sharedVolume).SearchKey()}}
		return w.c.Status().Update(w.Context(), &pool)
	}))
}

func shareKey(suffix string) client.ObjectKey {
	return client.ObjectKey{Namespace: v1alpha1.Namespace, Name: sharedVolume + suffix}
}

// await reads an object until it exists and matches.
func (w shareWorld) await(suffix string, o client.Object, matches func() bool) {
	w.Helper()
	w.eventually(sharedVolume+suffix, func() string {
		if err := w.c.Get(w.Context(), shareKey(suffix), o); err != nil {
			return err.Error()
		}
		if matches != nil && !matches() {
			return sprint(o)
		}
		return ""
	})
}

func (w shareWorld) awaitGone(suffix string, o client.Object) {
	w.Helper()
	w.eventually(sharedVolume+suffix+" is deleted", func() string {
		if err := w.c.Get(w.Context(), shareKey(suffix), o); !apierrors.IsNotFound(err) && o.GetDeletionTimestamp() == nil {
			return sprint(o)
		}
		return ""
	})
}

func (w shareWorld) editSpec(change func(*v1alpha1.VolumeSpec)) {
	w.Helper()
	v := w.get(sharedVolume)
	next := v.DeepCopy()
	change(&next.Spec)
	w.must(w.c.Patch(w.Context(), next, client.MergeFrom(v)))
}

func (w shareWorld) checkUnused() {
	var pv corev1.PersistentVolume
	var claim corev1.PersistentVolumeClaim
	var svc corev1.Service
	w.await("-share", &claim, nil)
	w.await("-share", &pv, func() bool { return pv.Spec.CSI.VolumeHandle == "files.xfs" && claim.Spec.VolumeName == pv.Name })
	w.await("-share", &svc, func() bool { return w.get(sharedVolume).Status.Share.Address == svc.Spec.ClusterIP+":4503" })
	w.deployments(2) // the target and the replica
}

func (w shareWorld) checkFirstClient() {
	w.editSpec(func(s *v1alpha1.VolumeSpec) {
		s.Clients = v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "node1", ID: "c1"}}}
	})
	w.condition(sharedVolume, v1alpha1.ConditionShared, "ShareStarting")
	var d appsv1.Deployment
	w.await("-share", &d, nil)
	pod := &corev1.Pod{ObjectMeta: d.Spec.Template.ObjectMeta, Spec: d.Spec.Template.Spec}
	pod.Namespace, pod.Name = d.Namespace, d.Name+"-1"
	w.must(w.c.Create(w.Context(), pod))
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	w.must(w.c.Status().Update(w.Context(), pod))
	w.condition(sharedVolume, v1alpha1.ConditionShared, "Serving")

	server, err := client.New(apitest.InPod(as(w.cfg, "cask-share"), pod.Name, "node1"), client.Options{Scheme: w.c.Scheme()})
	w.must(err)
	w.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		v := w.get(sharedVolume)
		v.Status.Share.Pod, v.Status.Share.Node, v.Status.Share.Clients = pod.Name, "node1", []string{"c1"}
		return server.Status().Update(w.Context(), v)
	}))
	// The share's pod has no peer key. Taken for a replica, it would keep the key optional.
	if c := meta.FindStatusCondition(w.get(sharedVolume).Status.Conditions, v1alpha1.ConditionPeers); c != nil && strings.Contains(c.Message, d.Name) {
		w.Errorf("the volume takes the share for its own: %v", c)
	}
}

func (w shareWorld) checkAddressIsKept() {
	var old, svc corev1.Service
	w.await("-share", &old, nil)
	w.must(w.c.Delete(w.Context(), &old))
	w.await("-share", &svc, func() bool { return svc.UID != old.UID && svc.Spec.ClusterIP == old.Spec.ClusterIP })
}

func (w shareWorld) checkOpening() {
	w.editSpec(func(s *v1alpha1.VolumeSpec) {
		s.ShareAccess = v1alpha1.ShareAccess{NFSAllow: []string{"192.0.2.0/24"}, ShareService: "NodePort"}
	})
	var svc corev1.Service
	w.await("-export", &svc, func() bool { return svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal })
	nodePort := svc.Spec.Ports[0].NodePort
	w.editSpec(func(s *v1alpha1.VolumeSpec) { s.SMBSecret = "accounts" })
	w.await("-export", &svc, func() bool { return len(svc.Spec.Ports) == 2 && svc.Spec.Ports[0].NodePort == nodePort })
	var d appsv1.Deployment
	w.await("-share", &d, func() bool {
		all := d.Spec.Template.Spec.Containers
		return len(all) == 2 && slices.Contains(all[0].Args, "--allow=192.0.2.0/24") && slices.Contains(all[1].Args, "--owner=1000:1000")
	})
	w.condition(sharedVolume, v1alpha1.ConditionShared, "SMBSecretMissing")
	w.editSpec(func(s *v1alpha1.VolumeSpec) { s.ShareService = "" })
	w.await("-export", &svc, func() bool { return svc.Spec.Type == corev1.ServiceTypeClusterIP })

	// As the Deployment controller would, which ends the turn of this update.
	d.Status = appsv1.DeploymentStatus{ObservedGeneration: d.Generation, Replicas: 1, UpdatedReplicas: 1, ReadyReplicas: 1, AvailableReplicas: 1}
	w.must(w.c.Status().Update(w.Context(), &d))
}

func (w shareWorld) checkOldRuntime() {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "old"}}
	node.Status.NodeInfo.ContainerRuntimeVersion = "containerd://1.6.20~ds1"
	w.must(w.c.Create(w.Context(), node))
	var d appsv1.Deployment
	w.await("-share", &d, func() bool {
		all := d.Spec.Template.Spec.Containers
		return all[0].SecurityContext.SeccompProfile != nil && all[1].SecurityContext.SeccompProfile == nil
	})
}

func (w shareWorld) checkClosing() {
	w.editSpec(func(s *v1alpha1.VolumeSpec) { s.Clients = nil }) // open, but no claim has it
	w.awaitGone("-share", &appsv1.Deployment{})
	w.must(w.c.Delete(w.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: sharedVolume + "-share-1"}}))
	var v v1alpha1.Volume
	w.eventually("the server is forgotten", func() string {
		v = *w.get(sharedVolume)
		if s := v.Status.Share; s.Address == "" || s.Clients != nil || meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionShared) != nil {
			return sprint(v.Status)
		}
		return ""
	})

	user := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: sharedVolume}, Spec: corev1.PersistentVolumeSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}, Capacity: corev1.ResourceList{corev1.ResourceStorage: v.Spec.Size},
		PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
		PersistentVolumeSource:        corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: sharedVolume}},
	}}
	user.Spec.ClaimRef = &corev1.ObjectReference{Namespace: v1alpha1.Namespace, Name: "of-user"}
	w.must(w.c.Create(w.Context(), &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: "of-user"},
		Spec: corev1.PersistentVolumeClaimSpec{AccessModes: user.Spec.AccessModes, Resources: corev1.VolumeResourceRequirements{Requests: user.Spec.Capacity}, VolumeName: user.Name}}))
	w.must(w.c.Create(w.Context(), user))
	user.Status.Phase = corev1.VolumeBound
	w.must(w.c.Status().Update(w.Context(), user))
	w.await("-share", &appsv1.Deployment{}, nil)
	user.Status.Phase = corev1.VolumeReleased
	w.must(w.c.Status().Update(w.Context(), user))
	w.awaitGone("-share", &appsv1.Deployment{})

	w.editSpec(func(s *v1alpha1.VolumeSpec) { s.ShareAccess = v1alpha1.ShareAccess{} })
	w.awaitGone("-export", &corev1.Service{})
}

// checkDeletion: the share's PersistentVolume has the policy Retain, and yet does not keep the Volume.
func (w shareWorld) checkDeletion() {
	w.must(w.c.Delete(w.Context(), w.get(sharedVolume)))
	w.condition(sharedVolume, v1alpha1.ConditionDeleting, v1alpha1.ReasonReleasingExtents)
	w.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		v := w.get(sharedVolume)
		v.Status.Replicas[0].Released = true
		return w.c.Status().Update(w.Context(), v)
	}))
	w.awaitGone("-share", &corev1.PersistentVolumeClaim{})
	w.awaitGone("-share", &corev1.PersistentVolume{})
}
