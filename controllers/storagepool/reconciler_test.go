package storagepool

import (
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// TestChangesShareAPass: 1,000 changes of Volumes in 10 seconds, also for the pool that they leave.
func TestChangesShareAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[reconcile.Request]())
		defer q.ShutDown()
		in := func(pool string) *v1alpha1.Volume {
			return &v1alpha1.Volume{Status: v1alpha1.VolumeStatus{Replicas: []v1alpha1.VolumeReplica{{Pool: pool}}}}
		}
		passes := map[string]int{}
		for range 1000 {
			handleVolumes.Update(t.Context(), event.UpdateEvent{ObjectOld: in("old"), ObjectNew: in("new")}, q)
			<-time.After(10 * time.Millisecond)
			for synctest.Wait(); q.Len() > 0; {
				request, _ := q.Get()
				passes[request.Name]++
				q.Done(request)
			}
		}
		for _, pool := range []string{"old", "new"} {
			if n := passes[pool]; n < 9 || n > 10 {
				t.Errorf("pool %s had %d passes, want one each second", pool, n)
			}
		}
	})
}
