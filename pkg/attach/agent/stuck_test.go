//go:build linux

package agent

import (
	"context"
	"log/slog"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// The child of an older pod has its number in another PID namespace, and a device number is soon used again.
func TestOnlyTheMountOfAStuckChildIsAborted(t *testing.T) {
	zombie := exec.Command("/bin/true")
	if err := zombie.Start(); err != nil {
		t.Fatal(err)
	}
	defer zombie.Wait() //nolint:errcheck // it only reaps
	pid := zombie.Process.Pid
	started, err := startTime(pid)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		started uint64
		aborts  int
	}{"the child": {started, 1}, "another process with its number": {started - 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			var log strings.Builder
			a := &Agent{ctx: ctx, opt: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}}
			a.freeStuckChild(&attachment{rec: record{PID: pid, Started: c.started, Device: "0:none"}})
			if aborts := strings.Count(log.String(), "its mount is aborted"); aborts != c.aborts {
				t.Errorf("%s: %d aborts, want %d", name, aborts, c.aborts)
			}
		})
	}
}
