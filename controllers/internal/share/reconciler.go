package share

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// retryConflict is the delay after a decision on an old state.
const retryConflict = 100 * time.Millisecond

// Reconciler applies what decide plans.
type Reconciler struct {
	Client   client.Client
	API      client.Reader // past the cache
	Events   record.EventRecorder
	Settings resources.Settings

	refusals map[string]string            // by volume: state.refusal
	waiting  map[string]time.Time         // by volume: state.waitingSince
	restarts map[string]metav1.ObjectMeta // by name: Deployments as they were updated
}

// SetupWithManager registers the reconciler when the operator leads.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	r.refusals, r.waiting, r.restarts = map[string]string{}, map[string]time.Time{}, map[string]metav1.ObjectMeta{}
	return index.WhenLeading(mgr, "shares", r.register)
}

func (r *Reconciler) register(ctx context.Context, mgr ctrl.Manager) error {
	if err := addIndexes(ctx, mgr.GetFieldIndexer()); err != nil {
		return err
	}
	isShare := predicate.NewPredicateFuncs(func(o client.Object) bool { return o.(*v1alpha1.Volume).Spec.Share })
	runtimeChanges := predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
		return resources.BlocksFileHandles(e.ObjectOld.(*corev1.Node)) != resources.BlocksFileHandles(e.ObjectNew.(*corev1.Node))
	}}
	all := handler.EnqueueRequestsFromMapFunc(r.listShares)
	b := ctrl.NewControllerManagedBy(mgr).Named("share").
		For(&v1alpha1.Volume{}, builder.WithPredicates(isShare)).
		Watches(&corev1.Node{}, all, builder.WithPredicates(runtimeChanges)).
		Watches(&v1alpha1.StoragePool{}, all, builder.WithPredicates(predicate.GenerationChangedPredicate{}))
	for _, kind := range []client.Object{&appsv1.Deployment{}, &corev1.Service{}, &corev1.Pod{}, &corev1.PersistentVolume{}, &corev1.PersistentVolumeClaim{}} {
		b = b.Watches(kind, handler.EnqueueRequestsFromMapFunc(listVolumesOfObject))
	}
	return b.Complete(r)
}

// listVolumesOfObject also uses the name, because labels may have been removed.
func listVolumesOfObject(_ context.Context, o client.Object) (requests []ctrl.Request) {
	names := []string{volumeOfShare(o), volumeOfUser(o)}
	if claim, ok := o.(*corev1.PersistentVolumeClaim); ok {
		names = append(names, claim.Spec.VolumeName) // the provisioner names both volumes alike
	}
	for _, suffix := range []string{resources.ShareName(""), resources.ExportName("")} {
		if name, found := strings.CutSuffix(o.GetName(), suffix); found {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if name != "" {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKey{Name: name}})
		}
	}
	return requests
}

func (r *Reconciler) listShares(ctx context.Context, _ client.Object) (requests []ctrl.Request) {
	var volumes v1alpha1.VolumeList
	if err := r.Client.List(ctx, &volumes, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list volumes")
	}
	for i := range volumes.Items {
		if v := &volumes.Items[i]; v.Spec.Share {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKey{Name: v.Name}})
		}
	}
	return requests
}

// Reconcile is one pass over one Volume.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	again, err := r.reconcileVolume(ctx, req.Name)
	if apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: retryConflict}, nil
	}
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("share %s: %w", req.Name, err)
	}
	return ctrl.Result{RequeueAfter: again}, nil
}

func (r *Reconciler) reconcileVolume(ctx context.Context, name string) (again time.Duration, err error) {
	v, err := lookup.Find[v1alpha1.Volume](ctx, r.Client, client.ObjectKey{Name: name})
	if err != nil {
		return 0, err
	}
	if v == nil {
		return 0, r.removeDisk(ctx, name)
	}
	if !v.Spec.Share {
		return 0, nil
	}
	s, err := r.gather(ctx, v)
	if err != nil {
		return 0, err
	}
	todo := decide(s, r.Settings)
	if err := r.recordStatus(ctx, v, todo.status); err != nil {
		return 0, err
	}
	delete(r.refusals, name)
	err = r.apply(ctx, v, todo)
	if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsInternalError(err) { // a quota, a webhook, a full range
		r.refusals[name] = err.Error()
		return retryLater, nil
	}
	if s.refusal != "" {
		return retryConflict, err // the condition still has it
	}
	return todo.again, err
}

// removeDisk deletes what the garbage collector would miss: backup tools restore objects without
// their owner, and the operator may not update these two.
func (r *Reconciler) removeDisk(ctx context.Context, volume string) error {
	delete(r.refusals, volume)
	delete(r.waiting, volume)
	s := state{volume: &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: volume}}}
	if err := r.readObjects(ctx, &s); err != nil {
		return err
	}
	var p pass
	if s.claim != nil && volumeOfShare(s.claim) == volume {
		p.delete(s.claim)
	}
	if s.pv != nil && volumeOfShare(s.pv) == volume {
		p.delete(s.pv)
	}
	return r.apply(ctx, s.volume, p.plan)
}

func (r *Reconciler) recordStatus(ctx context.Context, v *v1alpha1.Volume, status *v1alpha1.VolumeStatus) error {
	if equality.Semantic.DeepEqual(&v.Status, status) {
		return nil
	}
	next := v.DeepCopy()
	next.Status = *status
	if err := r.Client.Status().Update(ctx, next); err != nil {
		return fmt.Errorf("record status: %w", err)
	}
	old, c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionShared), meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionShared)
	failed := c != nil && c.Status == metav1.ConditionFalse && c.Reason != reasonStarting
	if failed && (old == nil || old.Reason != c.Reason) {
		r.Events.Event(v, corev1.EventTypeWarning, c.Reason, c.Message)
	}
	return nil
}

// apply continues after an error: a refused Service must not keep the pod from starting.
func (r *Reconciler) apply(ctx context.Context, v *v1alpha1.Volume, todo plan) error {
	var errs []error
	note := func(verb string, o client.Object, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s %s: %w", verb, o.GetName(), err))
		}
	}
	for _, o := range todo.create {
		note("create", o, client.IgnoreAlreadyExists(r.create(ctx, v, o)))
	}
	for _, o := range todo.update {
		err := r.Client.Update(ctx, o)
		if _, restarts := o.(*appsv1.Deployment); restarts && err == nil {
			r.restarts[o.GetName()] = metav1.ObjectMeta{UID: o.GetUID(), Generation: o.GetGeneration()}
		}
		note("update", o, err)
	}
	for _, o := range todo.remove {
		err := r.Client.Delete(ctx, o, client.Preconditions{UID: new(o.GetUID())}, client.PropagationPolicy(metav1.DeletePropagationBackground))
		note("delete", o, client.IgnoreNotFound(err))
	}
	for _, e := range todo.edits {
		_, err := e.Undo(ctx, r.Client)
		errs = append(errs, client.IgnoreNotFound(err))
	}
	return errors.Join(errs...)
}

// create gives a Service another address if its former one is taken and no node uses it.
func (r *Reconciler) create(ctx context.Context, v *v1alpha1.Volume, o client.Object) error {
	err := r.Client.Create(ctx, o)
	svc, isService := o.(*corev1.Service)
	if !isService || svc.Spec.ClusterIP == "" || !apierrors.IsInvalid(err) {
		return err
	}
	if len(v.Spec.Clients) > 0 {
		return nil // the condition tells of it
	}
	svc.Spec.ClusterIP = ""
	return r.Client.Create(ctx, svc)
}
