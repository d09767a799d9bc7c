package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// step lets every stand-in act once, and checks what must always hold.
func (w *world) step() {
	time.Sleep(20 * time.Millisecond)
	if w.stopOperator == nil && time.Now().After(w.operatorBack) {
		w.note("the operator starts")
		w.startOperator()
	}
	w.restoreKeySecret()
	w.stepKubelets()
	for _, p := range w.processes {
		if p.target != nil && p.target.step(w.Context()) != nil {
			p.ended = true
		}
		if p.isLockedOut() && time.Now().After(p.exitsAt) {
			p.ended = true
		}
	}
	w.stepProvisioner()
	w.stepSnapshotter()
	w.stepDisks()
	for _, a := range w.apps {
		w.stepApp(a)
		if a.acked > 0 && !w.anyExtent(a, func(c content) bool { return c.Writes >= a.acked }) {
			w.fail("no extent has the %d writes of %s any more", a.acked, a.claim)
		}
		if a.protected && len(w.readySnapshots(a)) == 0 {
			w.fail("the last snapshot of %s is deleted", a.claim)
		}
		w.checkAtRest(a)
	}
}

// anyExtent reports whether an extent of an application has such content.
func (w *world) anyExtent(a *app, wanted func(content) bool) bool {
	for _, n := range w.nodes {
		for _, name := range w.extents(n) {
			if strings.HasPrefix(name, a.volume) && wanted(n.readExtent(w.Context(), name)) {
				return true
			}
		}
	}
	return false
}

func (w *world) extents(n *node) (names []string) {
	all, _ := n.gate.List(w.Context()) // none while the agent starts
	for _, x := range all {
		names = append(names, x.Name)
	}
	return names
}

// await steps until problem returns nothing.
func (w *world) await(what string, problem func() string) {
	w.Helper()
	for deadline := time.Now().Add(*patience); ; w.step() {
		p := problem()
		if p == "" {
			return
		}
		if time.Now().After(deadline) {
			w.fail("%s: after %v, %s", what, *patience, p)
		}
	}
}

// awaitService waits until every wanted volume works.
func (w *world) awaitService() {
	since := time.Now()
	w.await("the volumes do not recover", func() (problem string) {
		for _, a := range w.apps {
			problem = cmp.Or(w.volumeProblem(a, since), problem)
		}
		return problem
	})
}

// volumeProblem says what keeps a volume from being as declared, and follows the advice of its conditions.
func (w *world) volumeProblem(a *app, since time.Time) string {
	var v v1alpha1.Volume
	if a.volume == "" || !w.find("", a.volume, &v) {
		return a.claim + " has no Volume"
	}
	if w.followAdvice(a, &v) {
		return a.claim + " needs a person: " + complaints(&v)
	}
	settled := len(v.Status.Replicas) == int(v.Spec.Replicas) && len(v.Status.Voters) == len(v.Status.Replicas)
	switch {
	case a.runs && a.wrote.Before(since):
		return fmt.Sprintf("%s cannot write; its volume is %s and says %s", a.claim, v.Status.State, complaints(&v))
	case !a.runs && a.node != "", a.former != "":
		return a.claim + " is still attached"
	case v.Status.State != v1alpha1.VolumeHealthy || !settled:
		return fmt.Sprintf("the volume of %s is %s and says %s", a.claim, v.Status.State, complaints(&v))
	}
	return cmp.Or(w.pathProblem(a, &v), w.budgetProblem(&v), w.snapshotProblem(a), w.atRestProblem(a, &v))
}

// pathProblem checks that all connections could be made again.
func (w *world) pathProblem(a *app, v *v1alpha1.Volume) string {
	addresses := []string{v.Status.Target.Address}
	if a.way != nil {
		addresses = append(addresses, a.way.Address)
	}
	for _, r := range v.Status.Replicas {
		addresses = append(addresses, r.Address)
	}
	for _, address := range addresses {
		if p := w.dial(address); p == nil || p.pod.Labels[v1alpha1.LabelVolume] != v.Name {
			return fmt.Sprintf("%s does not lead to the volume of %s, which is %s and says %s", address, a.claim, v.Status.State, complaints(v))
		}
	}
	return ""
}

// budgetProblem checks that a budget keeps a majority of the replicas.
func (w *world) budgetProblem(v *v1alpha1.Volume) string {
	var b policyv1.PodDisruptionBudget
	if !w.find(v1alpha1.Namespace, v.Name, &b) {
		return "volume " + v.Name + " has no budget"
	}
	if b.Status.ObservedGeneration != b.Generation || b.Status.CurrentHealthy != v.Spec.Replicas || b.Status.DesiredHealthy <= v.Spec.Replicas/2 {
		return fmt.Sprintf("the budget of %s keeps %d of %d pods, and the volume says %s", v.Name, b.Status.DesiredHealthy, b.Status.CurrentHealthy, complaints(v))
	}
	return ""
}

// followAdvice does what a condition asks of a person, and reports whether one does.
func (w *world) followAdvice(a *app, v *v1alpha1.Volume) bool {
	if choice := findAdoptChoice(v); choice != "" && v.Annotations[v1alpha1.AnnotationAdopt] != choice {
		w.note("the extents of %s are adopted, as the condition advises", a.claim)
		w.patch(v.DeepCopy(), fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationAdopt, choice))
	}
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionSecret)
	missing := c != nil && c.Reason == "SecretMissing"
	if missing && !a.paused {
		w.note("%s is stopped until its volume has new keys, as the condition advises", a.claim)
	}
	a.paused = missing
	return missing
}

func complaints(v *v1alpha1.Volume) string {
	var all []string
	for _, c := range v.Status.Conditions {
		if c.Status == metav1.ConditionFalse {
			all = append(all, fmt.Sprintf("%s/%s (%s)", c.Type, c.Reason, c.Message))
		}
	}
	return cmp.Or(strings.Join(all, ", "), "nothing")
}

// leak names an object or extent that nothing wants.
func (w *world) leak() (found string) {
	check := func(volume string, o client.Object) {
		if volume != "" && !slices.ContainsFunc(w.apps, func(a *app) bool { return a.volume == volume }) {
			found = cmp.Or(found, fmt.Sprintf("%T %s is left", o, o.GetName()))
		}
	}
	extents := map[string]string{}
	for _, v := range list(w, &v1alpha1.VolumeList{}).Items {
		check(v.Name, &v)
		for _, r := range v.Status.Replicas {
			extents[v.Name+"-"+r.ID] = r.Node
		}
	}
	for _, pv := range list(w, &corev1.PersistentVolumeList{}).Items {
		volume, _ := v1alpha1.ParseHandle(pv.Spec.CSI.VolumeHandle)
		check(volume, &pv)
	}
	for _, l := range []client.ObjectList{&v1alpha1.SnapshotList{}, &corev1.PodList{}, &corev1.ServiceList{}, &corev1.SecretList{}, &appsv1.DeploymentList{}, &policyv1.PodDisruptionBudgetList{}} {
		w.must(meta.EachListItem(list(w, l), func(item runtime.Object) error {
			o := item.(client.Object)
			check(o.GetLabels()[v1alpha1.LabelVolume], o)
			if o.GetDeletionTimestamp() != nil {
				found = cmp.Or(found, fmt.Sprintf("%T %s is kept by %v", o, o.GetName(), o.GetFinalizers()))
			}
			return nil
		}))
	}
	for _, n := range w.nodes {
		if len(w.extents(n)) == 0 && w.find(v1alpha1.Namespace, resources.GuardName(n.name), &appsv1.Deployment{}) {
			found = cmp.Or(found, "the drain guard of "+n.name+" is left")
		}
		for _, name := range w.extents(n) {
			if extents[name] != n.name {
				found = cmp.Or(found, fmt.Sprintf("extent %s on %s is left", name, n.name))
			}
		}
	}
	return found
}

func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%7.2fs ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
	if *live {
		w.Log(w.trace[len(w.trace)-1])
	}
}

// fail ends the test with the last operations and the state of the volumes, named after their claims.
func (w *world) fail(format string, args ...any) {
	w.Helper()
	w.note("FAULT: "+format, args...)
	lines := slices.Clone(w.trace[max(0, len(w.trace)-60):])
	var volumes v1alpha1.VolumeList
	var pods corev1.PodList
	_, _ = w.api.List(w.Context(), &volumes), w.api.List(w.Context(), &pods)
	var names []string
	for _, v := range volumes.Items {
		names = append(names, v.Name, "pvc-"+strings.TrimPrefix(v.Spec.Claim, appSpace+"/"))
		lines = append(lines, fmt.Sprintf("%s: %s, epoch %d, voters %v, says %s", v.Name, v.Status.State, v.Status.Epoch, v.Status.Voters, complaints(&v)))
		for _, r := range v.Status.Replicas {
			lines = append(lines, fmt.Sprintf("    %s on %s: %s %s %s, key %q", r.ID, r.Node, r.State, r.Reason, r.Leaving, r.KeyID))
		}
	}
	for _, p := range pods.Items {
		lines = append(lines, fmt.Sprintf("pod %s on %q: %s, ready %v %v", p.Name, p.Spec.NodeName, p.Status.Phase, podReady(&p), p.Finalizers))
	}
	w.Fatal("\n" + strings.NewReplacer(names...).Replace(strings.Join(lines, "\n")))
}
