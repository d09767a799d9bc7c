package volume

import (
	"slices"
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
	retriesPerSecond = 1
	retriesAtOnce    = 20
	// retryLater is when a volume whose pass was left out asks again. That costs no request.
	retryLater = 5 * time.Second
)

// retryBudget limits the passes of new volumes that were refused a place. The zero value is ready.
type retryBudget struct {
	once    sync.Once
	limiter *rate.Limiter
}

// allows reports whether a volume has its pass now.
func (b *retryBudget) allows(v *v1alpha1.Volume) bool {
	b.once.Do(func() { b.limiter = rate.NewLimiter(retriesPerSecond, retriesAtOnce) })
	return !waitsForRoom(v) || b.limiter.Allow()
}

func waitsForRoom(v *v1alpha1.Volume) bool {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
	return len(v.Status.Replicas) == 0 && v.DeletionTimestamp == nil && c != nil && c.Status == metav1.ConditionFalse && c.ObservedGeneration == v.Generation &&
		slices.Contains([]string{ReasonInsufficientResources, ReasonInsufficientCapacity, ReasonNoServiceAddresses}, c.Reason)
}
