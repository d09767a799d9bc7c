package checks

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestIsUp(t *testing.T) {
	now := time.Now()
	running := func(age time.Duration, restarts int32) corev1.PodStatus {
		return corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{RestartCount: restarts,
			State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.NewTime(now.Add(-age))}}}}}
	}
	for name, c := range map[string]struct {
		status corev1.PodStatus
		want   bool
	}{
		"ready":                       {corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}, true},
		"pending":                     {corev1.PodStatus{}, false},
		"before its readiness probe":  {running(20*time.Second, 0), true},
		"fails its readiness probe":   {running(2*time.Minute, 0), false},
		"restarted, and still starts": {running(20*time.Second, 3), false},
	} {
		if got := isUp(&corev1.Pod{Status: c.status}, now); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
