package autogrow

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/record"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/internal/rules/growth"
)

const (
	// recheckRoom is how often the cache is asked for space. A watch would wake every volume at each change of a pool.
	recheckRoom   = 10 * time.Second
	retryConflict = time.Second
	cacheTimeout  = 5 * time.Second
)

// Reconciler applies what package growth decides. Its requests name Volumes.
type Reconciler struct {
	Client    client.Client
	Events    record.EventRecorder
	Namespace string // of the nodes' reports

	refusals refusals
}

// outcome is how a pass ends.
type outcome struct {
	condition *metav1.Condition // nil: the Volume has none
	again     time.Duration     // 0: at the next change
}

// Reconcile is one pass over one Volume.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	again, err := r.pass(ctx, req.Name)
	switch {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err): // the cache is behind
		return ctrl.Result{RequeueAfter: retryConflict}, nil
	case err != nil:
		return ctrl.Result{}, fmt.Errorf("automatic growth of volume %s: %w", req.Name, err)
	}
	return ctrl.Result{RequeueAfter: again}, nil
}

func (r *Reconciler) pass(ctx context.Context, volume string) (again time.Duration, err error) {
	v, err := lookup.Find[v1alpha1.Volume](ctx, r.Client, client.ObjectKey{Name: volume})
	if v == nil || len(v.Status.Replicas) == 0 { // the first status of a new or restored Volume is not for this reconciler to write
		r.refusals.forget(volume)
		return 0, err
	}
	s, err := r.gather(ctx, v)
	if err != nil {
		return 0, err
	}
	var d growth.Decision
	if s.Claim != nil {
		d = growth.Decide(s)
	}
	o := outcome{condition: d.Condition}
	if d.Request == 0 {
		r.refusals.forget(volume)
	} else if o, err = r.takeStep(ctx, s, d); err != nil {
		return 0, err
	}
	return o.again, r.record(ctx, s, o.condition)
}

// takeStep raises the claim's request, unless that would fail or has just been refused.
func (r *Reconciler) takeStep(ctx context.Context, s growth.State, d growth.Decision) (outcome, error) {
	noRoom, err := r.checkRoom(ctx, growth.Expansion{Volume: s.Volume, Size: d.Request})
	if err != nil || noRoom != nil {
		return outcome{noRoom, recheckRoom}, err
	}
	try := attempt{volume: s.Volume.Name, claimVersion: s.Claim.ResourceVersion, size: d.Request}
	if o, waits := r.refusals.find(try, time.Now()); waits {
		return o, nil
	}
	size := resource.NewQuantity(d.Request, resource.BinarySI)
	next := s.Claim.DeepCopy()
	next.Spec.Resources.Requests[corev1.ResourceStorage] = *size
	err = r.Client.Patch(ctx, next, client.MergeFromWithOptions(s.Claim, client.MergeFromWithOptimisticLock{}))
	switch {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		return outcome{}, err
	case err != nil:
		return r.refusals.add(try, growth.Refused(d.Request, err), time.Now()), nil
	}
	r.Events.Eventf(s.Claim, corev1.EventTypeNormal, "Growing", "the file system has used %d%% of its space and %d%% of its inodes; the claim grows from %s to %s",
		s.Fullness.BytesPercent, s.Fullness.InodesPercent, s.Claim.Status.Capacity.Storage(), size)
	return outcome{condition: d.Condition}, r.waitForCachedPatch(ctx, s.Claim)
}

// waitForCachedPatch lets the next volume count the space that this claim has asked for.
func (r *Reconciler) waitForCachedPatch(ctx context.Context, old *corev1.PersistentVolumeClaim) error {
	return wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, cacheTimeout, true, func(ctx context.Context) (bool, error) {
		claim, err := lookup.Find[corev1.PersistentVolumeClaim](ctx, r.Client, client.ObjectKeyFromObject(old))
		return claim == nil || claim.ResourceVersion != old.ResourceVersion, err
	})
}

// record writes the condition if it has changed, and tells the claim's owner about a new problem.
// The condition has no observedGeneration, which would cost a write at each attachment.
func (r *Reconciler) record(ctx context.Context, s growth.State, c *metav1.Condition) error {
	conditions := &s.Volume.Status.Conditions
	if c == nil {
		if !meta.RemoveStatusCondition(conditions, v1alpha1.ConditionGrowable) {
			return nil
		}
		return r.Client.Status().Update(ctx, s.Volume)
	}
	if !meta.SetStatusCondition(conditions, *c) {
		return nil
	}
	if err := r.Client.Status().Update(ctx, s.Volume); err != nil {
		return err
	}
	if c.Status == metav1.ConditionFalse {
		r.Events.Event(s.Claim, corev1.EventTypeWarning, c.Reason, c.Message)
	}
	return nil
}
