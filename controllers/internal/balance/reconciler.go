// Package balance requests the moves that internal/rules/moves finds due: replicas that follow
// their pod, and the rebalancing of pools that ask for it. It writes only status.move of Volumes;
// package volume carries the moves out.
//
// Concurrency: one pass for the whole cluster at a time, so that it can limit the moves.
package balance

// +kubebuilder:rbac:groups=cask.storage,resources=volumes;storagepools,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=volumes/status,verbs=update
// +kubebuilder:rbac:groups="",resources=nodes,verbs=get;list;watch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/moves"
)

const (
	collectChanges = 5 * time.Second // a pass reads all volumes, so changes share one
	recheck        = time.Minute     // some moves become due by time alone
)

// Reconciler requests moves.
type Reconciler struct {
	Client client.Client
	API    client.Reader // past the cache
}

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// SetupWithManager registers the reconciler and what wakes it.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	wake := func(q queue) { q.AddAfter(reconcile.Request{}, collectChanges) }
	soon := handler.Funcs{
		CreateFunc: func(_ context.Context, _ event.CreateEvent, q queue) { wake(q) },
		UpdateFunc: func(_ context.Context, _ event.UpdateEvent, q queue) { wake(q) },
	}
	return ctrl.NewControllerManagedBy(mgr).Named("balance").
		Watches(&v1alpha1.Volume{}, soon).
		Watches(&v1alpha1.StoragePool{}, soon).
		Complete(r)
}

// Reconcile asks the API server only if the cache shows that a move is due.
func (r *Reconciler) Reconcile(ctx context.Context, _ ctrl.Request) (ctrl.Result, error) {
	c, err := r.readCache(ctx)
	if err != nil || !moves.Wanted(c) {
		return ctrl.Result{}, err
	}
	if len(moves.Due(c)) > 0 {
		if err := r.requestMoves(ctx, c); err != nil {
			return ctrl.Result{}, err
		}
	}
	return ctrl.Result{RequeueAfter: recheck}, nil
}

// readCache returns the cache's own objects, which must not be changed.
func (r *Reconciler) readCache(ctx context.Context) (*moves.Cluster, error) {
	var volumes v1alpha1.VolumeList
	var pools v1alpha1.StoragePoolList
	var nodes corev1.NodeList
	for _, list := range []client.ObjectList{&volumes, &pools, &nodes} {
		if err := r.Client.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
			return nil, err
		}
	}
	return &moves.Cluster{Now: time.Now(), Volumes: volumes.Items, Pools: pools.Items, Nodes: nodes.Items}, nil
}

// requestMoves reads the Volumes again, because the cache may lack the requests of the last pass.
func (r *Reconciler) requestMoves(ctx context.Context, c *moves.Cluster) error {
	var fresh v1alpha1.VolumeList
	if err := r.API.List(ctx, &fresh); err != nil {
		return err
	}
	c.Volumes = fresh.Items
	var failed []error
	for _, m := range moves.Due(c) {
		v := &c.Volumes[slices.IndexFunc(c.Volumes, func(v v1alpha1.Volume) bool { return v.Name == m.Volume })]
		v.Status.Move = m.Request(c.Now)
		err := r.Client.Status().Update(ctx, v)
		if client.IgnoreNotFound(err) != nil && !apierrors.IsConflict(err) { // the change that conflicts causes the next pass
			failed = append(failed, fmt.Errorf("request a move of volume %s: %w", v.Name, err))
		}
	}
	return errors.Join(failed...)
}
