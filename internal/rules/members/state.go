package members

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// degrading are the conditions that are False when hosts may get no data or wrong data,
// although every replica is in sync.
var degrading = []string{v1alpha1.ConditionReachable, v1alpha1.ConditionSource, v1alpha1.ConditionWhole, v1alpha1.ConditionSame, v1alpha1.ConditionShared}

// RefineState chooses between Healthy and Degraded by the conditions. The target and the
// operator each write some of these, so both call it before they write the status.
func RefineState(st *v1alpha1.VolumeStatus) {
	degraded := slices.ContainsFunc(degrading, func(c string) bool { return meta.IsStatusConditionFalse(st.Conditions, c) })
	switch {
	case degraded && st.State == v1alpha1.VolumeHealthy:
		st.State = v1alpha1.VolumeDegraded
	case !degraded && st.State == v1alpha1.VolumeDegraded && meta.IsStatusConditionTrue(st.Conditions, v1alpha1.ConditionHealthy):
		st.State = v1alpha1.VolumeHealthy
	}
}

// AllInSync is the condition Healthy when nothing is wrong.
func AllInSync() metav1.Condition {
	return metav1.Condition{Type: v1alpha1.ConditionHealthy, Status: metav1.ConditionTrue, Reason: "AllInSync", Message: "every replica is in sync"}
}

// RefineHealthy returns the condition Healthy as it must be with the present condition of the
// source. Alerts follow Healthy, so it repeats a problem of the source unless a replica has one.
// Each reason of such a problem begins with "Source".
func RefineHealthy(st *v1alpha1.VolumeStatus, healthy metav1.Condition) metav1.Condition {
	if healthy.Status != metav1.ConditionTrue && !strings.HasPrefix(healthy.Reason, "Source") {
		return healthy
	}
	if c := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionSource); c != nil && c.Status == metav1.ConditionFalse {
		return metav1.Condition{Type: v1alpha1.ConditionHealthy, Status: metav1.ConditionFalse, Reason: c.Reason, Message: c.Message}
	}
	return AllInSync()
}
