package kube

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/target"
)

// ReportThrottled records whether the volume is at its I/O limit.
func (v *Volume) ReportThrottled(ctx context.Context, t target.Throttling) error {
	return v.mark(ctx, metav1.Condition{Type: v1alpha1.ConditionThrottled, Status: metav1.ConditionTrue, Reason: "AtLimit",
		Message: "requests wait for the volume's limits of IOPS or bandwidth"}, t.AtLimit)
}

// ReportBusy records whether the volume has much I/O.
func (v *Volume) ReportBusy(ctx context.Context, l target.Load) error {
	return v.mark(ctx, metav1.Condition{Type: v1alpha1.ConditionBusy, Status: metav1.ConditionTrue, Reason: "ManyRequests",
		Message: "the volume has had much I/O lately"}, l.Busy)
}

// mark adds or removes a condition. The API server is asked only when the status differs. There is
// no Event, because nothing is wrong.
func (v *Volume) mark(ctx context.Context, c metav1.Condition, present bool) error {
	v.mu.Lock()
	holder, latest := v.holder, v.latest
	v.mu.Unlock()
	needsUpdate := func(obj *v1alpha1.Volume) bool {
		has := meta.FindStatusCondition(obj.Status.Conditions, c.Type) != nil
		return holder != "" && obj.Status.Holder == holder && has != present
	}
	if latest == nil || !needsUpdate(latest) {
		return nil
	}
	return v.update(ctx, func(obj *v1alpha1.Volume) error {
		switch {
		case !needsUpdate(obj):
			return errUnchanged
		case present:
			set(obj, []metav1.Condition{c})
		default:
			meta.RemoveStatusCondition(&obj.Status.Conditions, c.Type)
		}
		return nil
	})
}
