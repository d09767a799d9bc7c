//go:build linux

package attachd

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/attach/loop"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	iscsitarget "github.com/cask-storage/cask/pkg/iscsi/target"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
	"github.com/cask-storage/cask/pkg/nvme/target"
)

// The agent is killed, its supervisor starts another, which adopts; asked to
// end, it waits for the volume.
func TestAgentIsReplacedUnderAVolume(t *testing.T) {
	addr := serveTarget(t)
	a := startAttach(t, t.TempDir())
	i, err := a.client.Attach(t.Context(), testSpec(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = loopGone(i.Device) })
	roundTrip(t, i.Device, 1)
	profile(t, filepath.Join(a.dir, "pvc-cmd", "sock"))
	agents := children(a.cmd.Process.Pid)
	if len(agents) != 1 {
		t.Fatalf("the supervisor's children: %v", agents)
	}
	if err := unix.Kill(agents[0], unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	roundTrip(t, i.Device, 2)
	a.wait("another agent answers", func() bool {
		l, err := a.client.List(t.Context())
		return err == nil && len(l) == 1 && l[0].PID == i.PID && l[0].Link.Connected
	})
	again, err := a.client.Attach(t.Context(), testSpec(addr))
	if err != nil || again.Device != i.Device {
		t.Errorf("attach again: %+v, %v", again, err)
	}
	if err := a.cmd.Process.Signal(unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
	roundTrip(t, i.Device, 3)
	if err := a.client.Detach(t.Context(), agent.DetachRequest{Volume: "pvc-cmd"}); err != nil {
		t.Error(err)
	}
	if err := a.cmd.Wait(); err != nil {
		t.Errorf("the supervisor: %v", err)
	}
}

// After everything was killed the loop device is left, dead; the next agent
// takes it away, and the volume can be attached again.
func TestLeftoversOfALostNode(t *testing.T) {
	addr := serveTarget(t)
	dir := t.TempDir()
	a := startAttach(t, dir)
	i, err := a.client.Attach(t.Context(), testSpec(addr))
	if err != nil {
		t.Fatal(err)
	}
	a.killAll()
	if _, bound, err := loop.BackingAt(i.Device); err != nil || !bound {
		t.Fatalf("the loop device: bound %v, %v", bound, err)
	}
	b := startAttach(t, dir)
	if err := loopGone(i.Device); err != nil {
		t.Error(err)
	}
	if l, err := b.client.List(t.Context()); err != nil || len(l) != 0 {
		t.Errorf("%v, %v", l, err)
	}
	i, err = b.client.Attach(t.Context(), testSpec(addr))
	if err != nil {
		t.Fatal(err)
	}
	roundTrip(t, i.Device, 4)
	if err := b.client.Detach(t.Context(), agent.DetachRequest{Volume: "pvc-cmd"}); err != nil {
		t.Error(err)
	}
}

// An attachment killed while it makes its device, when its target does not
// answer, ends as well.
func TestKilledWhileAttaching(t *testing.T) {
	addr, dev := serveDevice(t)
	dev.Stall() // the loop driver flushes the file that it is put on
	defer dev.Resume()
	a := startAttach(t, t.TempDir())
	attached := make(chan error, 1)
	go func() {
		_, err := a.client.Attach(context.WithoutCancel(t.Context()), testSpec(addr))
		attached <- err
	}()
	pid := 0
	a.wait("the child makes its device", func() bool {
		for _, agents := range children(a.cmd.Process.Pid) {
			for _, pid = range children(agents) {
				return asksItsServer(pid)
			}
		}
		return false
	})
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	a.wait("the killed process is gone", func() bool { return unix.Kill(pid, 0) != nil })
	if err := <-attached; err == nil {
		t.Error("attached by a process that was killed")
	}
}

// An attachment killed while its device is being taken away, with writes that
// its target does not answer, ends: nothing of it waits for itself. What waited
// for it fails, and the volume can be attached again.
func TestKilledWhileDetaching(t *testing.T) {
	addr, dev := serveDevice(t)
	a := startAttach(t, t.TempDir())
	i, err := a.client.Attach(t.Context(), testSpec(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = loopGone(i.Device) })
	dev.Stall()
	defer dev.Resume()
	dirty(t, i.Device)
	detached := make(chan struct{})
	go func() { // nothing is left to detach when the process is gone, so an error is not expected
		defer close(detached)
		_ = a.client.Detach(context.WithoutCancel(t.Context()), agent.DetachRequest{Volume: "pvc-cmd"})
	}()
	a.wait("a write has reached the target", func() bool { return dev.InFlight() > 0 })
	if !waittest.Throughout(500*time.Millisecond, func() bool { return unix.Kill(i.PID, 0) == nil }) {
		t.Fatal("the process has ended while its writes wait")
	}
	if err := unix.Kill(i.PID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	a.wait("the killed process is gone", func() bool { return unix.Kill(i.PID, 0) != nil })
	<-detached
	dev.Resume()
	a.wait("the volume is attached again", func() bool {
		i, err = a.client.Attach(t.Context(), testSpec(addr))
		return err == nil
	})
	roundTrip(t, i.Device, 5)
	if err := a.client.Detach(t.Context(), agent.DetachRequest{Volume: "pvc-cmd"}); err != nil {
		t.Error(err)
	}
}

// A volume of iSCSI is attached in user space, which says why, and rides out a
// target that goes away.
func TestAttachByISCSI(t *testing.T) {
	dev := blocktest.NewMemory(blocktest.Options{})
	defer dev.Close()
	addr := "127.0.0.1:0"
	serve := func() (stop func()) {
		tgt, err := iscsitarget.New(iscsitarget.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if err := tgt.AddNode(iscsitarget.Node{Name: agent.IQN(testNQN), Units: []iscsitarget.Unit{{Device: dev, UUID: [16]byte{1}}}}); err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		addr = l.Addr().String()
		ctx, cancel := context.WithCancel(context.Background())
		served := make(chan error, 1)
		go func() { served <- tgt.Serve(ctx, l) }() // owner: the test, by stop
		return func() {
			cancel()
			if err := <-served; err != nil {
				t.Error(err)
			}
		}
	}
	stop := serve()
	a := startAttach(t, t.TempDir())
	s := testSpec(addr)
	s.Frontend = agent.FrontendISCSI
	i, err := a.client.Attach(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = loopGone(i.Device) })
	if i.Path != agent.PathUser || !strings.Contains(i.Why, "frontend is iscsi") {
		t.Errorf("path %s: %s", i.Path, i.Why)
	}
	roundTrip(t, i.Device, 1)
	stop()
	written := make(chan struct{})
	go func() { // waits for the target
		defer close(written)
		roundTrip(t, i.Device, 2)
	}()
	stop = serve()
	<-written
	if err := a.client.Detach(t.Context(), agent.DetachRequest{Volume: s.Volume}); err != nil {
		t.Error(err)
	}
	stop()
}

// TestAttachWithKeys: a node that has the keys stays connected through the end of
// its agent and of its target, and they are not in what a process shows or leaves
// behind.
func TestAttachWithKeys(t *testing.T) {
	keys, err := dhchap.NewSecrets()
	if err != nil {
		t.Fatal(err)
	}
	dev := blocktest.NewMemory(blocktest.Options{})
	defer dev.Close()
	cfg := target.Config{Authenticate: func(context.Context, string) (dhchap.Secrets, error) { return keys, nil }}
	_, addr, stop := serveOn(t, "127.0.0.1:0", cfg, dev)
	dir := t.TempDir()
	a := startAttach(t, dir)
	r := testSpec(addr)
	r.Secrets = keys
	i, err := a.client.Attach(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = loopGone(i.Device) })
	roundTrip(t, i.Device, 1)
	shown, _ := filepath.Glob(fmt.Sprintf("/proc/%d/[ce][mn][dv]*", i.PID)) // cmdline, environ
	left, _ := filepath.Glob(filepath.Join(dir, "pvc-cmd", "state.json*"))
	for _, file := range append(shown, left...) {
		if raw, err := os.ReadFile(file); err != nil || bytes.Contains(raw, []byte("DHHC")) {
			t.Errorf("%s: %q, %v", file, raw, err)
		}
	}
	if len(shown) != 2 || len(left) != 1 {
		t.Errorf("looked at %v %v", shown, left)
	}
	agents := children(a.cmd.Process.Pid)
	if err := unix.Kill(agents[slices.IndexFunc(agents, func(pid int) bool { return pid != i.PID })], unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	stop()
	written := make(chan struct{})
	go func() { // waits for the target
		defer close(written)
		roundTrip(t, i.Device, 2)
	}()
	_, _, stop = serveOn(t, addr, cfg, dev)
	<-written
	a.wait("another agent has adopted it", func() bool {
		l, err := a.client.List(t.Context())
		return err == nil && len(l) == 1 && l[0].PID == i.PID
	})
	if err := a.client.Detach(t.Context(), agent.DetachRequest{Volume: r.Volume}); err != nil {
		t.Error(err)
	}
	stop()
}

// An unreachable target is an error of its own, in the time allowed, and leaves
// nothing.
func TestUnreachable(t *testing.T) {
	a := startAttach(t, t.TempDir())
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := a.client.Attach(ctx, testSpec("127.0.0.1:1")); err == nil {
		t.Error("attached to nothing")
	}
	a.wait("the child is gone", func() bool {
		entries, _ := filepath.Glob(filepath.Join(a.dir, "pvc-cmd"))
		return len(entries) == 0
	})
}

// The agent crashes, and the next one cannot be started at first, as when the node is out of
// memory or PIDs. The supervisor must stay: the container would end with it.
func TestAgentCannotBeRestarted(t *testing.T) {
	pod := startPod(t, t.TempDir(), "1")
	i := pod.mustAttach(testSpec(serveTarget(t)))
	supervisor, obstacle := pod.cmd.Process.Pid, filepath.Join(pod.dir, failStartFile)
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	mustSignal(t, children(supervisor)[0], unix.SIGKILL)
	pod.wait("a start has failed", func() bool { _, err := os.Stat(obstacle); return err != nil })
	pod.wait("another agent answers, or the supervisor has ended", func() bool {
		_, err := pod.client.Identify(t.Context())
		return err == nil || len(children(supervisor)) == 0
	})
	if len(children(supervisor)) == 0 {
		startPod(t, pod.dir, "2").mustDetach(i.Spec.Volume) // outside a container the process is left
		t.Fatal("the supervisor has ended")
	}
	roundTrip(t, i.Device, 1)
	pod.mustDetach(i.Spec.Volume)
}
