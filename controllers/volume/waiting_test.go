package volume

import (
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRetriesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.fill(1)
		b.settle()
		var budget retryBudget
		count := func() (allowed int) {
			for range 300 {
				if budget.allows(b.s.Volume) {
					allowed++
				}
			}
			return allowed
		}
		if got := count(); got != retriesAtOnce {
			t.Errorf("%d passes at once", got)
		}
		time.Sleep(10 * time.Second)
		if got := count(); got != 10*retriesPerSecond {
			t.Errorf("%d passes after 10 s", got)
		}
		if b.s.Volume.DeletionTimestamp = new(metav1.Now()); count() != 300 {
			t.Error("a deletion waits")
		}
	})
}
