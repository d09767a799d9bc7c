package replication

import (
	"context"
	"errors"
	"fmt"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// workers keeps a mover that does not answer from delaying the others.
const workers = 8

// Reconciler applies what decide returns. A request names the value of v1alpha1.LabelReplication,
// so that objects whose Replication is gone are found without a finalizer.
type Reconciler struct {
	Client   client.Client
	API      client.Reader // past the cache
	Events   record.EventRecorder
	Settings resources.Settings

	keys    sync.Map // the peer.Keys for orders, by the name of the mover
	network network  // nil: that of a cluster
}

const indexLabel = "label"

func labelOfObject(o client.Object) string {
	if _, is := o.(*v1alpha1.Replication); is {
		return labelOf(o.GetNamespace(), o.GetName())
	}
	return o.GetLabels()[v1alpha1.LabelReplication]
}

func listLabel(o client.Object) []string {
	if label := labelOfObject(o); label != "" {
		return []string{label}
	}
	return nil
}

// SetupWithManager registers the reconciler and what wakes it.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	byLabel := handler.EnqueueRequestsFromMapFunc(func(_ context.Context, o client.Object) (requests []ctrl.Request) {
		for _, label := range listLabel(o) {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKey{Name: label}})
		}
		return requests
	})
	b := ctrl.NewControllerManagedBy(mgr).Named("replication").WithOptions(controller.Options{MaxConcurrentReconciles: workers})
	for _, kind := range []client.Object{&v1alpha1.Replication{}, &v1alpha1.Volume{}, &v1alpha1.Snapshot{}, &appsv1.Deployment{}} {
		b = b.Watches(kind, byLabel).WatchesRawSource(index.FieldSource(mgr.GetFieldIndexer(), kind, indexLabel, listLabel))
	}
	return b.Complete(r)
}

// Reconcile is one pass over one Replication.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var found v1alpha1.ReplicationList
	if err := r.Client.List(ctx, &found, client.MatchingFields{indexLabel: req.Name}); err != nil {
		return ctrl.Result{}, err
	}
	if len(found.Items) == 0 {
		return ctrl.Result{}, r.cleanUp(ctx, req.Name)
	}
	// A plan may write no status, so an old version would not be noticed.
	o := new(v1alpha1.Replication)
	if err := r.API.Get(ctx, client.ObjectKeyFromObject(&found.Items[0]), o); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	s, err := r.gather(ctx, o)
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("replication %s/%s: %w", o.Namespace, o.Name, err)
	}
	todo := decide(s)
	if err := r.storeStatus(ctx, o, todo.status); apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: busyPoll}, nil
	} else if err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := errors.Join(r.apply(ctx, o, todo), r.sendOrder(ctx, s, todo.order)); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "a step of a Replication has failed", "namespace", o.Namespace, "replication", o.Name)
		r.Events.Event(o, corev1.EventTypeWarning, "StepFailed", shorten(err.Error()))
		todo.again = idlePoll
	}
	return ctrl.Result{RequeueAfter: todo.again}, nil
}

func (r *Reconciler) storeStatus(ctx context.Context, o *v1alpha1.Replication, status v1alpha1.ReplicationStatus) error {
	before := o.Status
	if equality.Semantic.DeepEqual(before, status) {
		return nil
	}
	o.Status = status
	if err := r.Client.Status().Update(ctx, o); err != nil {
		return err
	}
	if before.Phase != status.Phase {
		r.Events.Eventf(o, corev1.EventTypeNormal, status.Phase, "site %s is %s now", status.Site, status.Phase)
	}
	old, now := meta.FindStatusCondition(before.Conditions, v1alpha1.ConditionReady), meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady)
	if old != nil && old.Reason != now.Reason && now.Status == metav1.ConditionFalse {
		r.Events.Event(o, corev1.EventTypeWarning, now.Reason, now.Message)
	}
	return nil
}

// apply does all steps of a plan. The next pass plans those again that had an old version.
func (r *Reconciler) apply(ctx context.Context, o *v1alpha1.Replication, todo plan) error {
	var all []error
	note := func(err error) {
		if !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) && !apierrors.IsAlreadyExists(err) {
			all = append(all, err)
		}
	}
	for _, e := range todo.volumes {
		note(r.Client.Patch(ctx, e.to, client.MergeFromWithOptions(e.from, client.MergeFromWithOptimisticLock{})))
	}
	for _, x := range todo.drop {
		note(r.Client.Delete(ctx, x, client.Preconditions{UID: &x.UID}))
	}
	for _, x := range todo.take {
		note(r.Client.Create(ctx, x))
	}
	for _, pvc := range todo.create {
		note(r.Client.Create(ctx, pvc))
	}
	for _, e := range todo.patch {
		note(r.Client.Patch(ctx, e.to, client.MergeFromWithOptions(e.from, client.MergeFromWithOptimisticLock{})))
	}
	for _, k := range todo.keep {
		note(r.Client.Create(ctx, buildVolumeSnapshot(o, k)))
	}
	return errors.Join(all...)
}

// cleanUp removes what a deleted Replication has left. The volumes keep their marks, and those that
// are withheld keep their snapshots: a new object continues from there.
func (r *Reconciler) cleanUp(ctx context.Context, label string) error {
	var volumes v1alpha1.VolumeList
	var snapshots v1alpha1.SnapshotList
	ours := client.MatchingFields{indexLabel: label}
	if err := errors.Join(r.Client.List(ctx, &volumes, ours), r.Client.List(ctx, &snapshots, ours)); err != nil {
		return err
	}
	var todo plan
	for i := range volumes.Items {
		next := volumes.Items[i].DeepCopy()
		delete(next.Labels, v1alpha1.LabelReplication)
		todo.volumes = append(todo.volumes, volumeEdit{&volumes.Items[i], next})
	}
	for i := range snapshots.Items {
		x, v := &snapshots.Items[i], new(v1alpha1.Volume)
		if err := r.Client.Get(ctx, client.ObjectKey{Name: x.Spec.Volume}, v); client.IgnoreNotFound(err) != nil {
			return err
		}
		if x.DeletionTimestamp == nil && (v.Withheld() != v1alpha1.PhaseStandby || !x.Taken()) {
			todo.drop = append(todo.drop, x)
		}
	}
	return errors.Join(r.apply(ctx, nil, todo), r.removeMover(ctx, label))
}
