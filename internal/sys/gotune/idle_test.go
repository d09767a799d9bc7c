package gotune

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestTicksCoincide: whenever a wait begins, it ends together with a tick of each shorter period.
func TestTicksCoincide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, late := range []time.Duration{0, 1, 333 * time.Millisecond, time.Second - 1, 7300 * time.Millisecond} {
			first := <-NextTick(time.Second)
			<-time.After(late)
			if got, want := (<-NextTick(time.Second)).Sub(first), late.Truncate(time.Second)+time.Second; got != want {
				t.Errorf("a wait that began %v after a tick ended after %v, want %v", late, got, want)
			}
			if got := UntilTick(250 * time.Millisecond); got != 250*time.Millisecond {
				t.Errorf("the next shorter tick is in %v", got)
			}
		}
	})
}
