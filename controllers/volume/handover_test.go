package volume

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

const targetName = "pvc-1-ctrl"

// startHandover updates a volume until its target's Deployment has the new spec.
func startHandover(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	b.serve()
	b.settings.ImageTag = "next"
	for range 20 {
		for _, name := range renewals(planOf(b.pass())) {
			if name == targetName {
				return b
			}
			b.restart(name)
		}
	}
	t.Fatal("the target is not updated")
	return nil
}

// expectStrategy also checks that nothing counts as an edit, which would have an Event.
func (b *bench) expectStrategy(want appsv1.DeploymentStrategyType) {
	b.Helper()
	for range 3 {
		plan, _ := b.pass()
		if len(plan.edits) > 0 && len(plan.Update) == 0 {
			b.Fatalf("%s is repaired", plan.edits[0].Have.GetName())
		}
	}
	if got := b.s.Deployments[targetName].Spec.Strategy.Type; got != want {
		b.Fatalf("strategy %s, want %s", got, want)
	}
}

// takeOver has a new pod serve, which the operator notices.
func (b *bench) takeOver() {
	pod := b.s.Volume.Status.Target.Pod + "+"
	b.pod(pod, "node0", v1alpha1.RoleTarget, "")
	b.s.Volume.Status.Target.Pod, b.s.Volume.Status.State = pod, v1alpha1.VolumeHealthy
	b.pass()
}

// TestHandover: the volume keeps its turn until the new target serves, although Kubernetes calls
// a pod that stands by available.
func TestHandover(t *testing.T) {
	b := startHandover(t)
	d := b.s.Deployments[targetName]
	if got := resources.Predecessor(&d); got != "ctrl" {
		t.Fatalf("the predecessor is %q", got)
	}
	b.s.Deployments[targetName] = b.rolled(d)
	b.expectStrategy(appsv1.RollingUpdateDeploymentStrategyType)
	b.condition(v1alpha1.ConditionUpdated, reasonUpdating)

	b.s.Pods[len(b.s.Pods)-1].DeletionTimestamp = new(metav1.Now())
	b.expectStrategy(appsv1.RecreateDeploymentStrategyType)
	b.condition(v1alpha1.ConditionUpdated, reasonUpdating)

	b.takeOver()
	b.condition(v1alpha1.ConditionUpdated, reasonUpdated)
	b.settle()
}

// A rolling update would wait forever if neither pod can be ready.
func TestNoHandoverWithoutService(t *testing.T) {
	b := startHandover(t)
	b.s.Volume.Status.State = v1alpha1.VolumeSuspended
	b.expectStrategy(appsv1.RecreateDeploymentStrategyType)

	b.settings.ImageTag = "third"
	b.expectStrategy(appsv1.RecreateDeploymentStrategyType)
	if d := b.s.Deployments[targetName]; resources.Predecessor(&d) != "" {
		t.Errorf("the new target waits for %s", resources.Predecessor(&d))
	}
}

// The new pod lacks its image, and then a drain evicts the old one. The old ReplicaSet replaces it
// only as long as the update is a rolling one.
func TestOldReleaseServesUntilTheNewOneStarts(t *testing.T) {
	b := startHandover(t)
	b.pod("new", "node1", v1alpha1.RoleTarget, "")
	old, next := len(b.s.Pods)-2, len(b.s.Pods)-1
	b.s.Pods[next].Status = corev1.PodStatus{Phase: corev1.PodPending, ContainerStatuses: []corev1.ContainerStatus{
		{Name: "target", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}}}}
	d := b.rolled(b.s.Deployments[targetName])
	d.Status.Replicas = 2 // one is updated, the other is available
	b.s.Deployments[targetName] = d

	b.s.Pods[old].DeletionTimestamp = new(metav1.Now())
	b.expectStrategy(appsv1.RollingUpdateDeploymentStrategyType)

	b.takeOver()
	b.s.Pods[len(b.s.Pods)-1].CreationTimestamp = metav1.Now()
	b.expectStrategy(appsv1.RollingUpdateDeploymentStrategyType)
	b.condition(v1alpha1.ConditionUpdated, reasonUpdating)
	b.condition(v1alpha1.ConditionPodsReady, "ImagePullBackOff")

	b.s.Pods[next].Status = corev1.PodStatus{Phase: corev1.PodRunning}
	b.expectStrategy(appsv1.RecreateDeploymentStrategyType)
	b.condition(v1alpha1.ConditionUpdated, reasonUpdating)
}
