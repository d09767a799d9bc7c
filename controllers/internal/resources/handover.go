package resources

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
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
