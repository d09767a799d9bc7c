package share

import (
	"cmp"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// reasonStarting is the reason while nothing has failed. It gets no event.
const reasonStarting = "ShareStarting"

func (p *pass) reportCondition() {
	if !p.isNeeded() {
		meta.RemoveStatusCondition(&p.status.Conditions, v1alpha1.ConditionShared)
		return
	}
	if p.refusal != "" {
		p.report("ObjectRefused", "%s", p.refusal)
	}
	p.reportPod()
	if p.accountsMissing {
		p.again = retryLater
		p.report("SMBSecretMissing", "NFS is served, but SMB has no accounts: create Secret %s in namespace %s, with user names as keys and passwords as values",
			p.volume.Spec.SMBSecret, p.settings.Namespace)
	}
	c := *cmp.Or(p.problem, &metav1.Condition{Status: metav1.ConditionTrue, Reason: "Serving", Message: "the share's pod is ready"})
	c.Type, c.ObservedGeneration = v1alpha1.ConditionShared, p.volume.Generation
	meta.SetStatusCondition(&p.status.Conditions, c)
}

func (p *pass) reportPod() {
	var newest *corev1.Pod
	for i := range p.pods {
		pod := &p.pods[i]
		if pod.DeletionTimestamp == nil && (newest == nil || newest.CreationTimestamp.Before(&pod.CreationTimestamp)) {
			newest = pod
		}
	}
	switch refusal := findPodRefusal(p.deployment); {
	case slices.ContainsFunc(p.pods, isReady):
		p.reportWaitingClient()
	case refusal != "":
		p.report("PodRefused", "Deployment %s cannot create its pod: %s", p.deployment.Name, refusal)
	case newest == nil:
		p.report(reasonStarting, "the share has no pod yet")
	default:
		reason, why := explainPod(newest)
		p.report(reason, "pod %s is not ready: %s; see `kubectl -n %s describe pod %[1]s`", newest.Name, why, newest.Namespace)
	}
}

// findWaitingClient returns the node of a client that the ready pod has not admitted, or "".
func (s state) findWaitingClient() string {
	if !slices.ContainsFunc(s.pods, isReady) {
		return ""
	}
	for _, c := range s.volume.Spec.Clients {
		if share := s.volume.Status.Share; c.Fence == "" && (share == nil || !slices.Contains(share.Clients, c.ID)) {
			return c.Node
		}
	}
	return ""
}

// reportWaitingClient notices a pod that cannot follow the Volume. Its probe does not: it still
// serves the clients that it knows.
func (p *pass) reportWaitingClient() {
	switch node := p.findWaitingClient(); {
	case node == "":
	case p.waitingSince.IsZero() || p.now.Sub(p.waitingSince) < maxAdmission:
		p.again = retryLater
	default:
		p.report("ClientsWaiting", "the share's pod has not admitted node %s: it cannot reach the API server, or waits for the last request of a fenced node; "+
			"see `kubectl -n %s logs deploy/%s`", node, p.settings.Namespace, resources.ShareName(p.volume.Name))
	}
}

func findPodRefusal(d *appsv1.Deployment) string {
	if d == nil {
		return ""
	}
	for _, c := range d.Status.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue {
			return c.Message
		}
	}
	return ""
}

func isReady(pod corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// explainPod returns the most specific reason in a pod's status.
func explainPod(pod *corev1.Pod) (reason, why string) {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return "Unschedulable", c.Message
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		last, waiting := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated), c.State.Waiting
		switch {
		case c.Ready:
		case hasFailedDisk(c):
			return "DiskFailed", "its file system has failed, and a new pod will mount it again"
		case last != nil && last.Reason == "OOMKilled":
			return "OOMKilled", fmt.Sprintf("container %s ran out of memory; raise the chart's resources.share.limits.memory", c.Name)
		case waiting != nil && waiting.Reason != "" && waiting.Reason != "ContainerCreating":
			return waiting.Reason, fmt.Sprintf("container %s is waiting: %s", c.Name, waiting.Reason)
		}
	}
	return reasonStarting, "it is starting, or its node is not ready"
}
