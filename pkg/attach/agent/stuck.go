//go:build linux

package agent

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/cask-storage/cask/internal/sys/mountfd"
)

// killed matches /proc/PID/status of a process whose first thread has ended, or has SIGKILL pending.
var killed = regexp.MustCompile(`(?m)^(State:\s+Z|SigPnd:\s+\w*[13579bdf]\w\w$)`)

// freeStuckChild runs until a child that serves FUSE is gone. One of its threads may wait in the kernel
// for a page that the others were to read. If the child is killed then, it cannot end, and so its mount
// hangs and does not fail. The mount is aborted only once: its device number is free after the next unmount.
func (a *Agent) freeStuckChild(t *attachment) {
	for wasKilled := false; ; {
		select {
		case <-t.gone:
			return
		case <-a.ctx.Done():
			return
		case <-time.After(time.Second):
		}
		isKilled := t.rec.isKilled()
		if wasKilled && isKilled {
			a.opt.Log.Warn("the process that served a share is killed and cannot end: its mount is aborted", "volume", t.rec.Spec.Volume, "err", abortFUSE(t.rec.Device))
			return
		}
		wasKilled = isKilled
	}
}

// isKilled is false for a process of another pod, whose number means another process here.
func (r record) isKilled() bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.PID)) // it may be gone
	if !killed.Match(status) {
		return false
	}
	started, err := startTime(r.PID)
	return err == nil && started == r.Started
}

// abortFUSE fails all requests of the FUSE file system with a device number 0:N.
func abortFUSE(device string) error {
	return mountfd.Trigger("fusectl", strings.TrimPrefix(device, "0:")+"/abort")
}
