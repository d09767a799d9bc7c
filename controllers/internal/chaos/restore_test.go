package chaos

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// restoreObjects loses the Volume, the PersistentVolume and the claim of an application while its
// extents stay, and creates them again from a backup without status. It returns the
// application and the node of one extent, or nil if there is nothing to restore.
func (w *world) restoreObjects(editBackup func(*v1alpha1.Volume)) (*app, *node) {
	a := w.anyClaim()
	v, pv, claim := &v1alpha1.Volume{}, &corev1.PersistentVolume{}, &corev1.PersistentVolumeClaim{}
	if a == nil || !w.find(appSpace, a.claim, claim) || !w.find("", a.volume, pv) {
		return nil, nil
	}
	w.note("the objects of %s are lost", a.claim)
	w.awaitStop(a)
	w.must(w.api.Get(w.Context(), client.ObjectKey{Name: a.volume}, v))
	n := w.node(pick(w, v.Status.Replicas...).Node)
	editBackup(v)
	w.loseObjects(a)

	w.note("the objects of %s are restored without status", a.claim)
	v.Status, pv.Status, claim.Status = v1alpha1.VolumeStatus{}, corev1.PersistentVolumeStatus{}, corev1.PersistentVolumeClaimStatus{}
	pv.Spec.ClaimRef.UID, pv.Spec.ClaimRef.ResourceVersion = "", ""
	delete(claim.Annotations, "pv.kubernetes.io/bind-completed")
	delete(v.Annotations, v1alpha1.AnnotationReplace)
	for _, m := range []*metav1.ObjectMeta{&v.ObjectMeta, &pv.ObjectMeta, &claim.ObjectMeta} {
		*m = metav1.ObjectMeta{Namespace: m.Namespace, Name: m.Name, Labels: m.Labels, Annotations: m.Annotations}
	}
	for _, o := range pick(w, []client.Object{v, pv, claim}, []client.Object{pv, claim, v}) {
		w.must(w.api.Create(w.Context(), o))
		w.step()
	}
	a.runs = true
	return a, n
}

func (w *world) restoreCurrentBackup() { w.restoreObjects(func(*v1alpha1.Volume) {}) }

// restoreBeforeDrain waits until the nodes have their guards again, which were removed with the Volume.
func (w *world) restoreBeforeDrain() {
	a, _ := w.restoreObjects(func(*v1alpha1.Volume) {})
	if a == nil {
		return
	}
	var v v1alpha1.Volume
	w.await("the extents are not adopted", func() string {
		if !w.find("", a.volume, &v) || len(v.Status.Replicas) == 0 {
			return "the volume says " + complaints(&v)
		}
		return ""
	})
	for _, r := range v.Status.Replicas {
		w.awaitGuard(w.node(r.Node))
	}
}

// restoreOldBackup restores a backup that knows of a node which is gone. The node of an extent is
// drained while the volume waits for a person.
func (w *world) restoreOldBackup() {
	a, n := w.restoreObjects(func(v *v1alpha1.Volume) {
		v.Annotations[v1alpha1.AnnotationReplicas] = `{"next":0,"replicas":[{"id":"r0","node":"gone","pool":"default"}]}`
	})
	if a == nil {
		return
	}
	w.await("a missing node is not reported", func() string {
		var v v1alpha1.Volume
		if !w.find("", a.volume, &v) || findAdoptChoice(&v) == "" {
			return "the volume says " + complaints(&v)
		}
		return ""
	})
	w.awaitGuard(n)
	w.addNode()
	w.markNode(n, corev1.TaintNodeUnschedulable)
	d, personComes := w.beginDrain(n), time.Now().Add(time.Second)
	for ; time.Now().Before(personComes); w.step() {
		if w.continueDrain(d) {
			return
		}
	}
	w.finishDrains(d)
}

// awaitGuard waits for the drain guard of a node: Kubernetes lets no budget hold a pod that has not started.
func (w *world) awaitGuard(n *node) {
	w.await("a node with data has no drain guard", func() string {
		var guard appsv1.Deployment // not its pod, which outlasts it for a moment
		if w.api.Get(w.Context(), client.ObjectKey{Namespace: v1alpha1.Namespace, Name: resources.GuardName(n.name)}, &guard) != nil || guard.Status.ReadyReplicas == 0 {
			return "none runs on " + n.name
		}
		return ""
	})
}

// findAdoptChoice returns the value in the command with which a person gives up a missing node.
func findAdoptChoice(v *v1alpha1.Volume) string {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
	if c == nil || !strings.Contains(c.Message, "which is missing from the cluster") {
		return ""
	}
	_, choice, _ := strings.Cut(c.Message, v1alpha1.AnnotationAdopt+"=")
	return choice
}

// loseObjects removes the objects while the operator is down, so that it releases nothing.
func (w *world) loseObjects(a *app) {
	if w.stopOperator != nil {
		w.stopOperator()
	}
	w.setPolicy(a, corev1.PersistentVolumeReclaimRetain)
	name := metav1.ObjectMeta{Name: a.volume}
	objects := []client.Object{&v1alpha1.Volume{ObjectMeta: name}, claimObject(a.claim), &corev1.PersistentVolume{ObjectMeta: name}}
	for _, o := range objects {
		w.remove(o)
		w.patch(o, `{"metadata":{"finalizers":null}}`)
	}
	w.startOperator()
	w.await("the objects do not go", func() string {
		exists := func(o client.Object) bool { return w.find(o.GetNamespace(), o.GetName(), o) }
		if slices.ContainsFunc(objects, exists) || len(w.deployments(a.volume))+len(list(w, &corev1.PodList{}, ofVolume(a.volume)).Items) > 0 {
			return "some of " + a.claim + " are left"
		}
		return ""
	})
}
