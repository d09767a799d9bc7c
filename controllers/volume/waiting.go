package volume

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Hundreds of new volumes can wait for room. Their passes take turns, and each may write a new
// message. They would occupy all workers, and so delay the volumes that make room or need repair.
const (
	retriesPerSecond = 2
	retriesAtOnce    = 20
	// retryLater is when a volume whose pass was left out asks again. That costs no request.
	retryLater = time.Second
)

// retryBudget limits the passes of new volumes that have no place yet. The zero value is ready.
type retryBudget struct {
	once            sync.Once
	refused, queued *rate.Limiter // apart, because a refusal can last forever
}

// mayPass reports whether a volume has its pass now. One whose turn has come needs no budget:
// those behind it wait for it.
func (r *Reconciler) mayPass(v *v1alpha1.Volume) bool {
	return whyUnplaced(v) == v1alpha1.ReasonQueued && r.ledger.isDue(v.Name, r.Settings.StartsPerNode) || r.retries.allows(v)
}

// allows reports whether the budget has a pass for a volume, and takes it.
func (b *retryBudget) allows(v *v1alpha1.Volume) bool {
	b.once.Do(func() {
		b.refused, b.queued = rate.NewLimiter(retriesPerSecond, retriesAtOnce), rate.NewLimiter(retriesPerSecond, retriesAtOnce)
	})
	switch whyUnplaced(v) {
	case ReasonInsufficientResources, ReasonInsufficientCapacity, ReasonNoServiceAddresses:
		return b.refused.Allow()
	case v1alpha1.ReasonQueued:
		return b.queued.Allow()
	}
	return true
}

// whyUnplaced returns the reason for which a new volume waits, or "".
func whyUnplaced(v *v1alpha1.Volume) string {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
	if len(v.Status.Replicas) > 0 || v.DeletionTimestamp != nil || c == nil || c.Status != metav1.ConditionFalse || c.ObservedGeneration != v.Generation {
		return ""
	}
	return c.Reason
}
