package backup

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/lookup"
)

func (s Setup) reconcileStore(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	store, err := lookup.Find[v1alpha1.BackupStore](ctx, s.Client, req.NamespacedName)
	if store == nil || store.DeletionTimestamp != nil {
		return ctrl.Result{}, err // its pods go with it
	}
	var pods corev1.PodList
	if err := s.Client.List(ctx, &pods, client.MatchingFields{indexStore: store.Name}, client.UnsafeDisableDeepCopy); err != nil {
		return ctrl.Result{}, err
	}
	found := storeState{now: time.Now(), store: store, pods: pods.Items}
	todo := decideStore(found)
	if todo.start != nil {
		if found.refused = s.startIfCurrent(ctx, store, todo.step); found.refused != nil {
			todo = decideStore(found)
		}
	}
	if before := store.Status; !equality.Semantic.DeepEqual(before, todo.status) {
		store.Status = todo.status
		if err = s.Client.Status().Update(ctx, store); err == nil {
			s.warn(store, before.Conditions, store.Status.Conditions, v1alpha1.ConditionReady, v1alpha1.ConditionConditionalWrites)
		}
	}
	return s.finish(ctx, todo.probe, todo.step, err, found.refused)
}

func (s Setup) reconcileImport(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	b, err := lookup.Find[v1alpha1.Backup](ctx, s.Client, req.NamespacedName)
	if b == nil || !b.Imported() {
		return ctrl.Result{}, err
	}
	found := importState{now: time.Now(), backup: b}
	if found.store, err = s.findStore(ctx, b.Spec.Store); err != nil {
		return ctrl.Result{}, err
	}
	if found.pod, err = s.findPod(ctx, describeName(b)); err != nil {
		return ctrl.Result{}, err
	}
	todo := decideImport(found)
	if todo.delete {
		return ctrl.Result{}, client.IgnoreNotFound(s.Client.Delete(ctx, b, client.Preconditions{UID: &b.UID}))
	}
	if todo.start != nil {
		if found.refused = s.startIfCurrent(ctx, b, todo.step); found.refused != nil {
			todo = decideImport(found)
		}
	}
	return s.finish(ctx, found.pod, todo.step, s.writeStatus(ctx, b, todo.backup), found.refused)
}

// startIfCurrent starts no mover for an object that the cache has an old version of. The result of
// the last mover may be just what it lacks. The newer version wakes the reconciler again.
func (s Setup) startIfCurrent(ctx context.Context, o client.Object, todo step) error {
	if current, err := s.isCurrent(ctx, o); !current {
		return err
	}
	return s.movers().Start(ctx, *todo.start)
}

func (s Setup) isCurrent(ctx context.Context, o client.Object) (bool, error) {
	now := o.DeepCopyObject().(client.Object) //nolint:forcetypeassert // a copy has the same type
	if err := s.API.Get(ctx, client.ObjectKeyFromObject(o), now); err != nil {
		return false, client.IgnoreNotFound(err)
	}
	return now.GetResourceVersion() == o.GetResourceVersion(), nil
}

func (s Setup) writeStatus(ctx context.Context, have, want *v1alpha1.Backup) error {
	if equality.Semantic.DeepEqual(have.Status, want.Status) {
		return nil
	}
	if err := s.Client.Status().Update(ctx, want); err != nil {
		return err
	}
	s.warn(want, have.Status.Conditions, want.Status.Conditions, v1alpha1.ConditionReady, v1alpha1.ConditionMaintained)
	if want.Status.LostBytes > have.Status.LostBytes {
		s.Events.Eventf(want, corev1.EventTypeWarning, "Incomplete", "the backup lacks %d bytes that no replica could read", want.Status.LostBytes)
	}
	return nil
}
