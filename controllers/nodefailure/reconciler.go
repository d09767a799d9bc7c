package nodefailure

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
)

// retryConflict is how soon a decision on an old state is taken again.
const retryConflict = 200 * time.Millisecond

// Reconciler applies what Decide plans.
type Reconciler struct {
	Client client.Client
	API    client.Reader // uncached: no decision here may use stale data
	Events record.EventRecorder
	// Grace is how long a node may be lost before anything is withdrawn from it;
	// with 0 only targets and the pods of shares are replaced.
	Grace     time.Duration
	Namespace string // of the volumes' own pods

	memory memory
}

// SetupWithManager registers the reconciler and what wakes it.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).
		Named("nodefailure").
		For(&corev1.Node{}).
		WatchesRawSource(index.FieldSource(mgr.GetFieldIndexer(), &v1alpha1.Volume{}, indexUser, listUsers)).
		Watches(&v1alpha1.Volume{}, handler.EnqueueRequestsFromMapFunc(nodesOfVolume)).
		Watches(&storagev1.VolumeAttachment{}, handler.EnqueueRequestsFromMapFunc(nodeOfAttachment)).
		Complete(r)
}

// indexUser is the index of Volumes by listUsers.
const indexUser = "user"

// listUsers names the nodes that a Volume is attached to, and the one that it was withdrawn from.
func listUsers(o client.Object) (nodes []string) {
	v, ok := o.(*v1alpha1.Volume)
	if !ok {
		return nil
	}
	if v.Spec.Attachment != nil {
		nodes = append(nodes, v.Spec.Attachment.Node)
	}
	if kept, ok := Kept(v); ok {
		nodes = append(nodes, kept.Node)
	}
	for _, h := range *v.Hosts() {
		nodes = append(nodes, h.Node)
	}
	return nodes
}

func nodesOfVolume(_ context.Context, o client.Object) []reconcile.Request {
	v, ok := o.(*v1alpha1.Volume)
	if !ok {
		return nil
	}
	var requests []reconcile.Request
	for _, node := range listUsers(v) {
		requests = append(requests, requestFor(node))
	}
	if v.Status.Target.Node != "" {
		requests = append(requests, requestFor(v.Status.Target.Node))
	}
	return requests
}

func nodeOfAttachment(_ context.Context, o client.Object) []reconcile.Request {
	a, ok := o.(*storagev1.VolumeAttachment)
	if !ok || a.Spec.Attacher != v1alpha1.DriverName {
		return nil
	}
	return []reconcile.Request{requestFor(a.Spec.NodeName)}
}

func requestFor(node string) reconcile.Request {
	return reconcile.Request{NamespacedName: types.NamespacedName{Name: node}}
}

// Reconcile is one pass over one Node.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	s, err := r.gather(ctx, req.Name)
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("read what is on node %s: %w", req.Name, err)
	}
	if s == nil {
		return ctrl.Result{}, nil
	}
	plan := Decide(s)
	if err := r.apply(ctx, s, plan); err != nil {
		if apierrors.IsConflict(err) {
			return ctrl.Result{RequeueAfter: retryConflict}, nil
		}
		return ctrl.Result{}, fmt.Errorf("node %s: %w", req.Name, err)
	}
	return ctrl.Result{RequeueAfter: plan.Again}, nil
}

// recordEvents emits the plan's events. It emits a standing event only once.
func (r *Reconciler) recordEvents(s *State, plan Plan) {
	for _, e := range r.memory.filterNewEvents(s.Node.Name, plan.Events) {
		kind, about := corev1.EventTypeNormal, runtime.Object(s.Node)
		if e.Warning {
			kind = corev1.EventTypeWarning
		}
		switch {
		case e.Volume != nil:
			about = e.Volume
		case e.Pod != nil:
			about = e.Pod
		}
		r.Events.Event(about, kind, e.Reason, e.Message)
	}
}
