package drill

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/index"
	"github.com/cask-storage/cask/controllers/internal/lookup"
)

const (
	indexPolicy = "drill.policy" // of the objects of drills: NAMESPACE/NAME
	indexVolume = "drill.volume" // of Backups: the Volume that they were taken from
)

// SetupWithManager registers the reconciler when the operator leads. An index starts its watch, and
// an operator that only stands by should not hold all claims.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	return index.WhenLeading(mgr, "drills", r.register)
}

func (r *Reconciler) register(ctx context.Context, mgr ctrl.Manager) error {
	b := ctrl.NewControllerManagedBy(mgr).Named("drill").For(&v1alpha1.ProtectionPolicy{}).
		Watches(&v1alpha1.Backup{}, handler.EnqueueRequestsFromMapFunc(r.listPoliciesOfBackup)).
		Watches(&v1alpha1.Volume{}, handler.EnqueueRequestsFromMapFunc(r.listPolicyOfVolume))
	for _, kind := range []client.Object{&corev1.PersistentVolumeClaim{}, &corev1.PersistentVolume{}, &corev1.Pod{}} {
		b = b.Watches(kind, handler.EnqueueRequestsFromMapFunc(r.listPolicyOf))
		err := mgr.GetFieldIndexer().IndexField(ctx, kind, indexPolicy, func(o client.Object) []string {
			if key, ok := policyOf(o, r.Movers.Settings.Namespace); ok {
				return []string{key.String()}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	err := mgr.GetFieldIndexer().IndexField(ctx, &v1alpha1.Backup{}, indexVolume, func(o client.Object) []string {
		if source := o.(*v1alpha1.Backup).Spec.Source; source != nil {
			return []string{source.Volume}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return b.Complete(r)
}

// listPolicyOf ignores live claims: their changes reach status.claims of their policies.
func (r *Reconciler) listPolicyOf(_ context.Context, o client.Object) []ctrl.Request {
	if key, ok := policyOf(o, r.Movers.Settings.Namespace); ok {
		return []ctrl.Request{{NamespacedName: key}}
	}
	return nil
}

func (r *Reconciler) listPolicyOfVolume(ctx context.Context, o client.Object) []ctrl.Request {
	v := o.(*v1alpha1.Volume)
	if !v.Spec.Source.FromBackup() {
		return nil
	}
	var key client.ObjectKey
	key.Namespace, key.Name, _ = strings.Cut(v.Spec.Claim, "/")
	if c, _ := lookup.Find[corev1.PersistentVolumeClaim](ctx, r.Client, key); c != nil { // a drill also polls
		return r.listPolicyOf(ctx, c)
	}
	return nil
}

func (r *Reconciler) listPoliciesOfBackup(ctx context.Context, o client.Object) (requests []ctrl.Request) {
	b := o.(*v1alpha1.Backup)
	if b.Imported() || b.Spec.Source.Claim.Namespace == "" {
		return nil
	}
	var all v1alpha1.ProtectionPolicyList
	if err := r.Client.List(ctx, &all, client.InNamespace(b.Spec.Source.Claim.Namespace), client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list policies")
	}
	for _, policy := range pointers(all.Items) {
		if slices.ContainsFunc(policy.Status.Claims, func(c v1alpha1.ProtectedClaim) bool { return c.Name == b.Spec.Source.Claim.Name }) {
			requests = append(requests, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(policy)})
		}
	}
	return requests
}
