package snapshot

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/controllers/internal/uninstall"
)

// Reconciler applies what Decide returns.
type Reconciler struct {
	Client client.Client
	API    client.Reader // past the cache
}

// SetupWithManager registers the reconciler and what wakes it.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).
		Named("snapshot").
		For(&v1alpha1.Snapshot{}).
		WatchesRawSource(index.FieldSource(mgr.GetFieldIndexer(), &v1alpha1.Volume{}, indexSource, listSource)).
		Watches(&v1alpha1.Volume{}, handler.EnqueueRequestsFromMapFunc(r.listSnapshotsOf)).
		Complete(r)
}

// indexSource is the index of Volumes by listSource.
const indexSource = "source"

// listSource names the Snapshot that a Volume reads from, or will.
func listSource(o client.Object) []string {
	if v, ok := o.(*v1alpha1.Volume); ok && v.Copying() {
		return []string{v.Spec.Source.Snapshot}
	}
	return nil
}

// listSnapshotsOf returns the Snapshot that a Volume is restored from. If the Volume is deleted or
// not initialized, it also returns the Volume's own Snapshots.
func (r *Reconciler) listSnapshotsOf(ctx context.Context, o client.Object) []reconcile.Request {
	v, ok := o.(*v1alpha1.Volume)
	if !ok {
		return nil
	}
	var requests []reconcile.Request
	if v.Spec.Source != nil {
		requests = append(requests, reconcile.Request{NamespacedName: types.NamespacedName{Name: v.Spec.Source.Snapshot}})
	}
	if v.DeletionTimestamp == nil && v.Status.Initialized {
		return requests
	}
	var all v1alpha1.SnapshotList
	if err := r.Client.List(ctx, &all, client.MatchingLabels{v1alpha1.LabelVolume: v.Name}); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list snapshots")
	}
	for _, s := range all.Items {
		requests = append(requests, reconcile.Request{NamespacedName: types.NamespacedName{Name: s.Name}})
	}
	return requests
}

// Reconcile is one pass over one Snapshot.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	f, err := r.gather(ctx, req.Name)
	if err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	plan := Decide(f)
	next := plan.Next
	if plan.Delete {
		err = r.Client.Delete(ctx, next, client.Preconditions{UID: &next.UID, ResourceVersion: &next.ResourceVersion})
	} else if !equality.Semantic.DeepEqual(f.Snapshot.ObjectMeta, next.ObjectMeta) {
		err = r.Client.Update(ctx, next)
	} else if !equality.Semantic.DeepEqual(f.Snapshot.Status, next.Status) {
		err = r.Client.Status().Update(ctx, next)
	}
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return ctrl.Result{}, nil // the newer version wakes this again
	}
	if err != nil {
		return ctrl.Result{}, fmt.Errorf("snapshot %s: %w", req.Name, err)
	}
	return ctrl.Result{RequeueAfter: plan.Again}, nil
}

func (r *Reconciler) gather(ctx context.Context, name string) (Found, error) {
	f := Found{Now: time.Now(), Snapshot: &v1alpha1.Snapshot{}}
	if err := r.Client.Get(ctx, client.ObjectKey{Name: name}, f.Snapshot); err != nil {
		return f, err
	}
	if err := r.readUsers(ctx, &f); err != nil {
		return f, err
	}
	var of v1alpha1.Volume
	err := r.API.Get(ctx, client.ObjectKey{Name: f.Snapshot.Spec.Volume}, &of)
	f.VolumeGone, f.Retired = apierrors.IsNotFound(err), of.Retired()
	if client.IgnoreNotFound(err) != nil || f.Snapshot.DeletionTimestamp == nil {
		return f, client.IgnoreNotFound(err)
	}
	f.Uninstalling, err = uninstall.Of(ctx, r.API, "snapshots")
	return f, err
}

// readUsers finds the copies of a Snapshot. Once it is deleted, only those in usedBy count. They
// are read past the cache, because the data goes when none is left.
func (r *Reconciler) readUsers(ctx context.Context, f *Found) error {
	s := f.Snapshot
	if s.DeletionTimestamp == nil {
		var copies v1alpha1.VolumeList
		err := r.Client.List(ctx, &copies, client.MatchingFields{indexSource: s.Name}, client.UnsafeDisableDeepCopy)
		for i := range copies.Items {
			f.Users = append(f.Users, copies.Items[i].Name)
		}
		slices.Sort(f.Users)
		return err
	}
	for _, name := range slices.Sorted(slices.Values(s.Status.UsedBy)) {
		var v v1alpha1.Volume
		if err := r.API.Get(ctx, client.ObjectKey{Name: name}, &v); client.IgnoreNotFound(err) != nil {
			return err
		}
		if slices.Contains(listSource(&v), s.Name) {
			f.Users = append(f.Users, name)
		}
	}
	return nil
}
