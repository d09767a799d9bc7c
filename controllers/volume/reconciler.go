package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

const (
	// workers is how many volumes have a pass at the same time. A pass mostly waits for the API server.
	workers = 8
	// maxRetryDelay bounds the wait after passes that have failed.
	maxRetryDelay = 30 * time.Second
	// recheckSecrets is how often a volume that is awake has a pass at least, plus up to half of it. Secrets are
	// not watched, because that takes the right to list them.
	recheckSecrets = 2 * time.Minute
)

// Reconciler applies what Decide plans.
type Reconciler struct {
	Client   client.Client
	API      client.Reader // past the cache
	Events   record.EventRecorder
	Settings resources.Settings

	ledger          ledger
	retries         retryBudget
	serviceRefusals sync.Map // by volume: State.ServiceRefusal

	allotting sync.Mutex // see allot.go; taken before the ledger's lock
	census    census
}

// SetupWithManager registers the reconciler and what wakes it.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	indexes := index.Source(mgr.GetFieldIndexer(), addIndexes)
	if err := (guardReconciler{r.Client, r.API, r.Settings}).register(mgr, indexes); err != nil {
		return err
	}
	return ctrl.NewControllerManagedBy(mgr).
		Named("volume").
		WithOptions(controller.Options{
			MaxConcurrentReconciles: workers,
			RateLimiter:             workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](5*time.Millisecond, maxRetryDelay),
		}).
		For(&v1alpha1.Volume{}).
		WatchesRawSource(indexes).
		Watches(&v1alpha1.Volume{}, r.ledger.handleEvents()).
		Watches(&appsv1.Deployment{}, handler.EnqueueRequestsFromMapFunc(volumeOfObject)).
		Watches(&corev1.Service{}, handler.EnqueueRequestsFromMapFunc(volumeOfObject)).
		Watches(&policyv1.PodDisruptionBudget{}, handler.EnqueueRequestsFromMapFunc(volumeOfObject)).
		Watches(&storagev1.VolumeAttachment{}, handler.EnqueueRequestsFromMapFunc(volumeOfAttachment)).
		Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(volumeOfPod)).
		Watches(&v1alpha1.Volume{}, handler.EnqueueRequestsFromMapFunc(r.listCopies), builder.WithPredicates(accessChanges)).
		Watches(&v1alpha1.Volume{}, handler.EnqueueRequestsFromMapFunc(sourceOfCopy)).
		Watches(&v1alpha1.Snapshot{}, handler.EnqueueRequestsFromMapFunc(volumesOfSnapshot)).
		Watches(&v1alpha1.StoragePool{}, handleChanges(r, findAffectedByPool)).
		Watches(&corev1.Node{}, handleChanges(r, findAffectedByNode)).
		Complete(r)
}

// volumesOfSnapshot are the copies that read from a Snapshot, and the Volume that has it, which
// may have to wake, or wait until it has no more.
func volumesOfSnapshot(_ context.Context, o client.Object) []reconcile.Request {
	s, ok := o.(*v1alpha1.Snapshot)
	if !ok {
		return nil
	}
	var requests []reconcile.Request
	for _, name := range append(slices.Clone(s.Status.UsedBy), s.Spec.Volume) {
		requests = append(requests, reconcile.Request{NamespacedName: types.NamespacedName{Name: name}})
	}
	return requests
}

func volumeOfPod(_ context.Context, pod client.Object) []reconcile.Request {
	name := pod.GetLabels()[v1alpha1.LabelVolume]
	if name == "" {
		return nil
	}
	return []reconcile.Request{{NamespacedName: types.NamespacedName{Name: name}}}
}

func (r *Reconciler) newGatherer() gatherer {
	return gatherer{cache: r.Client, api: r.API, namespace: r.Settings.Namespace}
}

// Reconcile is one pass over one Volume.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	if v := new(v1alpha1.Volume); r.Client.Get(ctx, req.NamespacedName, v, client.UnsafeDisableDeepCopy) == nil && !r.mayPass(v) {
		return ctrl.Result{RequeueAfter: wait.Jitter(retryLater, 1)}, nil
	}
	state, err := r.newGatherer().gather(ctx, req.Name)
	if err != nil {
		r.ledger.dequeue(req.Name)
	}
	if apierrors.IsNotFound(err) {
		r.serviceRefusals.Delete(req.Name)
		return ctrl.Result{}, r.releasePods(ctx, req.Name)
	}
	if err == nil {
		err = r.readExpiry(ctx, state)
	}
	if err != nil {
		return ctrl.Result{}, err
	}
	if refusal, ok := r.serviceRefusals.Load(req.Name); ok {
		state.ServiceRefusal, _ = refusal.(string)
	}
	plan, err := r.decideAndRecord(ctx, state)
	if err == nil {
		err = r.apply(ctx, state.Volume, plan)
	}
	if apierrors.IsConflict(err) { // decided on an old state: again
		return ctrl.Result{RequeueAfter: retryConflict}, nil
	}
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("volume %s: %w", req.Name, err)
	}
	again := plan.Again
	if recheck := wait.Jitter(recheckSecrets, 0.5); !state.Volume.Status.Asleep() && (again == 0 || recheck < again) {
		again = recheck
	}
	return ctrl.Result{RequeueAfter: again}, nil
}

// recordStatus writes the status of a plan, and gives v the new version.
func (r *Reconciler) recordStatus(ctx context.Context, v *v1alpha1.Volume, plan Plan) error {
	if plan.Status == nil {
		return nil
	}
	next := v.DeepCopy()
	next.Status = *plan.Status
	if err := r.Client.Status().Update(ctx, next); err != nil {
		return fmt.Errorf("record status: %w", err)
	}
	v.ResourceVersion = next.ResourceVersion
	return nil
}

// apply carries out a plan whose status is recorded.
func (r *Reconciler) apply(ctx context.Context, v *v1alpha1.Volume, plan Plan) error {
	for _, e := range plan.Events { // after they have become true
		kind := corev1.EventTypeNormal
		if e.Warning {
			kind = corev1.EventTypeWarning
		}
		r.Events.Event(v, kind, e.Reason, e.Message)
	}
	if err := r.applyObjects(ctx, v, plan); err != nil {
		return err
	}
	if err := r.applyPurges(ctx, v, plan.purges); err != nil {
		return err
	}
	if err := r.applyRepairs(ctx, v, plan); err != nil {
		return err
	}
	if plan.replicas != "" {
		return r.annotateReplicas(ctx, v, plan.replicas)
	}
	if plan.Finalize == nil {
		return nil
	}
	return r.setFinalizer(ctx, v, *plan.Finalize)
}

// applyObjects continues after a refused Service or disk key: that can last, and the rest does not depend on it.
func (r *Reconciler) applyObjects(ctx context.Context, v *v1alpha1.Volume, plan Plan) error {
	r.serviceRefusals.Delete(v.Name)
	var refused, keyRefused error
	for _, o := range plan.Create {
		if refused != nil && isService(o) {
			continue
		}
		switch err := r.create(ctx, o, plan); {
		case err == nil, apierrors.IsAlreadyExists(err):
		case isService(o) && (apierrors.IsForbidden(err) || apierrors.IsInternalError(err)): // a quota, a full range
			r.serviceRefusals.Store(v.Name, err.Error())
			refused = fmt.Errorf("create %T %s: %w", o, o.GetName(), err)
		case o.GetName() == v1alpha1.DefaultKeySecret:
			keyRefused = fmt.Errorf("create %T %s: %w", o, o.GetName(), err)
		default:
			return fmt.Errorf("create %T %s: %w", o, o.GetName(), err)
		}
	}
	for _, o := range plan.Update {
		if err := r.Client.Update(ctx, o); err != nil {
			return fmt.Errorf("update %T %s: %w", o, o.GetName(), err)
		}
	}
	if err := r.deleteAll(ctx, plan.Delete, metav1.DeletePropagationBackground); err != nil {
		return err
	}
	return errors.Join(r.deleteAll(ctx, plan.stop, metav1.DeletePropagationForeground), refused, keyRefused)
}

func (r *Reconciler) deleteAll(ctx context.Context, objects []client.Object, policy metav1.DeletionPropagation) error {
	for _, o := range objects {
		same := client.Preconditions{UID: new(o.GetUID())}
		if _, isVolume := o.(*v1alpha1.Volume); isVolume { // not if it has been attached since
			same.ResourceVersion = new(o.GetResourceVersion())
		}
		err := r.Client.Delete(ctx, o, same, client.PropagationPolicy(policy))
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete %T %s: %w", o, o.GetName(), err)
		}
	}
	return nil
}

// setFinalizer adds or removes Cask's finalizer. It fails with a conflict if the Volume has
// changed since it was read.
func (r *Reconciler) setFinalizer(ctx context.Context, v *v1alpha1.Volume, present bool) error {
	next := v.DeepCopy()
	if present {
		controllerutil.AddFinalizer(next, v1alpha1.FinalizerData)
	} else {
		controllerutil.RemoveFinalizer(next, v1alpha1.FinalizerData)
	}
	patch := client.MergeFromWithOptions(v, client.MergeFromWithOptimisticLock{})
	if err := r.Client.Patch(ctx, next, patch); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("finalizer: %w", err)
	}
	return nil
}
