package resources

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// envPredecessor tells a target which pod it replaces.
const envPredecessor = "PREDECESSOR_POD"

// HandOver has a target's Deployment start its new pod before it ends predecessor, the pod that
// serves. It does not change the hash.
func HandOver(d *appsv1.Deployment, predecessor string) {
	d.Spec.Strategy = appsv1.DeploymentStrategy{
		Type:          appsv1.RollingUpdateDeploymentStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(1)), MaxUnavailable: new(intstr.FromInt32(0))},
	}
	target := &d.Spec.Template.Spec.Containers[0]
	target.Env = append(target.Env, corev1.EnvVar{Name: envPredecessor, Value: predecessor})
}

// Predecessor is the pod that was given to HandOver, or empty.
func Predecessor(d *appsv1.Deployment) string {
	for _, c := range d.Spec.Template.Spec.Containers {
		for _, env := range c.Env {
			if env.Name == envPredecessor {
				return env.Value
			}
		}
	}
	return ""
}

// annotationPlacedFor on a target's pod template has a digest of the attachment whose node it
// prefers. The ID itself admits a host, so it stays in the Volume.
const annotationPlacedFor = "cask.storage/placed-for"

// MarkPlacedFor records the volume's attachment in its target's Deployment. It does not change the hash.
func MarkPlacedFor(d *appsv1.Deployment, v *v1alpha1.Volume) {
	if a := v.Spec.Attachment; a != nil {
		metav1.SetMetaDataAnnotation(&d.Spec.Template.ObjectMeta, annotationPlacedFor, hash(a.ID))
	}
}

// IsPlacedFor reports whether a target's pod template was written during an attachment.
func IsPlacedFor(d *appsv1.Deployment, attachment string) bool {
	return d.Spec.Template.Annotations[annotationPlacedFor] == hash(attachment)
}

// PreferredNode is the node that a target's Deployment prefers to all others, or empty.
func PreferredNode(d *appsv1.Deployment) string {
	a := d.Spec.Template.Spec.Affinity
	if a == nil || a.NodeAffinity == nil {
		return ""
	}
	for _, term := range a.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
		if f := term.Preference.MatchFields; term.Weight == 100 && len(f) == 1 && len(f[0].Values) == 1 {
			return f[0].Values[0]
		}
	}
	return ""
}
