package volume

import (
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication"
)

// answerPings answers all pings that c has sent.
func answerPings(c *Core) {
	for _, a := range c.Take() {
		if a.Msg.Type == replication.Ping {
			c.Receive(c.now, a.To, a.Conn, replication.Message{Type: replication.Pong, ID: a.Msg.ID})
		}
	}
}

func restingCore(t *testing.T) *Core {
	t.Helper()
	three := ids{"r0", "r1", "r2"}
	c := served(t, Record{Level: "quorum", Voters: three}, Layout{Level: "quorum", Replicas: three}, three)
	c.recovery.accepts = true
	for _, p := range c.peers {
		p.heardAt = c.now
	}
	c.Tick(c.now)
	if answerPings(c); !c.Resting() {
		t.Fatal("an idle core does not rest")
	}
	return c
}

// TestRestKeepsLease: the first read after any rest is within the lease.
func TestRestKeepsLease(t *testing.T) {
	timing := DefaultTiming()
	for begin := Time(0); begin <= timing.Ping; begin += timing.Ping / 16 {
		c := restingCore(t)
		for now, n := c.now+max(begin-1, 0), 0; n < 10; now, n = now+timing.Rest(), n+1 {
			const slowPong = Time(300 * time.Millisecond)
			if c.now = now + slowPong; !c.leased() || !c.Resting() {
				t.Fatalf("rest from %d after a ping, tick %d: leased %v, resting %v", begin, n, c.leased(), c.Resting())
			}
			c.Tick(now)
			answerPings(c)
		}
	}
}

func TestWorkEndsRest(t *testing.T) {
	for name, work := range map[string]func(*Core){
		"a ping without an answer": func(c *Core) { c.Tick(c.now + c.cfg.Timing.Rest()) },
		"a flush":                  func(c *Core) { c.waiting.flushes = []*Request{{Op: block.OpFlush}} },
		"a lost replica":           func(c *Core) { c.Disconnected(c.now, "r1", 1) },
		"a verification":           func(c *Core) { c.Verify(c.now, "now") },
		"a larger size":            func(c *Core) { c.cfg.Size = 1 << 20 },
		"damage":                   func(c *Core) { c.peers[0].damage.add(block.Extent{Len: 512}) },
		"a new replica":            func(c *Core) { c.Configure(c.now, Layout{Level: "quorum", Replicas: ids{"r0", "r1", "r2", "r3"}}) },
	} {
		c := restingCore(t)
		if work(c); c.Resting() {
			t.Errorf("the core rests despite %s", name)
		}
	}
}
