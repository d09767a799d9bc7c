package attachpods

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/internal/rules/attachments"
)

const (
	labelName      = "app.kubernetes.io/name"
	labelComponent = "app.kubernetes.io/component"
	// retiredName takes a pod out of the selector of cask-attach. The component stays, so the
	// commands that select attach pods find it.
	retiredName = "cask-retired"
)

// holderOf returns the DaemonSet that keeps a retired pod. Drains and autoscalers leave the pods
// of a DaemonSet alone, and would evict any other.
//
// Its own template never runs: the gate keeps such a pod unscheduled, and of two pods for a node
// Kubernetes deletes the unscheduled one. The pod owns the holder, which therefore goes with it,
// also under an operator that knows nothing of this.
func holderOf(pod *corev1.Pod) *appsv1.DaemonSet {
	selector := map[string]string{attachments.LabelRetired: string(pod.UID)}
	onItsNode := corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{
		{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{pod.Spec.NodeName}},
	}}
	return &appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: pod.Namespace, Name: pod.Name,
			Labels:          map[string]string{labelName: retiredName, labelComponent: attachments.DaemonSet},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID}},
		},
		Spec: appsv1.DaemonSetSpec{
			Selector:       &metav1.LabelSelector{MatchLabels: selector},
			UpdateStrategy: appsv1.DaemonSetUpdateStrategy{Type: appsv1.OnDeleteDaemonSetStrategyType},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: selector},
				Spec: corev1.PodSpec{
					SchedulingGates:              []corev1.PodSchedulingGate{{Name: attachments.LabelRetired}},
					ServiceAccountName:           pod.Spec.ServiceAccountName,
					AutomountServiceAccountToken: new(false),
					Tolerations:                  []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
					Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
						RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{onItsNode}},
					}},
					Containers: []corev1.Container{{Name: "never-runs", Image: pod.Spec.Containers[0].Image}},
				},
			},
		},
	}
}

// moveToHolder changes labels and owner together, so that the pod is never without a DaemonSet.
// Without its generation, the pod never takes over again after a restart.
func moveToHolder(pod *corev1.Pod, holder *appsv1.DaemonSet) {
	pod.Labels[labelName], pod.Labels[attachments.LabelRetired] = retiredName, string(pod.UID)
	delete(pod.Labels, labelGeneration)
	others := slices.DeleteFunc(pod.OwnerReferences, func(o metav1.OwnerReference) bool { return o.Kind == "DaemonSet" })
	pod.OwnerReferences = append(others, metav1.OwnerReference{APIVersion: "apps/v1", Kind: "DaemonSet", Name: holder.Name, UID: holder.UID, Controller: new(true)})
}
