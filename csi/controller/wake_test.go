package controller

import (
	"testing"

	"google.golang.org/grpc/codes"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// TestPublishWaitsForWakeUp, and says what for.
func TestPublishWaitsForWakeUp(t *testing.T) {
	for phase, want := range map[string]string{
		v1alpha1.PhaseFallingAsleep: "cask-operator",
		v1alpha1.PhaseAsleep:        "cask-operator",
		v1alpha1.PhaseWaking:        "Too many pods",
		v1alpha1.PhaseAwake:         "",
	} {
		f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) {
			v.Status.Sleep = &v1alpha1.VolumeSleep{Phase: phase}
			meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionPodsReady, Status: metav1.ConditionFalse, Reason: "Unschedulable", Message: "Too many pods"})
		}))...)
		_, err := f.ControllerPublishVolume(t.Context(), publishRequest("a"))
		if want != "" {
			f.wantError(err, codes.Unavailable, "has not woken", want)
		} else if err != nil {
			t.Errorf("%s: %v", phase, err)
		}
	}
}

// A volume that wakes needs new Services for its replicas, and its former address.
func TestPublishNamesMissingService(t *testing.T) {
	for _, c := range []struct{ typ, reason, want string }{
		{v1alpha1.ConditionPlaced, "ServiceRefused", "ServiceRefused"},
		{v1alpha1.ConditionReachable, "ServiceMissing", "ServiceMissing"},
		{v1alpha1.ConditionPlaced, "InsufficientCapacity", "Waking"}, // it starts without the further replica
	} {
		f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) {
			v.Status.Sleep = &v1alpha1.VolumeSleep{Phase: v1alpha1.PhaseWaking}
			meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionServing, Status: metav1.ConditionFalse, Reason: "Waking"})
			meta.SetStatusCondition(&v.Status.Conditions, metav1.Condition{Type: c.typ, Status: metav1.ConditionFalse, Reason: c.reason})
		}))...)
		_, err := f.ControllerPublishVolume(t.Context(), publishRequest("a"))
		f.wantError(err, codes.Unavailable, c.want)
	}
}
