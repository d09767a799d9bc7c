package attachments

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// A retired attach pod is an outdated one that runs next to its successor until its last volume is detached.
const (
	// LabelRetired is on such a pod. Its value is the pod's UID.
	LabelRetired = "cask.storage/retired"
	// AnnotationVolumes on such a pod names the volumes that it serves, separated by commas.
	AnnotationVolumes = "cask.storage/serves"
	// EnvGeneration is set in attach pods that can start next to another one.
	EnvGeneration = "POD_GENERATION"
)

const pathKernel = "kernel-nvme-tcp" // needs no pod

// IsRetired reports whether p is a retired attach pod.
func IsRetired(p *corev1.Pod) bool { return p.Labels[LabelRetired] != "" && p.Spec.NodeName != "" }

// VolumesKeeping returns the volumes that a retired pod serves, as the operator has noted them.
func VolumesKeeping(p *corev1.Pod) []string {
	return strings.FieldsFunc(p.Annotations[AnnotationVolumes], func(r rune) bool { return r == ',' })
}

// CanTakeOver reports whether an attach pod can start next to another. Those of v0.1.0 and v0.2.0 cannot.
func CanTakeOver(spec *corev1.PodSpec) bool {
	return slices.ContainsFunc(spec.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == EnvGeneration })
	})
}

// ServedBy returns the volumes whose I/O may go through an attach pod. An attachment that names
// no pod counts for every pod that does not know its name.
func (r Report) ServedBy(p *corev1.Pod) []string {
	name := ""
	if CanTakeOver(&p.Spec) {
		name = p.Name
	}
	var volumes []string
	for _, a := range r.Attachments {
		if a.Path != pathKernel && a.Pod == name {
			volumes = append(volumes, a.Volume)
		}
	}
	return volumes
}
