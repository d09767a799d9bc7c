package gate

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cask-storage/cask/internal/share/link"
)

// Nodes that asked again and again would take the CPU from the server, while its grace period runs.
func TestNodesWaitAtTheGateForTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Options{})
		g.Admit(Clients{"id": "node"})
		for _, c := range []struct {
			startsAfter, waits time.Duration
			generation         uint32
		}{{time.Second, time.Second, 7}, {0, 0, 7}, {time.Minute, maxStartWait, 0}} {
			g.SetGeneration(0)
			start := time.AfterFunc(c.startsAfter, func() { g.SetGeneration(7) })
			began := time.Now()
			verdict := g.enterNode(t.Context(), newSession(nil), link.Hello{Node: "node", ID: "id", Probe: true})
			if start.Stop(); verdict.Generation != c.generation || time.Since(began) != c.waits {
				t.Errorf("%+v: got %+v after %v", c, verdict, time.Since(began))
			}
		}
	})
}
