package chaos

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// drain is the removal of one node.
type drain struct {
	node *node
	pods []corev1.Pod // listed once, as kubectl does
}

// removalTaints are those of the tools that evict without a cordon.
var removalTaints = []string{"eks.amazonaws.com/nodegroup", "karpenter.sh/disrupted", "ToBeDeletedByClusterAutoscaler"}

// replaceNode replaces the node of some replica, whose pod may not work at that time.
func (w *world) replaceNode() {
	_, v := w.anyVolume()
	r := pick(w, v.Status.Replicas...)
	if phase := pick(w, "", corev1.PodPending, corev1.PodRunning); phase != "" {
		w.breakReplica(v.Name, r.ID, phase)
	}
	taint := pick(w, corev1.TaintNodeUnschedulable, pick(w, removalTaints...), pick(w, removalTaints...))
	w.replaceNodes(taint, pick(w, []*node{w.node(r.Node)}, []*node{w.node(r.Node)}, slices.Clone(w.nodes)))
}

// upgradeNodes replaces all nodes while every second application is scaled down.
func (w *world) upgradeNodes() {
	odd := w.rng.IntN(2)
	for i, a := range w.apps {
		if a.runs = i%2 == odd && !a.retained; !a.runs {
			w.note("%s is scaled down", a.claim)
			w.awaitStop(a)
		}
	}
	w.replaceNodes(corev1.TaintNodeUnschedulable, slices.Clone(w.nodes))
}

// replaceNodes drains and deletes nodes: one after the other without a pause, or all at once.
func (w *world) replaceNodes(taint string, old []*node) {
	for batch := range slices.Chunk(old, pick(w, 1, nodeCount)) {
		for range batch {
			w.addNode()
		}
		w.operate(w.bounceOperator, w.bounceCSI, w.toggleApp, w.deleteObject, w.editObject)
		var drains []*drain
		for _, n := range batch {
			w.markNode(n, taint)
			drains = append(drains, w.beginDrain(n))
		}
		w.finishDrains(drains...)
	}
}

// drainUnprotected drains the node of a replica that has lost its pod or its budget. The operator
// is down until the drain has begun. It takes the volume with the fewest replicas.
func (w *world) drainUnprotected(lose func(v *v1alpha1.Volume, deployment string)) {
	w.awaitService()
	v := new(slices.MinFunc(list(w, &v1alpha1.VolumeList{}).Items, func(a, b v1alpha1.Volume) int {
		return cmp.Or(w.countCopies(&a)-w.countCopies(&b), cmp.Compare(a.Spec.Claim, b.Spec.Claim))
	}))
	r := pick(w, v.Status.Replicas...)
	w.addNode()
	w.pauseOperator(time.Hour)
	w.markNode(w.node(r.Node), pick(w, corev1.TaintNodeUnschedulable, pick(w, removalTaints...)))
	lose(v, v.Name+"-rep-"+r.ID)
	w.operatorBack = time.Now().Add(time.Second)
	w.finishDrains(w.beginDrain(w.node(r.Node)))
}

// countCopies is the number of replicas of a wanted volume, and higher than that for others.
func (w *world) countCopies(v *v1alpha1.Volume) int {
	if !slices.ContainsFunc(w.apps, func(a *app) bool { return a.volume == v.Name }) {
		return math.MaxInt16
	}
	return len(v.Status.Replicas)
}

func (w *world) loseBudget(v *v1alpha1.Volume, _ string) {
	w.note("the budget of %s is deleted", v.Name)
	w.remove(&policyv1.PodDisruptionBudget{ObjectMeta: system(v.Name)})
}

// losePod deletes a replica's pod, or its Deployment too, and waits until the node has none of its pods.
func (w *world) losePod(v *v1alpha1.Volume, deployment string) {
	if w.rng.IntN(2) == 0 {
		w.note("the Deployment %s is deleted", deployment)
		w.remove(&appsv1.Deployment{ObjectMeta: system(deployment)})
	}
	w.deletePodsOf(deployment)
	w.await("a deleted pod stays", func() string {
		for _, pod := range list(w, &corev1.PodList{}, ofVolume(v.Name)).Items {
			own := v.Name+"-rep-"+pod.Labels[v1alpha1.LabelReplica] == deployment
			if own && pod.Spec.NodeName != "" && len(pod.Finalizers) == 0 {
				return pod.Name + " is on its node"
			}
		}
		return ""
	})
}

// finishDrains evicts until the nodes are deleted. A person follows the advice of conditions meanwhile.
func (w *world) finishDrains(drains ...*drain) {
	w.await("a drain does not end", func() string {
		for _, a := range w.apps {
			if v := new(v1alpha1.Volume); a.volume != "" && w.find("", a.volume, v) {
				w.followAdvice(a, v)
			}
		}
		if drains = slices.DeleteFunc(drains, w.continueDrain); len(drains) > 0 {
			return fmt.Sprintf("%s still has the pod %s", drains[0].node.name, drains[0].pods[0].Name)
		}
		return ""
	})
}

// breakReplica gives a replica a pod that does not work for a while, and waits until the volume says so.
func (w *world) breakReplica(volume, id string, phase corev1.PodPhase) {
	name := volume + "-rep-" + id
	w.note("new pods of %s stay %s and not ready", name, phase)
	w.troubles[name] = trouble{phase, time.Now().Add(time.Hour)}
	w.deletePodsOf(name)
	var broken corev1.Pod
	w.await("a replica's trouble is not reported", func() string {
		var v v1alpha1.Volume
		w.find("", volume, &v)
		reported := w.stopOperator != nil && meta.IsStatusConditionFalse(v.Status.Conditions, v1alpha1.ConditionPodsReady)
		for _, broken = range list(w, &corev1.PodList{}, ofVolume(volume)).Items {
			scheduled := broken.Labels[v1alpha1.LabelReplica] == id && broken.Spec.NodeName != "" && broken.DeletionTimestamp == nil
			if scheduled && !podReady(&broken) && reported {
				return ""
			}
		}
		return "the volume says " + complaints(&v)
	})
	// Only the operator can protect a pending pod, so it gets a moment to see it.
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end) && len(broken.Finalizers) == 0; w.step() {
		w.find(broken.Namespace, broken.Name, &broken)
	}
	w.troubles[name] = trouble{phase, time.Now().Add(time.Second)}
}

// markNode cordons or taints a node.
func (w *world) markNode(n *node, taint string) {
	spec := fmt.Sprintf(`"unschedulable":%v,"taints":[{"key":%q,"value":"unschedulable","effect":"NoSchedule","timeAdded":%q}]`,
		taint == corev1.TaintNodeUnschedulable, taint, time.Now().UTC().Format(time.RFC3339))
	w.note("%s is drained, with the taint %s", n.name, taint)
	w.patch(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.name}}, `{"spec":{`+spec+`}}`)
}

// beginDrain lists the pods of a node. The evictions follow at once.
func (w *world) beginDrain(n *node) *drain {
	var pods corev1.PodList
	w.must(w.api.List(w.Context(), &pods))
	for _, a := range w.apps {
		a.leaving = a.leaving || a.node == n.name
	}
	return &drain{n, slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool { return p.Spec.NodeName != n.name })}
}

// continueDrain evicts what it may, and deletes the node as soon as the pods are gone.
func (w *world) continueDrain(d *drain) (ended bool) {
	d.pods = slices.DeleteFunc(d.pods, func(listed corev1.Pod) bool {
		var pod corev1.Pod
		if !w.find(listed.Namespace, listed.Name, &pod) {
			return apierrors.IsNotFound(w.api.Get(w.Context(), client.ObjectKeyFromObject(&listed), &pod))
		}
		if pod.DeletionTimestamp == nil && w.sidecars.due(pod.Name) && w.evict(&pod) {
			w.note("%s is evicted from %s; it was %s", pod.GenerateName, d.node.name, pod.Status.Phase)
		}
		return false
	})
	if len(d.pods) > 0 {
		return false
	}
	w.deleteNode(d.node)
	return true
}

// evict asks once: the client would otherwise sleep for the ten seconds that a refusal suggests.
func (w *world) evict(pod *corev1.Pod) bool {
	eviction := &policyv1.Eviction{TypeMeta: metav1.TypeMeta{APIVersion: "policy/v1", Kind: "Eviction"}, ObjectMeta: system(pod.Name)}
	return w.core.Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("eviction").
		Body(eviction).MaxRetries(0).Do(w.Context()).Error() == nil
}
