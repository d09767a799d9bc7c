package accounts

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/cask-storage/cask/controllers/internal/resources"
)

// pause is the time between two pods of an account: the I/O of a volume waits some seconds
// for its next target, and not all volumes should wait together.
const pause = 2 * time.Second

// Reconciler watches the accounts of the pods that the operator creates and that use the
// API. Helm or kubectl replaces all others.
type Reconciler struct{ Client client.Client }

// SetupWithManager registers the reconciler.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	ours := predicate.NewPredicateFuncs(func(o client.Object) bool {
		return slices.Contains([]string{resources.ServiceAccountTarget, resources.ServiceAccountIOC, resources.ServiceAccountShare}, o.GetName())
	})
	return ctrl.NewControllerManagedBy(mgr).Named("accounts").For(&corev1.ServiceAccount{}).WithEventFilter(ours).Complete(r)
}

// Reconcile deletes one pod that is older than its account. Its owner creates the next one.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var account corev1.ServiceAccount
	if err := r.Client.Get(ctx, req.NamespacedName, &account); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	var pods corev1.PodList
	if err := r.Client.List(ctx, &pods, client.InNamespace(account.Namespace)); err != nil {
		return ctrl.Result{}, fmt.Errorf("list the pods of ServiceAccount %s: %w", req, err)
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		if !outlived(pod, &account) {
			continue
		}
		log.FromContext(ctx).Info("Replacing a pod whose ServiceAccount was created again", "pod", pod.Name)
		if err := r.Client.Delete(ctx, pod, client.Preconditions{UID: &pod.UID}); client.IgnoreNotFound(err) != nil {
			return ctrl.Result{}, fmt.Errorf("delete pod %s, which has the token of an earlier ServiceAccount: %w", pod.Name, err)
		}
		return ctrl.Result{RequeueAfter: pause}, nil
	}
	return ctrl.Result{}, nil
}

// outlived reports whether the pod has a token of an earlier account of the same name.
func outlived(pod *corev1.Pod, account *corev1.ServiceAccount) bool {
	return pod.Spec.ServiceAccountName == account.Name && pod.DeletionTimestamp == nil && pod.CreationTimestamp.Before(&account.CreationTimestamp)
}
