package verify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/controllers/internal/movers"
)

// indexSeries has the series, as STORE/SERIES, of a Backup and of a policy's unreadable backups.
const indexSeries = "verify.series"

// Setup has what the reconcilers need.
type Setup struct {
	Movers movers.Client
	Events record.EventRecorder
}

// SetupWithManager registers the reconcilers when the operator leads, because an index starts its watch.
func (s Setup) SetupWithManager(mgr ctrl.Manager) error {
	return index.WhenLeading(mgr, "the verification of backups", func(ctx context.Context, mgr ctrl.Manager) error {
		r := runner{cache: s.Movers.Client, movers: s.Movers, events: s.Events}
		return errors.Join(backupReconciler{r}.register(ctx, mgr), replicationReconciler{r}.register(mgr))
	})
}

func (r backupReconciler) register(ctx context.Context, mgr ctrl.Manager) error {
	b := ctrl.NewControllerManagedBy(mgr).Named("verify-backups").
		Watches(&corev1.Pod{}, enqueueNames(listSeries)).
		Watches(&v1alpha1.BackupStore{}, handler.EnqueueRequestsFromMapFunc(r.listSeriesOfStore))
	for _, kind := range []client.Object{&v1alpha1.Backup{}, &v1alpha1.ProtectionPolicy{}} {
		if err := mgr.GetFieldIndexer().IndexField(ctx, kind, indexSeries, listSeries); err != nil {
			return err
		}
		b = b.Watches(kind, enqueueNames(listSeries))
	}
	return b.Complete(r)
}

func listSeries(o client.Object) []string {
	switch o := o.(type) {
	case *v1alpha1.Backup:
		if !o.Imported() {
			return []string{o.Spec.Store + "/" + o.Spec.Series}
		}
	case *v1alpha1.ProtectionPolicy:
		return slices.Collect(maps.Keys(listUnreadable(o)))
	case *corev1.Pod:
		if subject := o.Annotations[annotationSubject]; subject != "" && !strings.HasPrefix(subject, replicationPrefix) {
			return []string{subject}
		}
	}
	return nil
}

func enqueueNames(list func(client.Object) []string) handler.EventHandler {
	return handler.EnqueueRequestsFromMapFunc(func(_ context.Context, o client.Object) []ctrl.Request { return requestsFor(list(o)) })
}

func requestsFor(names []string) (requests []ctrl.Request) {
	for _, name := range names {
		requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKey{Name: name}})
	}
	return requests
}

func (r backupReconciler) listSeriesOfStore(ctx context.Context, o client.Object) []ctrl.Request {
	var all v1alpha1.BackupList
	if err := r.cache.List(ctx, &all, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list backups")
	}
	var names []string
	for i := range all.Items {
		if all.Items[i].Spec.Store == o.GetName() {
			names = append(names, listSeries(&all.Items[i])...)
		}
	}
	return requestsFor(names)
}

// resultOf asks again soon if the cache was behind. Other reconcilers write the same statuses.
func resultOf(again time.Duration, err error) (ctrl.Result, error) {
	switch {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		return ctrl.Result{RequeueAfter: time.Second}, nil
	case err != nil:
		return ctrl.Result{}, fmt.Errorf("verify a series: %w", err)
	}
	return ctrl.Result{RequeueAfter: again}, nil
}
