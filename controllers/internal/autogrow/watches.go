package autogrow

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// ClaimCache is how the manager must cache claims: those of all namespaces.
func ClaimCache() cache.ByObject {
	return cache.ByObject{Namespaces: map[string]cache.Config{cache.AllNamespaces: {}}, Transform: cache.TransformStripManagedFields()}
}

// SetupWithManager registers the reconciler when the operator leads. An index starts its watch, and
// an operator that only stands by should not hold all claims.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	return index.WhenLeading(mgr, "automatic growth", r.register)
}

func (r *Reconciler) register(ctx context.Context, mgr ctrl.Manager) error {
	if err := addIndexes(ctx, mgr.GetFieldIndexer()); err != nil {
		return err
	}
	return ctrl.NewControllerManagedBy(mgr).Named("autogrow").
		For(&v1alpha1.Volume{}).
		Watches(&corev1.Event{}, handler.EnqueueRequestsFromMapFunc(listReportedVolumes)).
		Watches(&corev1.PersistentVolume{}, handler.EnqueueRequestsFromMapFunc(listVolumeOfPV)).
		Watches(&corev1.PersistentVolumeClaim{}, handler.EnqueueRequestsFromMapFunc(r.listVolumeOfClaim)).
		Watches(&storagev1.StorageClass{}, handler.EnqueueRequestsFromMapFunc(r.listGrowableVolumes)).
		Complete(r)
}

func requestFor(volume string) ctrl.Request {
	return ctrl.Request{NamespacedName: client.ObjectKey{Name: volume}}
}

// listReportedVolumes is called for the old and the new version of a report.
func listReportedVolumes(_ context.Context, o client.Object) (requests []ctrl.Request) {
	report, _ := attachments.Decode(o.(*corev1.Event))
	for _, a := range report.Attachments {
		if a.Fullness.Percent() > 0 {
			requests = append(requests, requestFor(a.Volume))
		}
	}
	return requests
}

func listVolumeOfPV(_ context.Context, o client.Object) []ctrl.Request {
	if name := pv.VolumeOf(o.(*corev1.PersistentVolume)); name != "" {
		return []ctrl.Request{requestFor(name)}
	}
	return nil
}

func (r *Reconciler) listVolumeOfClaim(ctx context.Context, o client.Object) []ctrl.Request {
	var bound corev1.PersistentVolume
	if err := r.Client.Get(ctx, client.ObjectKey{Name: o.(*corev1.PersistentVolumeClaim).Spec.VolumeName}, &bound); err != nil {
		return nil // the PersistentVolume starts a pass when it appears
	}
	return listVolumeOfPV(ctx, &bound)
}

func (r *Reconciler) listGrowableVolumes(ctx context.Context, _ client.Object) (requests []ctrl.Request) {
	var volumes v1alpha1.VolumeList
	if err := r.Client.List(ctx, &volumes, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list volumes")
	}
	for i := range volumes.Items {
		if v := &volumes.Items[i]; meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionGrowable) != nil {
			requests = append(requests, requestFor(v.Name))
		}
	}
	return requests
}
