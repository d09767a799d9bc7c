package volume

import (
	"testing"

	"github.com/cask-storage/cask/pkg/replication"
)

// TestFailedUntilItAnswers: people and programs decide by the state Failed, so it must not flicker
// each time the replica is asked again.
func TestFailedUntilItAnswers(t *testing.T) {
	three := ids{"r0", "r1", "r2"}
	c := served(t, Record{Epoch: 3, Holder: "t", Level: "quorum", Voters: three, Initialized: true}, Layout{Level: "quorum", Replicas: three}, ids{"r0", "r1"})
	want := func(when, state string) {
		t.Helper()
		if got := c.Status().Replicas[2]; got.State != state {
			t.Errorf("%s: %+v, want %s", when, got, state)
		}
	}
	c.Connected(c.now, "r2", 7)
	c.Receive(c.now, "r2", 7, replication.Message{Type: replication.State, Kind: uint8(replication.Failed), Code: replication.ErrIO})
	want("after its answer", "Failed")

	c.Connected(c.peer("r2").retryAt, "r2", 8)
	if !sends(take(c), "r2", replication.Hello) {
		t.Fatal("it is not asked again")
	}
	want("while it is asked again", "Failed")

	c.Receive(c.now, "r2", 8, replication.Message{Type: replication.State, Kind: uint8(replication.Blank)})
	want("after another answer", "CatchingUp")
	c.peer("r2").greet()
	want("while it is asked for a new promise", "CatchingUp")
}
