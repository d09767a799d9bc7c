package link

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"github.com/cask-storage/cask/pkg/nvme/dhchap"
)

// A server on a lost node closes nothing, and may still answer for a while.
func TestFollowerLeavesAnOlderServer(t *testing.T) {
	secrets, err := dhchap.NewSecrets()
	l, errListen := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, errListen); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	share := Share{Volume: "vol", Secrets: secrets}
	var generation atomic.Uint32
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			defer nc.Close()
			if c, _, err := share.Accept(t.Context(), nc); err == nil {
				_ = Answer(c, Verdict{Generation: generation.Load()})
			}
		}
	}()
	f := &Follower{Share: share, Address: l.Addr().String()}
	generation.Store(5)
	old, err := f.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	for _, step := range []struct {
		generation uint32
		want       error
	}{{5, nil}, {6, os.ErrDeadlineExceeded}} {
		generation.Store(step.generation)
		_, errProbe := f.probe(t.Context())
		if _, err := io.WriteString(old, "call"); errProbe != nil || !errors.Is(err, step.want) {
			t.Errorf("generation %d: %v, %v", step.generation, errProbe, err)
		}
	}
	generation.Store(5)
	if _, err := f.Dial(t.Context()); err == nil || f.State().Err == nil {
		t.Error("the client has gone back to the older server")
	}
}
