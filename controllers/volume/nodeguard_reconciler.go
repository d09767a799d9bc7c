package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/repair"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// guardReconciler creates and removes drain guards (nodeguard.go). A request has a guard's name.
type guardReconciler struct {
	client   client.Client
	api      client.Reader // past the cache
	settings resources.Settings
}

// collectGuardChanges is how long a change waits for others if it cannot be urgent. A pass reads all
// volumes of its node, and a change of a pool or of a new volume concerns all nodes.
const collectGuardChanges = 2 * time.Second

func (r guardReconciler) register(mgr ctrl.Manager, indexes source.Source) error {
	changes := handler.Funcs{
		CreateFunc: func(ctx context.Context, e event.CreateEvent, q queue) { r.requestPasses(ctx, q, e.Object) },
		UpdateFunc: func(ctx context.Context, e event.UpdateEvent, q queue) {
			r.requestPasses(ctx, q, e.ObjectOld, e.ObjectNew)
		},
		DeleteFunc: func(ctx context.Context, e event.DeleteEvent, q queue) { r.requestPasses(ctx, q, e.Object) },
	}
	b := ctrl.NewControllerManagedBy(mgr).Named("drain-guard").WatchesRawSource(indexes)
	for _, kind := range []client.Object{&corev1.Node{}, &v1alpha1.Volume{}, &v1alpha1.StoragePool{}, &corev1.Pod{}, &appsv1.Deployment{}, &policyv1.PodDisruptionBudget{}} {
		b = b.Watches(kind, changes)
	}
	return b.Complete(r)
}

// requestPasses gets the versions of a changed object. A change of a node or of its guard is always
// urgent, so it does not matter if canWait has seen an old version of these.
func (r guardReconciler) requestPasses(ctx context.Context, q queue, versions ...client.Object) {
	guardNamed := func(name string) reconcile.Request {
		return reconcile.Request{NamespacedName: client.ObjectKey{Name: name}}
	}
	var nodes []string
	for _, o := range versions {
		if _, isNode := o.(*corev1.Node); isNode {
			q.Add(guardNamed(resources.GuardName(o.GetName())))
		} else if isPartOfGuard(o) {
			q.Add(guardNamed(o.GetName()))
		} else {
			nodes = append(nodes, r.listAffectedNodes(ctx, o)...)
		}
	}
	slices.Sort(nodes)
	for _, node := range slices.Compact(nodes) {
		if request := guardNamed(resources.GuardName(node)); r.canWait(ctx, node) {
			q.AddAfter(request, collectGuardChanges)
		} else {
			q.Add(request)
		}
	}
}

func isPartOfGuard(o client.Object) bool {
	switch o.(type) {
	case *appsv1.Deployment, *policyv1.PodDisruptionBudget:
		return resources.IsGuardName(o.GetName())
	}
	return false
}

// canWait reports whether a node has its guard, and no drain waits for that guard to go.
func (r guardReconciler) canWait(ctx context.Context, node string) bool {
	var n corev1.Node
	guard := client.ObjectKey{Namespace: r.settings.Namespace, Name: resources.GuardName(node)}
	return r.client.Get(ctx, client.ObjectKey{Name: node}, &n, client.UnsafeDisableDeepCopy) == nil && !beingEmptied(&n) &&
		r.client.Get(ctx, guard, &appsv1.Deployment{}, client.UnsafeDisableDeepCopy) == nil
}

// listAffectedNodes names the nodes whose guards an object of a volume or a pool may matter to.
func (r guardReconciler) listAffectedNodes(ctx context.Context, changed client.Object) (nodes []string) {
	switch o := changed.(type) {
	case *corev1.Pod:
		node := cmp.Or(o.Spec.NodeName, o.Annotations[annotationReadmitted])
		if o.Labels[v1alpha1.LabelRole] == v1alpha1.RoleReplica && node != "" {
			nodes = append(nodes, node)
		}
	case *v1alpha1.StoragePool:
		for _, e := range o.Status.Nodes {
			nodes = append(nodes, e.Name)
		}
	case *v1alpha1.Volume:
		for _, replica := range o.Status.Replicas {
			nodes = append(nodes, replica.Node)
		}
		if len(o.Status.Replicas) == 0 { // its extents may be anywhere
			return r.listAllNodes(ctx)
		}
	default:
		if v := new(v1alpha1.Volume); r.client.Get(ctx, client.ObjectKey{Name: o.GetName()}, v) == nil { // the budget of a volume
			return r.listAffectedNodes(ctx, v)
		}
	}
	return nodes
}

func (r guardReconciler) listAllNodes(ctx context.Context) (names []string) {
	var nodes corev1.NodeList
	if err := r.client.List(ctx, &nodes, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list nodes")
	}
	for i := range nodes.Items {
		names = append(names, nodes.Items[i].Name)
	}
	return names
}

// Reconcile is one pass over the guard of one node.
func (r guardReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	err := r.reconcileGuard(ctx, req.Name)
	if apierrors.IsConflict(err) || errors.Is(err, errCacheBehind) {
		return ctrl.Result{RequeueAfter: retryConflict}, nil
	}
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("drain guard %s: %w", req.Name, err)
	}
	return ctrl.Result{}, nil
}

var errCacheBehind = errors.New("the cache does not have the newest objects yet")

func (r guardReconciler) reconcileGuard(ctx context.Context, name string) error {
	g, err := r.readState(ctx, r.client, name)
	if err != nil {
		return err
	}
	n := g.findGuarded(name)
	if n == nil || !g.needsGuard(n) {
		return r.removeGuard(ctx, name)
	}
	settings := r.settings.Tolerating(g.poolsOn(n.Name)...)
	if err := r.ensureBudget(ctx, settings.GuardBudget(n)); err != nil {
		return err
	}
	return r.ensureDeployment(ctx, settings.Guard(n), n)
}

// readState reads without copies, so the result must not be changed. Pods and budgets matter only during a drain.
func (r guardReconciler) readState(ctx context.Context, from client.Reader, name string) (guardState, error) {
	var nodes corev1.NodeList
	var pools v1alpha1.StoragePoolList
	for _, list := range []client.ObjectList{&nodes, &pools} {
		if err := from.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
			return guardState{}, fmt.Errorf("read %T: %w", list, err)
		}
	}
	g := guardState{settings: r.settings, now: time.Now(), nodes: nodes.Items, pools: pools.Items}
	var err error
	if g.volumes, err = listVolumesNear(ctx, from, g.findGuarded(name)); err != nil {
		return guardState{}, err
	}
	if n := g.findGuarded(name); n == nil || !beingEmptied(n) {
		return g, nil
	}
	var pods corev1.PodList
	var budgets policyv1.PodDisruptionBudgetList
	for _, list := range []client.ObjectList{&pods, &budgets} {
		if err := from.List(ctx, list, client.InNamespace(r.settings.Namespace), client.UnsafeDisableDeepCopy); err != nil {
			return guardState{}, fmt.Errorf("read %T: %w", list, err)
		}
	}
	g.pods, g.budgets = map[string][]corev1.Pod{}, map[string]*policyv1.PodDisruptionBudget{}
	for i := range budgets.Items {
		g.budgets[budgets.Items[i].Name] = &budgets.Items[i]
	}
	for _, pod := range pods.Items {
		for _, volume := range volumeOfLabels(&pod) {
			g.pods[volume] = append(g.pods[volume], pod)
		}
	}
	return g, nil
}

// removeGuard decides again with objects from the API server, because a drain may end at once.
func (r guardReconciler) removeGuard(ctx context.Context, name string) error {
	var existing []client.Object
	for _, o := range []client.Object{&policyv1.PodDisruptionBudget{}, &appsv1.Deployment{}} {
		if err := r.client.Get(ctx, client.ObjectKey{Namespace: r.settings.Namespace, Name: name}, o); err == nil {
			existing = append(existing, o)
		} else if !apierrors.IsNotFound(err) {
			return err
		}
	}
	if len(existing) == 0 {
		return nil
	}
	g, err := r.readState(ctx, unindexed{r.api}, name)
	if err != nil {
		return err
	}
	if n := g.findGuarded(name); n != nil && g.needsGuard(n) {
		return errCacheBehind
	}
	for _, o := range existing {
		if err := r.client.Delete(ctx, o, client.PropagationPolicy(metav1.DeletePropagationBackground)); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete %T: %w", o, err)
		}
	}
	return nil
}

// readOrCreate reads the object of want's name into have, and reports whether it existed.
func (r guardReconciler) readOrCreate(ctx context.Context, have, want client.Object) (bool, error) {
	err := r.client.Get(ctx, client.ObjectKeyFromObject(want), have)
	if apierrors.IsNotFound(err) {
		return false, client.IgnoreAlreadyExists(r.client.Create(ctx, want))
	}
	return err == nil, err
}

func (r guardReconciler) ensureBudget(ctx context.Context, want *policyv1.PodDisruptionBudget) error {
	have := &policyv1.PodDisruptionBudget{}
	if existed, err := r.readOrCreate(ctx, have, want); !existed {
		return err
	}
	_, err := repair.Edit{Have: have, Want: want}.Undo(ctx, r.client)
	return err
}

// ensureDeployment never replaces the pod during a drain, which waits for that very pod.
func (r guardReconciler) ensureDeployment(ctx context.Context, want *appsv1.Deployment, n *corev1.Node) error {
	have := &appsv1.Deployment{}
	if existed, err := r.readOrCreate(ctx, have, want); !existed {
		return err
	}
	hash := want.Annotations[resources.AnnotationHash]
	outdated := have.Annotations[resources.AnnotationHash] != hash || resources.TemplateEdited(have, want)
	if !outdated || beingEmptied(n) {
		_, err := repair.Edit{Have: have, Want: want}.Undo(ctx, r.client)
		return err
	}
	have.Spec = want.Spec
	metav1.SetMetaDataAnnotation(&have.ObjectMeta, resources.AnnotationHash, hash)
	resources.MarkTemplateWritten(have)
	return r.client.Update(ctx, have)
}
