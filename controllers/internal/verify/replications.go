package verify

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

// replicationPrefix begins the subject of a Replication's mover. NAMESPACE/NAME follows.
const replicationPrefix = "replication:"

// recheckInterval is how often a Replication with damaged points looks whether they have expired.
const recheckInterval = time.Hour

// replicationReconciler verifies the series of a Replication at the site that owns it.
type replicationReconciler struct{ runner }

func (r replicationReconciler) register(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).Named("verify-replications").For(&v1alpha1.Replication{}).
		Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(listReplicationOfPod)).
		Watches(&v1alpha1.BackupStore{}, handler.EnqueueRequestsFromMapFunc(r.listReplications)).Complete(r)
}

func listReplicationOfPod(_ context.Context, o client.Object) []ctrl.Request {
	rest, ok := strings.CutPrefix(o.GetAnnotations()[annotationSubject], replicationPrefix)
	if !ok {
		return nil
	}
	namespace, name, _ := strings.Cut(rest, "/")
	return []ctrl.Request{{NamespacedName: client.ObjectKey{Namespace: namespace, Name: name}}}
}

func (r replicationReconciler) listReplications(ctx context.Context, _ client.Object) (requests []ctrl.Request) {
	var all v1alpha1.ReplicationList
	if err := r.cache.List(ctx, &all, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list Replications")
	}
	for i := range all.Items {
		requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(&all.Items[i])})
	}
	return requests
}

// Reconcile is one pass over one Replication.
func (r replicationReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	return resultOf(r.pass(ctx, req.NamespacedName))
}

func (r replicationReconciler) pass(ctx context.Context, key client.ObjectKey) (again time.Duration, err error) {
	subject, o := replicationPrefix+key.String(), new(v1alpha1.Replication)
	if err := r.cache.Get(ctx, key, o); client.IgnoreNotFound(err) != nil {
		return 0, err
	}
	next := o.DeepCopy()
	// Only a point that it has published shows that the series is this namespace's.
	if o.Status.Phase != v1alpha1.PhasePrimary || o.Status.Point == nil {
		next.Status.Verification = nil
		meta.RemoveStatusCondition(&next.Status.Conditions, v1alpha1.ConditionIntact)
		if err := r.record(ctx, o, next); err != nil {
			return 0, err
		}
		return r.stop(ctx, subject)
	}
	s := readReplication(o, time.Now().Truncate(time.Second))
	todo, err := r.plan(ctx, subject, o.Spec.Store, &s)
	if err != nil {
		return 0, err
	}
	markReplication(&next.Status, todo)
	if err := r.record(ctx, o, next); err != nil {
		return 0, err
	}
	if isDamaged(next) && (todo.requeueAfter == 0 || todo.requeueAfter > recheckInterval) {
		todo.requeueAfter = recheckInterval
	}
	return todo.requeueAfter, r.act(ctx, subject, s, todo)
}

func isDamaged(o *v1alpha1.Replication) bool {
	return meta.IsStatusConditionFalse(o.Status.Conditions, v1alpha1.ConditionIntact)
}

// readReplication names no points: they come and go while a mover runs. After a promotion the
// series is one that another cluster has begun, so this cluster's key may not fit. Pure.
func readReplication(o *v1alpha1.Replication, now time.Time) state {
	s := state{now: now, series: orders.SeriesOf(o.Origin()), progress: o.Status.Verification, namespace: o.Namespace, withPrivateKey: true}
	s.recheck = isDamaged(o) && (s.progress == nil || s.progress.ReadAt == nil || now.Sub(s.progress.ReadAt.Time) >= recheckInterval)
	return s
}

func markReplication(status *v1alpha1.ReplicationStatus, todo plan) {
	status.Verification = todo.progress.DeepCopy()
	switch f := todo.finding; {
	case f == nil:
	case f.DamagedPoints > 0:
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{Type: v1alpha1.ConditionIntact, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonPartsDamaged,
			Message: fmt.Sprintf("damaged points: %d; %s; the next point sends again what the volumes still have", f.DamagedPoints, f.Detail)})
	case f.complete && todo.progress.CoveredAt != nil:
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{Type: v1alpha1.ConditionIntact, Status: metav1.ConditionTrue,
			Reason: v1alpha1.ReasonPartsVerified, Message: "verification knows of no damage"})
	case f.complete:
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionIntact)
	}
}

func (r replicationReconciler) record(ctx context.Context, old, next *v1alpha1.Replication) error {
	if equality.Semantic.DeepEqual(old.Status, next.Status) {
		return nil
	}
	if err := r.cache.Status().Update(ctx, next); err != nil {
		return err
	}
	if isDamaged(next) && !isDamaged(old) {
		r.events.Event(next, corev1.EventTypeWarning, v1alpha1.ReasonPartsDamaged, meta.FindStatusCondition(next.Status.Conditions, v1alpha1.ConditionIntact).Message)
	}
	return nil
}
