package attachpods

import (
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/internal/rules/attachments"
)

// labelGeneration is set by Kubernetes on each pod of a DaemonSet. It counts the changes of the template.
const labelGeneration = "pod-template-generation"

// state is what the cluster has.
type state struct {
	daemonSet *appsv1.DaemonSet
	pods      []corev1.Pod                  // attach pods, also retired ones
	reports   map[string]attachments.Report // by node
}

// plan has copies of pods.
type plan struct{ retire, update, remove []*corev1.Pod }

func decide(s state) plan {
	current := map[string]string{} // the DaemonSet's pod, by node
	for i := range s.pods {
		if pod := &s.pods[i]; metav1.IsControlledBy(pod, s.daemonSet) {
			current[pod.Spec.NodeName] = pod.Name
		}
	}
	var p plan
	for i := range s.pods {
		pod := &s.pods[i]
		switch report, reported := s.reports[pod.Spec.NodeName]; {
		case attachments.IsRetired(pod) && reported:
			p.followReport(pod.DeepCopy(), report, current[pod.Spec.NodeName])
		case !needsSuccessor(pod, s.daemonSet):
		case pod.Spec.NodeName == "": // it never ran
			p.remove = append(p.remove, pod.DeepCopy())
		default:
			p.retire = append(p.retire, pod.DeepCopy())
		}
	}
	return p
}

// followReport decides about a retired pod. It can get attachments until its successor serves.
func (p *plan) followReport(pod *corev1.Pod, report attachments.Report, successor string) {
	volumes := strings.Join(report.ServedBy(pod), ",")
	replaced := successor != "" && report.Agent == successor
	switch {
	case volumes == "" && replaced && pod.DeletionTimestamp == nil:
		p.remove = append(p.remove, pod)
	case volumes != pod.Annotations[attachments.AnnotationVolumes]:
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, attachments.AnnotationVolumes, volumes)
		p.update = append(p.update, pod)
	}
}

// needsSuccessor reports whether a pod is older than the DaemonSet's template, and a pod of that
// template can start next to it.
func needsSuccessor(pod *corev1.Pod, ds *appsv1.DaemonSet) bool {
	if !metav1.IsControlledBy(pod, ds) || pod.DeletionTimestamp != nil || ds.DeletionTimestamp != nil {
		return false
	}
	has, _ := strconv.ParseInt(pod.Labels[labelGeneration], 10, 64)
	want, _ := strconv.ParseInt(ds.Annotations[appsv1.DeprecatedTemplateGeneration], 10, 64)
	return 0 < has && has < want && attachments.CanTakeOver(&ds.Spec.Template.Spec)
}
