// Package binding keeps v1alpha1.AnnotationBinding of each Volume up to date. A target cannot read
// claims, so it copies this annotation into the extents.
//
//	the Volume's PersistentVolume    the annotation
//	-------------------------------  ---------------------------------------------------
//	is bound                         describes it and its claim
//	is about to be deleted with it   stays as it was
//	is retained, unbound or gone     stays as it was, marked as released
//	has never been bound             is absent
//
// Concurrency: one pass at a time, on the cache.
package binding

// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims;persistentvolumes,verbs=list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=volumes,verbs=list;watch;patch

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// indexVolume of PersistentVolumes is the name of their Volume.
const indexVolume = "binding.volume"

// Reconciler writes the annotation.
type Reconciler struct{ Client client.Client }

// SetupWithManager registers the reconciler when the operator leads. One that only stands by should
// not hold all claims.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	return index.WhenLeading(mgr, "the bindings of volumes", r.register)
}

func (r *Reconciler) register(ctx context.Context, mgr ctrl.Manager) error {
	err := mgr.GetFieldIndexer().IndexField(ctx, &corev1.PersistentVolume{}, indexVolume, func(o client.Object) []string {
		return []string{pv.VolumeOf(o.(*corev1.PersistentVolume))}
	})
	if err != nil {
		return err
	}
	return ctrl.NewControllerManagedBy(mgr).Named("binding").
		For(&v1alpha1.Volume{}, builder.WithPredicates(predicate.AnnotationChangedPredicate{})).
		Watches(&corev1.PersistentVolume{}, handler.EnqueueRequestsFromMapFunc(listVolumeOfPV)).
		Watches(&corev1.PersistentVolumeClaim{}, handler.EnqueueRequestsFromMapFunc(r.listVolumeOfClaim)).
		Complete(r)
}

func listVolumeOfPV(_ context.Context, o client.Object) []ctrl.Request {
	if name := pv.VolumeOf(o.(*corev1.PersistentVolume)); name != "" {
		return []ctrl.Request{{NamespacedName: client.ObjectKey{Name: name}}}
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

// Reconcile is one pass over one Volume.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var v v1alpha1.Volume
	if err := r.Client.Get(ctx, req.NamespacedName, &v); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	b, err := r.findBinding(ctx, &v)
	if err != nil || b == nil || b.Encode() == v.Annotations[v1alpha1.AnnotationBinding] {
		return ctrl.Result{}, err
	}
	next := v.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, v1alpha1.AnnotationBinding, b.Encode())
	if err := r.Client.Patch(ctx, next, client.MergeFrom(&v)); client.IgnoreNotFound(err) != nil {
		return ctrl.Result{}, fmt.Errorf("volume %s: write the annotation %s: %w", v.Name, v1alpha1.AnnotationBinding, err)
	}
	return ctrl.Result{}, nil
}

// findBinding returns nil if there is nothing to write.
func (r *Reconciler) findBinding(ctx context.Context, v *v1alpha1.Volume) (*pv.Binding, error) {
	var all corev1.PersistentVolumeList
	if err := r.Client.List(ctx, &all, client.MatchingFields{indexVolume: v.Name}); err != nil {
		return nil, err
	}
	var newest *pv.Binding
	for i := range all.Items {
		p, claim := &all.Items[i], new(corev1.PersistentVolumeClaim)
		ref := p.Spec.ClaimRef
		if ref == nil || ref.UID == "" {
			continue
		}
		if err := r.Client.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, claim); client.IgnoreNotFound(err) != nil {
			return nil, err
		}
		if claim.UID != ref.UID {
			continue
		}
		if b := pv.Describe(p, claim); newest == nil || isNewer(b, *newest) {
			newest = &b
		}
	}
	if newest == nil {
		return release(v, all.Items), nil
	}
	return newest, nil
}

// release returns the binding of a volume without a claim, or nil to leave it as it is. A write
// would make the deletion of the Volume fail with a conflict.
func release(v *v1alpha1.Volume, pvs []corev1.PersistentVolume) *pv.Binding {
	last := pv.BindingOf(v)
	if last == nil {
		return nil
	}
	for _, p := range pvs {
		last.ReclaimPolicy = p.Spec.PersistentVolumeReclaimPolicy
		if ref := p.Spec.ClaimRef; last.ReclaimPolicy == corev1.PersistentVolumeReclaimDelete && ref != nil && ref.UID != "" {
			return nil
		}
	}
	last.Released = true
	return last
}

// isNewer gives several claims of one volume a fixed order, so that the annotation does not flap.
func isNewer(a, b pv.Binding) bool {
	if a.Created.Equal(&b.Created) {
		return a.Claim().String() < b.Claim().String()
	}
	return b.Created.Before(&a.Created)
}
