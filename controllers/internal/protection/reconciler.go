package protection

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Reconciler applies what decide returns.
type Reconciler struct {
	Client client.Client
	API    client.Reader // past the cache
	Events record.EventRecorder
}

// SetupWithManager registers the reconciler.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).Named("protection").
		WatchesRawSource(source.Func(func(ctx context.Context, _ workqueue.TypedRateLimitingInterface[ctrl.Request]) error {
			return mgr.GetFieldIndexer().IndexField(ctx, &v1alpha1.Backup{}, indexRequest, requestOf) // before the first pass
		})).
		For(&v1alpha1.ProtectionPolicy{}, builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, proofChanged))).Complete(r)
}

// Reconcile is one pass over one policy.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	policy := &v1alpha1.ProtectionPolicy{}
	if err := r.API.Get(ctx, req.NamespacedName, policy); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	f := state{now: time.Now(), policy: policy}
	if f.claims, f.problem = r.listClaims(ctx, policy, f.now); f.problem == nil {
		f.snapshots, f.problem = r.listSnapshots(ctx, policy)
	}
	if f.problem == nil {
		f.problem = r.findBackups(ctx, &f)
	}
	todo := decide(f)
	r.createSnapshots(ctx, f, &todo)
	if !equality.Semantic.DeepEqual(policy.Status, todo.status) {
		policy.Status = todo.status
		if err := r.Client.Status().Update(ctx, policy); err != nil {
			return ctrl.Result{}, err
		}
	}
	for _, name := range todo.delete {
		if err := r.Client.Delete(ctx, newObject(policy, name)); client.IgnoreNotFound(err) != nil {
			r.Events.Eventf(policy, corev1.EventTypeWarning, "NotDeleted", "snapshot %s: %v", name, err)
		}
	}
	if todo.early != "" {
		r.Events.Event(policy, corev1.EventTypeWarning, "DeletedEarly", todo.early)
	}
	for _, c := range todo.changedConditions {
		if c.Status == metav1.ConditionFalse {
			r.Events.Event(policy, corev1.EventTypeWarning, c.Reason, c.Message)
		}
	}
	return ctrl.Result{RequeueAfter: todo.requeueAfter}, nil
}

// createSnapshots creates the snapshots. A refusal, by a quota for example, goes into the status.
func (r *Reconciler) createSnapshots(ctx context.Context, f state, todo *plan) {
	for _, claims := range todo.take {
		err := r.Client.Create(ctx, buildRequest(f.policy, claims, volumesOf(claims, f.claims), f.now))
		for i, c := range todo.status.Claims {
			if err != nil && slices.Contains(claims, c.Name) {
				todo.status.Claims[i].WhyNot, todo.requeueAfter = err.Error(), pollInterval
			}
		}
	}
}
