package kube

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/target"
)

// ReportThrottled records whether the volume is at its I/O limit. The API server is asked only
// when the answer differs from the status. There is no Event: a limit that works is no news.
func (v *Volume) ReportThrottled(ctx context.Context, t target.Throttling) error {
	v.mu.Lock()
	holder, latest := v.holder, v.latest
	v.mu.Unlock()
	needsUpdate := func(obj *v1alpha1.Volume) bool {
		has := meta.FindStatusCondition(obj.Status.Conditions, v1alpha1.ConditionThrottled) != nil
		return holder != "" && obj.Status.Holder == holder && has != t.AtLimit
	}
	if latest == nil || !needsUpdate(latest) {
		return nil
	}
	return v.update(ctx, func(obj *v1alpha1.Volume) error {
		switch {
		case !needsUpdate(obj):
			return errUnchanged
		case t.AtLimit:
			set(obj, []metav1.Condition{{Type: v1alpha1.ConditionThrottled, Status: metav1.ConditionTrue, Reason: "AtLimit",
				Message: "requests wait for the volume's limits of IOPS or bandwidth"}})
		default:
			meta.RemoveStatusCondition(&obj.Status.Conditions, v1alpha1.ConditionThrottled)
		}
		return nil
	})
}
