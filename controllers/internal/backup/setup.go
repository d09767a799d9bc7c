package backup

import (
	"context"
	"errors"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
)

// Setup has what the reconcilers share.
type Setup struct {
	Client   client.Client
	API      client.Reader // past the cache
	Events   record.EventRecorder
	Settings resources.Settings
	HTTP     *http.Client // asks movers; nil: a direct connection
}

// The indexes of the cache.
const (
	indexSeries = "backup-series" // of Backups and Snapshots: their seriesKey; of Volumes: the series they restore from, through any store
	indexStore  = "backup-store"  // of Backups; of pods that probe, upload or maintain
	indexSource = "backup-source" // of Snapshots for backups: their volume
)

// SetupWithManager registers the reconcilers and what wakes them.
func (s Setup) SetupWithManager(mgr ctrl.Manager) error {
	indexes := index.Source(mgr.GetFieldIndexer(), addIndexes)
	by, series := handler.EnqueueRequestsFromMapFunc, &seriesReconciler{Setup: s}
	return errors.Join(
		ctrl.NewControllerManagedBy(mgr).Named("backupstore").WatchesRawSource(indexes).
			For(&v1alpha1.BackupStore{}).
			Watches(&corev1.Pod{}, by(requests(storeOfPod))).
			Complete(reconcile.Func(s.reconcileStore)),
		ctrl.NewControllerManagedBy(mgr).Named("backup").WatchesRawSource(indexes).
			Watches(&v1alpha1.Backup{}, by(requests(seriesOf))).
			Watches(&v1alpha1.Snapshot{}, by(requests(seriesOf))).
			Watches(&v1alpha1.Volume{}, by(series.waitingForVolume)).
			Watches(&v1alpha1.BackupStore{}, by(s.backupsOfStore(seriesOf))).
			Watches(&corev1.Pod{}, by(series.waitingForPod)).
			Complete(series),
		ctrl.NewControllerManagedBy(mgr).Named("backupimport").WatchesRawSource(indexes).
			Watches(&v1alpha1.Backup{}, by(requests(nameOfImport))).
			Watches(&v1alpha1.BackupStore{}, by(s.backupsOfStore(nameOfImport))).
			Watches(&corev1.Pod{}, by(requests(importOfPod))).
			Complete(reconcile.Func(s.reconcileImport)))
}

func addIndexes(ctx context.Context, to client.FieldIndexer) error {
	return errors.Join(
		to.IndexField(ctx, &v1alpha1.Backup{}, indexSeries, seriesOf),
		to.IndexField(ctx, &v1alpha1.Snapshot{}, indexSeries, seriesOf),
		to.IndexField(ctx, &v1alpha1.Volume{}, indexSeries, seriesOf),
		to.IndexField(ctx, &v1alpha1.Snapshot{}, indexSource, volumeOfSnapshot),
		to.IndexField(ctx, &v1alpha1.Backup{}, indexStore, storeOfBackup),
		to.IndexField(ctx, &corev1.Pod{}, indexStore, storeOfPod))
}

func seriesOf(o client.Object) []string {
	switch o := o.(type) {
	case *v1alpha1.Backup:
		if !o.Imported() {
			return []string{seriesKey{o.Spec.Store, o.Spec.Series}.String()}
		}
	case *v1alpha1.Snapshot:
		if o.ForBackup() {
			return []string{o.Annotations[v1alpha1.AnnotationBackupSeries]}
		}
	case *v1alpha1.Volume:
		if text := o.RestoresFrom(); text != "" {
			id, _ := backups.ParseID(text) // a wrong ID names no series
			return []string{id.Series}
		}
	}
	return nil
}

func volumeOfSnapshot(o client.Object) []string {
	if x, ok := o.(*v1alpha1.Snapshot); ok && x.ForBackup() {
		return []string{x.Spec.Volume}
	}
	return nil
}

func storeOfBackup(o client.Object) []string {
	if b, ok := o.(*v1alpha1.Backup); ok {
		return []string{b.Spec.Store}
	}
	return nil
}

// seriesCommands are those that need a turn.
var seriesCommands = []string{mover.CommandUpload, mover.CommandMaintain}

func worksOnSeries(pod client.Object) bool {
	return slices.Contains(seriesCommands, pod.GetLabels()[v1alpha1.LabelMover])
}

func storeOfPod(pod client.Object) []string {
	if labels := pod.GetLabels(); worksOnSeries(pod) || labels[v1alpha1.LabelMover] == mover.CommandProbe {
		return []string{labels[v1alpha1.LabelStore]}
	}
	return nil
}

func nameOfImport(o client.Object) []string {
	if b, ok := o.(*v1alpha1.Backup); ok && b.Imported() {
		return []string{b.Name}
	}
	return nil
}

func importOfPod(pod client.Object) []string {
	if owner := metav1.GetControllerOf(pod); owner != nil && pod.GetLabels()[v1alpha1.LabelMover] == mover.CommandDescribe {
		return []string{owner.Name}
	}
	return nil
}

func request(name string) reconcile.Request {
	return reconcile.Request{NamespacedName: types.NamespacedName{Name: name}}
}

func requests(names client.IndexerFunc) handler.MapFunc {
	return func(_ context.Context, o client.Object) (all []reconcile.Request) {
		for _, name := range names(o) {
			all = append(all, request(name))
		}
		return all
	}
}

func (s Setup) backupsOfStore(names client.IndexerFunc) handler.MapFunc {
	return func(ctx context.Context, store client.Object) (all []reconcile.Request) {
		var list v1alpha1.BackupList
		// This fails only before the index exists. Each Backup then gets a pass anyway.
		_ = s.Client.List(ctx, &list, client.MatchingFields{indexStore: store.GetName()}, client.UnsafeDisableDeepCopy)
		for i := range list.Items {
			all = append(all, requests(names)(ctx, &list.Items[i])...)
		}
		return all
	}
}

func (s Setup) movers() movers.Client {
	return movers.Client{Client: s.Client, API: s.API, Settings: s.Settings, HTTP: s.HTTP}
}

// findStore asks the API server before it calls a store missing: that lets deleted Backups go.
func (s Setup) findStore(ctx context.Context, name string) (*v1alpha1.BackupStore, error) {
	store, err := lookup.Find[v1alpha1.BackupStore](ctx, s.Client, client.ObjectKey{Name: name})
	if store == nil && err == nil && name != "" {
		store, err = lookup.Find[v1alpha1.BackupStore](ctx, s.API, client.ObjectKey{Name: name})
	}
	if store == nil || store.DeletionTimestamp != nil { // the garbage collector would delete each new mover
		return nil, err
	}
	return store, nil
}

func (s Setup) findPod(ctx context.Context, name string) (*corev1.Pod, error) {
	return lookup.Find[corev1.Pod](ctx, s.Client, client.ObjectKey{Namespace: s.Settings.Namespace, Name: name})
}

// warn records an event for each of these conditions that has a new reason to be False.
func (s Setup) warn(o client.Object, before, after []metav1.Condition, types ...string) {
	routine := []string{v1alpha1.ReasonQueued, v1alpha1.ReasonUploading, v1alpha1.ReasonDeleted}
	for _, c := range after {
		old := meta.FindStatusCondition(before, c.Type)
		isNew := old == nil || old.Reason != c.Reason
		if isNew && c.Status == metav1.ConditionFalse && slices.Contains(types, c.Type) && !slices.Contains(routine, c.Reason) {
			s.Events.Event(o, corev1.EventTypeWarning, c.Reason, c.Message)
		}
	}
}

// finish removes the pod if the step says so, and ends a pass. err is that of its writes.
func (s Setup) finish(ctx context.Context, pod *corev1.Pod, todo step, err, refused error) (ctrl.Result, error) {
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return ctrl.Result{}, nil // the newer version wakes this again
	}
	if err == nil && todo.remove {
		err = s.movers().Remove(ctx, pod)
	}
	if err := errors.Join(err, refused); err != nil {
		return ctrl.Result{}, err
	}
	return ctrl.Result{RequeueAfter: todo.again}, nil
}
