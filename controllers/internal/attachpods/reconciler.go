package attachpods

import (
	"context"
	"errors"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/cask-storage/cask/internal/rules/attachments"
)

// endlessGrace is ten years, in seconds. An agent of any release ends only when its last process
// has ended. So a report that is stale or wrong cannot take a volume away.
const endlessGrace = 10 * 365 * 24 * 60 * 60

// Reconciler watches the attach pods, their DaemonSet, and the reports of the nodes.
type Reconciler struct {
	Client    client.Client
	API       client.Reader // without a cache
	Namespace string
}

// SetupWithManager registers the reconciler.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	all := handler.EnqueueRequestsFromMapFunc(func(_ context.Context, o client.Object) []ctrl.Request {
		if _, isReport := o.(*corev1.Event); !isReport && o.GetLabels()[labelComponent] != attachments.DaemonSet {
			return nil
		}
		return []ctrl.Request{{NamespacedName: client.ObjectKey{Namespace: r.Namespace, Name: attachments.DaemonSet}}}
	})
	return ctrl.NewControllerManagedBy(mgr).Named("attachpods").
		Watches(&appsv1.DaemonSet{}, all).Watches(&corev1.Pod{}, all).Watches(&corev1.Event{}, all).Complete(r)
}

// Reconcile goes on after a failure, so that one node does not hold up the others.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	s, err := r.gather(ctx, req.NamespacedName)
	if err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	var errs []error
	each := func(pods []*corev1.Pod, verb string, do func(context.Context, *corev1.Pod) error) {
		for _, pod := range pods {
			// After a conflict or a deletion, the pod's next version starts another pass.
			if err := do(ctx, pod); client.IgnoreNotFound(err) != nil && !apierrors.IsConflict(err) {
				errs = append(errs, fmt.Errorf("%s attach pod %s of node %s: %w", verb, pod.Name, pod.Spec.NodeName, err))
			}
		}
	}
	p := decide(s)
	each(p.retire, "retire", r.retire)
	each(p.update, "note the volumes of", func(ctx context.Context, pod *corev1.Pod) error { return r.Client.Update(ctx, pod) })
	each(p.remove, "delete", r.remove)
	return ctrl.Result{}, errors.Join(errs...)
}

func (r *Reconciler) gather(ctx context.Context, key client.ObjectKey) (state, error) {
	s := state{daemonSet: &appsv1.DaemonSet{}, reports: map[string]attachments.Report{}}
	if err := r.Client.Get(ctx, key, s.daemonSet); err != nil {
		return s, fmt.Errorf("read DaemonSet %s: %w", key, err)
	}
	// What is read here is not changed, so it needs no copy.
	var pods corev1.PodList
	if err := r.Client.List(ctx, &pods, client.InNamespace(key.Namespace), client.MatchingLabels{labelComponent: attachments.DaemonSet}, client.UnsafeDisableDeepCopy); err != nil {
		return s, fmt.Errorf("list the attach pods: %w", err)
	}
	s.pods = pods.Items
	for i := range s.pods {
		if !attachments.IsRetired(&s.pods[i]) {
			continue
		}
		var event corev1.Event
		err := r.Client.Get(ctx, client.ObjectKey{Namespace: key.Namespace, Name: attachments.EventName(s.pods[i].Spec.NodeName)}, &event)
		if client.IgnoreNotFound(err) != nil {
			return s, fmt.Errorf("read the report of node %s: %w", s.pods[i].Spec.NodeName, err)
		}
		if report, ok := attachments.Decode(&event); ok {
			s.reports[report.Node] = report
		}
	}
	return s, nil
}

func (r *Reconciler) retire(ctx context.Context, pod *corev1.Pod) error {
	holder := holderOf(pod)
	err := r.Client.Create(ctx, holder)
	if apierrors.IsAlreadyExists(err) {
		holder = &appsv1.DaemonSet{}
		err = r.API.Get(ctx, client.ObjectKeyFromObject(pod), holder)
	}
	if err != nil {
		return err
	}
	ownedByPod := slices.ContainsFunc(holder.OwnerReferences, func(o metav1.OwnerReference) bool { return o.UID == pod.UID })
	if !ownedByPod || holder.DeletionTimestamp != nil {
		return fmt.Errorf("its name is taken by another DaemonSet; wait until DaemonSet %s is deleted", holder.Name)
	}
	moveToHolder(pod, holder)
	if err := r.Client.Update(ctx, pod); err != nil {
		return err
	}
	log.FromContext(ctx).Info("Retired an outdated attach pod; it stays until its volumes are detached", "pod", pod.Name, "node", pod.Spec.NodeName)
	return nil
}

func (r *Reconciler) remove(ctx context.Context, pod *corev1.Pod) error {
	err := r.Client.Delete(ctx, pod, client.GracePeriodSeconds(endlessGrace), client.Preconditions{UID: &pod.UID, ResourceVersion: &pod.ResourceVersion})
	if err == nil {
		log.FromContext(ctx).Info("Deleted an outdated attach pod that serves no volume", "pod", pod.Name, "node", pod.Spec.NodeName)
	}
	return err
}
