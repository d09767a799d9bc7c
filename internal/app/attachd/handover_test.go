//go:build linux

package attachd

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/pkg/attach/agent"
)

func (a *attacher) mustAttach(r agent.Request) agent.Info {
	a.t.Helper()
	i, err := a.client.Attach(a.t.Context(), r)
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { _ = loopGone(i.Device) })
	return i
}

func (a *attacher) mustDetach(volume string) {
	a.t.Helper()
	if err := a.client.Detach(a.t.Context(), agent.DetachRequest{Volume: volume}); err != nil {
		a.t.Fatal(err)
	}
}

func mustSignal(t *testing.T, pid int, signal unix.Signal) {
	t.Helper()
	if err := unix.Kill(pid, signal); err != nil {
		t.Fatal(err)
	}
}

// Three pods follow each other. Each keeps its volume, and ends by itself when that is detached.
func TestPodsSideBySide(t *testing.T) {
	dir := t.TempDir()
	first, second := testSpec(serveTarget(t)), testSpec(serveTarget(t))
	second.Volume += "2"
	oldest := startPod(t, dir, "")
	one := oldest.mustAttach(first)
	middle := startPod(t, dir, "2")
	two := middle.mustAttach(second)
	newest := startPod(t, dir, "3")
	if one.Pod != "" || two.Pod != "2" {
		t.Errorf("the volumes are in pods %q and %q", one.Pod, two.Pod)
	}
	if again := newest.mustAttach(first); again.PID != one.PID {
		t.Errorf("attached a second time: %+v, was %+v", again, one)
	}
	mustSignal(t, oldest.cmd.Process.Pid, unix.SIGTERM)
	mustSignal(t, middle.cmd.Process.Pid, unix.SIGTERM)
	roundTrip(t, two.Device, 1)
	newest.mustDetach(second.Volume)
	if err := middle.cmd.Wait(); err != nil { // it had adopted the first volume, and does not wait for it
		t.Error(err)
	}
	roundTrip(t, one.Device, 2)
	newest.mustDetach(first.Volume)
	moved := newest.mustAttach(first)
	if err := oldest.cmd.Wait(); err != nil || moved.Pod != "3" {
		t.Errorf("the oldest pod: %v; its volume is in pod %q now", err, moved.Pod)
	}
	if err := os.Remove(filepath.Join(dir, "agent.sock")); err != nil { // as v0.2.0 does when it ends
		t.Fatal(err)
	}
	newest.wait("the socket is back", func() bool {
		l, err := newest.client.List(t.Context())
		return err == nil && len(l) == 1 && l[0].Link.Connected
	})
	roundTrip(t, moved.Device, 3)
	newest.mustDetach(first.Volume)
}

// The agent of a replaced pod crashes. The next one there leaves the work to the newer pod, and
// the pod still ends only after its volume.
func TestReplacedAgentCrashes(t *testing.T) {
	dir := t.TempDir()
	old := startPod(t, dir, "1")
	i := old.mustAttach(testSpec(serveTarget(t)))
	current := startPod(t, dir, "2")
	supervisor := old.cmd.Process.Pid
	crashed := children(supervisor)[0]
	mustSignal(t, crashed, unix.SIGKILL)
	old.wait("another agent has started", func() bool {
		all := children(supervisor)
		return len(all) == 2 && all[0] != crashed && all[1] != crashed
	})
	mustSignal(t, supervisor, unix.SIGTERM)
	old.wait("that agent has ended", func() bool { return len(children(supervisor)) < 2 })
	roundTrip(t, i.Device, 1)
	if left := children(supervisor); len(left) != 1 {
		t.Errorf("the supervisor has not waited for the volume's process: its children are %v", left)
	}
	if id, err := current.client.Identify(t.Context()); err != nil || id.Pod != "2" {
		t.Errorf("serving: %+v, %v", id, err)
	}
	current.mustDetach(i.Spec.Volume)
	if err := old.cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// A process that is too slow to answer during the takeover keeps its volume.
func TestSlowProcessInOlderPod(t *testing.T) {
	dir := t.TempDir()
	i := startPod(t, dir, "1").mustAttach(testSpec(serveTarget(t)))
	mustSignal(t, i.PID, unix.SIGSTOP)
	awaitStop(i.PID)
	current := startPod(t, dir, "2")
	mustSignal(t, i.PID, unix.SIGCONT)
	if l, err := current.client.List(t.Context()); err != nil || len(l) != 1 || l[0].PID != i.PID {
		t.Fatalf("adopted %+v, %v", l, err)
	}
	roundTrip(t, i.Device, 1)
	current.mustDetach(i.Spec.Volume)
}

// The same holds for the agent that follows a crashed one in the same pod.
func TestSlowProcessAfterAgentCrash(t *testing.T) {
	pod := startPod(t, t.TempDir(), "1")
	i := pod.mustAttach(testSpec(serveTarget(t)))
	mustSignal(t, i.PID, unix.SIGSTOP)
	awaitStop(i.PID)
	mustSignal(t, children(pod.cmd.Process.Pid)[0], unix.SIGKILL)
	pod.wait("another agent answers", func() bool { _, err := pod.client.Identify(t.Context()); return err == nil })
	_ = unix.Kill(i.PID, unix.SIGCONT) // the next line tells if it is gone
	if l, err := pod.client.List(t.Context()); err != nil || len(l) != 1 || l[0].PID != i.PID {
		t.Fatalf("adopted %+v, %v", l, err)
	}
	roundTrip(t, i.Device, 1)
	pod.mustDetach(i.Spec.Volume)
}
