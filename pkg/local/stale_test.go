package local

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/cask-storage/cask/internal/sys/waittest"
)

// After a power cut, the number in attach.json may belong to another process of the volume.
func TestAttachmentOfAnEarlierBoot(t *testing.T) {
	dir := t.TempDir()
	other := exec.CommandContext(t.Context(), "tail", "-F", dir+"/log")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Wait() })
	waitUntilRuns(t, other.Process.Pid, dir)
	for boot, want := range map[string]bool{bootID(): true, "": true, "earlier": false} { // "" is from v0.2.0
		if err := writeJSON(filepath.Join(dir, "attach.json"), attached{PID: other.Process.Pid, Device: "/dev/loop0", Boot: boot}); err != nil {
			t.Fatal(err)
		}
		if _, live := liveAttachment(dir); live != want {
			t.Errorf("boot %q: attached is %v", boot, live)
		}
	}
}

// The numbers in state.json may then belong to a volume whose directory has a longer name.
func TestStateOfAnEarlierBoot(t *testing.T) {
	dir := t.TempDir()
	other := exec.CommandContext(t.Context(), "tail", "-F", dir+"2/log")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Wait() })
	waitUntilRuns(t, other.Process.Pid, dir+"2")
	if err := writeJSON(filepath.Join(dir, "state.json"), map[string]any{"pids": PIDs{Supervisor: other.Process.Pid}, "boot": "earlier"}); err != nil {
		t.Fatal(err)
	}
	if err := Down(t.Context(), dir); !errors.Is(err, ErrNotRunning) {
		t.Errorf("got %v, want %v", err, ErrNotRunning)
	}
	if !runs(other.Process.Pid, dir+"2") {
		t.Error("a process of another volume was stopped")
	}
}

func waitUntilRuns(t *testing.T, pid int, dir string) {
	t.Helper()
	waittest.NoError(t, func() error {
		if !runs(pid, dir) {
			return os.ErrNotExist
		}
		return nil
	})
}

// A command such as cask local down has the directory in its own arguments, and so has each thread.
func TestNeitherThreadNorItself(t *testing.T) {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		if id, _ := strconv.Atoi(thread.Name()); runs(id, os.Args[0]) {
			t.Errorf("thread %d of process %d counts as a process of the volume", id, os.Getpid())
		}
	}
}
