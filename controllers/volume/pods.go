package volume

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/causes"
)

// Reasons of a pod that is on its way.
const (
	reasonPodMissing = "PodMissing"
	reasonStarting   = "Starting"
)

// reportPodStatus reports what prevents the volume's pods from running, and whether the target
// that wrote the status still exists.
func (p *pass) reportPodStatus() {
	p.detectTargetGone()
	p.reportRefusedPods()
	p.reportPodProblem("target", cmp.Or(p.blockedTarget(), p.newest(v1alpha1.RoleTarget, "")))
	for _, r := range p.inUse() {
		pod := p.newest(v1alpha1.RoleReplica, r.ID)
		if p.waitsForUncordon(r, pod) {
			p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionFalse, "Unschedulable", fmt.Sprintf(
				"replica %s is waiting for its node: %s is cordoned; run `kubectl uncordon %[2]s` when the maintenance is finished%s", r.ID, r.Node, p.warnOfOnlyCopy(r)))
			continue
		}
		p.reportTaint(r, pod)
		p.reportPlaceCause(r, pod)
		p.reportPodProblem("replica "+r.ID+" on "+r.Node, pod)
	}
	p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionTrue, "AllReady", "every pod of the volume is ready")
}

// detectTargetGone marks the volume as suspended when the target that wrote the status is gone. A
// target on a node that is not ready may still serve, and it writes each status only once. So its
// status is kept until its pod is deleted.
func (p *pass) detectTargetGone() {
	writer := p.want.Target.Pod
	serving := meta.IsStatusConditionTrue(p.want.Conditions, v1alpha1.ConditionServing)
	if writer == "" || !serving {
		return
	}
	i := slices.IndexFunc(p.Pods, func(pod corev1.Pod) bool { return pod.Name == writer })
	if i >= 0 && p.Pods[i].DeletionTimestamp == nil && p.node(p.Pods[i].Spec.NodeName) != nil {
		return
	}
	p.want.State = v1alpha1.VolumeSuspended
	p.finding(v1alpha1.ConditionServing, metav1.ConditionFalse, v1alpha1.ReasonTargetGone, fmt.Sprintf(
		"target pod %s on %s is gone; I/O waits for the next one", writer, p.want.Target.Node))
}

func (p *pass) onLostNode(pod *corev1.Pod) bool {
	i := slices.IndexFunc(p.Nodes, func(n corev1.Node) bool { return n.Name == pod.Spec.NodeName })
	return i < 0 && pod.Spec.NodeName != "" || i >= 0 && !nodeReady(&p.Nodes[i])
}

// newest returns the newest pod of a role that is not terminating, or nil.
func (p *pass) newest(role, id string) *corev1.Pod {
	var newest *corev1.Pod
	for i := range p.Pods {
		pod := &p.Pods[i]
		if pod.Labels[v1alpha1.LabelRole] != role || pod.Labels[v1alpha1.LabelReplica] != id || pod.DeletionTimestamp != nil {
			continue
		}
		if newest == nil || newest.CreationTimestamp.Before(&pod.CreationTimestamp) {
			newest = pod
		}
	}
	return newest
}

func (p *pass) reportPodProblem(who string, pod *corev1.Pod) {
	switch {
	case pod == nil:
		p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionFalse, reasonPodMissing, who+" has no pod yet")
	case p.onLostNode(pod):
		p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionFalse, "NodeNotReady", fmt.Sprintf(
			"%s: node %s is not ready; bring it back, and the replica catches up automatically", who, pod.Spec.NodeName))
	case !podReady(pod):
		reason, message := whyNotReady(pod)
		p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionFalse, reason, fmt.Sprintf(
			"%s: pod %s is not ready: %s; see `kubectl -n %s describe pod %s`", who, pod.Name, message, pod.Namespace, pod.Name))
	}
}

func podReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// whyNotReady returns the most specific reason in a pod's status. The text stays the same across
// retries.
func whyNotReady(pod *corev1.Pod) (reason, message string) {
	if c := causes.OfStoppedPod(pod); c.Reason != "" {
		return c.Reason, "it " + c.What
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return "Unschedulable", c.Message
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		if w := c.State.Waiting; isBlocked(c) {
			return w.Reason, "container " + c.Name + " is waiting: " + w.Reason
		}
	}
	return reasonStarting, "it is starting"
}

// isBlocked reports whether a container waits because something has failed.
func isBlocked(c corev1.ContainerStatus) bool {
	w := c.State.Waiting
	return w != nil && w.Reason != "" && w.Reason != "ContainerCreating"
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

func equalStatus(a, b *v1alpha1.VolumeStatus) bool { return equality.Semantic.DeepEqual(a, b) }
