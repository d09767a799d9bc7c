package placement

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/resource"
)

// Requests is what pods take of a node, as the scheduler counts it.
type Requests struct {
	Pods, MilliCPU, Memory int64
}

// Plus returns the sum of both.
func (r Requests) Plus(o Requests) Requests {
	return Requests{r.Pods + o.Pods, r.MilliCPU + o.MilliCPU, r.Memory + o.Memory}
}

// RequestsOf returns what a pod takes of its node. A pod that has ended takes nothing; one that is
// terminating still does.
func RequestsOf(pod *corev1.Pod) Requests {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return Requests{}
	}
	sum := resource.PodRequests(pod, resource.PodResourcesOptions{UseStatusResources: true})
	return Requests{Pods: 1, MilliCPU: sum.Cpu().MilliValue(), Memory: sum.Memory().Value()}
}

// Lacking names the resources of which a node with this load has too little for further pods. As
// for the scheduler, a resource that they do not request is never lacking. Nor is one that the node
// does not report.
func Lacking(allocatable corev1.ResourceList, load, further Requests) (names []string) {
	check := func(name string, of corev1.ResourceName, has, taken, wanted int64) {
		if _, reported := allocatable[of]; reported && wanted > 0 && taken+wanted > has {
			names = append(names, name)
		}
	}
	check("pod slots", corev1.ResourcePods, allocatable.Pods().Value(), load.Pods, further.Pods)
	check("memory", corev1.ResourceMemory, allocatable.Memory().Value(), load.Memory, further.Memory)
	check("CPU", corev1.ResourceCPU, allocatable.Cpu().MilliValue(), load.MilliCPU, further.MilliCPU)
	return names
}
