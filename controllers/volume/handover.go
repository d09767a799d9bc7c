package volume

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// Kubernetes needs seconds to start a pod and to route a Service to it. So a target that serves
// is replaced by a rolling update: the new pod is ready while it stands by, Kubernetes ends the
// old one, and the new one takes the epoch that the old one gives back.
//
//	what happens                           what follows
//	-------------------------------------  ---------------------------------------------
//	the new pod cannot start               The old one serves on. PodsReady says why.
//	it lacks its image, and the old pod    The rolling update goes on, so that the old
//	is deleted or no longer serves         release is started again.
//	the old pod no longer serves           The strategy is Recreate again. A rolling
//	                                       update would keep both until one is ready.
//	the old pod does not give its epoch    The new one takes over after a limit, as after
//	back                                   any failure. Epochs keep the data safe.
//	the old pod's kubelet is slow to end   The old target, once superseded, does not exit
//	it                                     while the new one recovers or serves, for up to
//	                                       five minutes. So it is not restarted.
//	the new pod stands by, but then does   The volume keeps its turn, so the release
//	not serve                              spreads no further.

// replaceTarget returns the target's Deployment with a new spec.
func (p *pass) replaceTarget(have, want *appsv1.Deployment) *appsv1.Deployment {
	d := withNewSpec(have, want.DeepCopy())
	d.Spec.Strategy = appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType} // followHandover may have changed want
	if pod := p.servingPod(); pod != "" {
		resources.HandOver(d, pod)
	}
	return d
}

// followHandover keeps the rolling update while only the old release can serve, and then ends it.
func (p *pass) followHandover(have, want *appsv1.Deployment) {
	predecessor := resources.Predecessor(have)
	switch {
	case predecessor == "" || have.Spec.Strategy.Type == want.Spec.Strategy.Type:
	case predecessor == p.servingPod() || p.blockedTarget() != nil:
		want.Spec.Strategy = have.Spec.Strategy
	case !isOutdated(have, want): // otherwise an update or a repair sets the strategy
		d := have.DeepCopy()
		d.Spec.Strategy = want.Spec.Strategy
		resources.MarkTemplateWritten(d)
		p.plan.Update = append(p.plan.Update, d)
	}
}

// newestTargetServes reports whether the Deployment's newest pod has taken over. While there are
// two pods, the available one may be a replacement of the predecessor.
func (p *pass) newestTargetServes(d *appsv1.Deployment) bool {
	return rolledOut(d) && d.Status.Replicas <= 1 && p.isServing() && p.servingPod() != resources.Predecessor(d)
}

// servingPod is the target's pod, or empty if the volume does not serve.
func (p *pass) servingPod() string {
	if !p.isServing() {
		return ""
	}
	return p.want.Target.Pod
}

// blockedTarget returns a target pod that has a node, but whose container the kubelet cannot
// create, or nil. The end of another pod does not help it.
func (p *pass) blockedTarget() *corev1.Pod {
	for i := range p.Pods {
		pod := &p.Pods[i]
		pending := pod.Status.Phase == corev1.PodPending && pod.DeletionTimestamp == nil
		if pending && pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleTarget && slices.ContainsFunc(pod.Status.ContainerStatuses, isBlocked) {
			return pod
		}
	}
	return nil
}
