package drill

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// Reconciler applies what decide returns. Its requests name policies, also deleted ones.
type Reconciler struct {
	Client client.Client
	API    client.Reader // past the cache
	Events record.EventRecorder
	Movers movers.Client
}

// refusedError is an answer that asking again would not change.
type refusedError struct{ error }

// Reconcile is one pass over one policy.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	s, err := r.gather(ctx, req.NamespacedName)
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("drills of policy %s: %w", req, err)
	}
	todo := decide(s)
	err = r.apply(ctx, s, todo)
	if refused, ok := errors.AsType[refusedError](err); ok {
		s.refusal = refused.Error()
		todo = decide(s)
		err = r.apply(ctx, s, todo)
	}
	switch {
	case apierrors.IsConflict(err): // package protection writes the same status
		return ctrl.Result{RequeueAfter: time.Second}, nil
	case err != nil:
		return ctrl.Result{}, fmt.Errorf("drills of policy %s: %w", req, err)
	}
	return ctrl.Result{RequeueAfter: todo.requeueAfter}, nil
}

// apply records a step before it acts on it. It updates s.policy.
func (r *Reconciler) apply(ctx context.Context, s state, todo plan) error {
	if s.policy != nil && !equality.Semantic.DeepEqual(s.policy.Status, todo.status) {
		s.policy.Status = todo.status
		if err := r.Client.Status().Update(ctx, s.policy); err != nil {
			return client.IgnoreNotFound(err)
		}
	}
	for _, e := range todo.events {
		r.Events.Event(s.policy, e.typ, e.reason, e.message)
	}
	for _, p := range todo.reclaim {
		next := p.DeepCopy()
		next.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
		if err := r.Client.Patch(ctx, next, client.MergeFromWithOptions(p, client.MergeFromWithOptimisticLock{})); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	for _, o := range todo.delete {
		if err := r.remove(ctx, o); err != nil {
			return err
		}
	}
	for _, o := range todo.create {
		if err := r.create(ctx, s, o); err != nil {
			return err
		}
	}
	return nil
}

func (r *Reconciler) remove(ctx context.Context, o client.Object) error {
	if pod, ok := o.(*corev1.Pod); ok {
		return r.Movers.Remove(ctx, pod)
	}
	// By default the pods of a Job would stay.
	return client.IgnoreNotFound(r.Client.Delete(ctx, o, client.Preconditions{UID: ptr.To(o.GetUID())}, client.PropagationPolicy(metav1.DeletePropagationBackground)))
}

func (r *Reconciler) create(ctx context.Context, s state, o client.Object) error {
	if o.GetLabels()[v1alpha1.LabelRole] == v1alpha1.RoleMover && o.GetLabels()[v1alpha1.LabelDrill] == rolePod {
		if err := r.Movers.Prepare(ctx, resources.Mover{}); err != nil {
			return err
		}
	}
	kind := reflect.TypeOf(o).Elem()
	err := r.Client.Create(ctx, o)
	if err == nil {
		return nil
	}
	// The cache can be behind. A quota then refuses the second creation, before its name is compared.
	existing := reflect.New(kind).Interface().(client.Object)
	switch getErr := r.API.Get(ctx, client.ObjectKeyFromObject(o), existing); {
	case getErr == nil && r.belongsTo(existing, s.key):
		return nil
	case getErr == nil:
		return refusedError{fmt.Errorf("%s %s exists, and does not belong to the drill; rename it or the policy", kind.Name(), o.GetName())}
	case apierrors.IsNotFound(getErr) && (apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)):
		return refusedError{err}
	}
	return err
}
