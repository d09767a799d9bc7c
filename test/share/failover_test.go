//go:build linux

package share

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

const freeze, thaw = 0xc0045877, 0xc0045878

func (s *share) freeze(request uint) {
	s.ioctl(func(fd int) error { return unix.IoctlSetInt(fd, request, 0) })
}

func TestCrashKeepsWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a, b, gone := s.mount("a"), s.mount("b"), s.mount("gone")
	gone.write("old", "content")
	gone.force()
	delete(s.clients, gone.id)
	s.applyClients()

	locked, unsynced, removed, holed := a.open("locked", os.O_RDWR|os.O_CREATE), a.open("unsynced", os.O_RDWR|os.O_CREATE),
		a.open("removed", os.O_RDWR|os.O_CREATE), a.open("holed", os.O_RDWR|os.O_CREATE)
	must(t, lock(locked, unix.F_SETLK, unix.F_WRLCK), writeAt(removed, "still here", 0), os.Remove(a.path("removed")),
		writeAt(holed, "0123456789", 0), unix.Fallocate(int(holed.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 2, 3),
		os.Rename(a.path("old"), a.path("new")), os.Chmod(a.path("new"), 0o400),
		writeAt(unsynced, "first version", 0), writeAt(unsynced, "FIRST", 0))
	s.crash()
	began := time.Now()

	rival := b.open("locked", os.O_RDWR)
	if took := time.Since(began); took > 15*time.Second && !inGuest {
		t.Errorf("the grace period took %v: it has waited for a client that is gone, or for an idle one", took)
	}
	if err := lock(rival, unix.F_SETLK, unix.F_WRLCK); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("another node's lock: %v", err)
	}
	if text, err := io.ReadAll(removed); string(text) != "still here" {
		t.Errorf("the removed file has %q, %v", text, err)
	}
	must(t, writeAt(locked, "x", 0), unsynced.Close(), removed.Close(), holed.Close(), locked.Close(), lock(rival, unix.F_SETLK, unix.F_WRLCK), rival.Close())
	expect(t, s.files+"/unsynced", "FIRST version")
	expect(t, s.files+"/holed", "01\x00\x00\x0056789")
	expect(t, b.path("new"), "content")
	if info, err := os.Stat(s.files + "/new"); err != nil || info.Mode() != 0o400 {
		t.Errorf("the renamed file: %v, %v", info, err)
	}
	a.unmount()
	if hidden, _ := filepath.Glob(s.files + "/.nfs*"); len(hidden) > 0 {
		t.Errorf("left behind: %v", hidden)
	}
	if records, _ := filepath.Glob(s.files + "/../state/v4*/*"); len(records) != 1 {
		t.Errorf("one client is left, and the server has the records %q", records)
	}
}

func increment(f *os.File) error {
	if err := lock(f, unix.F_SETLKW, unix.F_WRLCK); err != nil {
		return err
	}
	text := make([]byte, 20)
	n, err := f.ReadAt(text, 0)
	if err != io.EOF {
		return fmt.Errorf("read %q: %w", text, err)
	}
	value, _ := strconv.Atoi(string(text[:n]))
	return errors.Join(writeAt(f, strconv.Itoa(value+1), 0), lock(f, unix.F_SETLK, unix.F_UNLCK), f.Sync()) // the unlock hides errors of the write
}

func TestCounterOnThreeNodes(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	var count atomic.Int64
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer stop.Store(true)
	for _, name := range []string{"a", "b", "c"} {
		f := s.mount(name).open("counter", os.O_RDWR|os.O_CREATE)
		wg.Go(func() {
			defer f.Close()
			for ; !stop.Load(); time.Sleep(5 * time.Millisecond) {
				if err := increment(f); err != nil {
					t.Errorf("node %s: %v", name, err)
					return
				}
				count.Add(1)
			}
		})
	}
	failures := []func(){s.killGanesha, s.crash}
	if !testing.Short() {
		failures = append(failures,
			func() { s.crash(); time.Sleep(time.Second); s.crash() }, // in the grace period
			func() { s.stop(); time.Sleep(25 * time.Second); s.start() },
			func() { s.freeze(freeze); time.Sleep(30 * time.Second); s.freeze(thaw) })
	}
	for _, fail := range append(failures, func() {}) {
		before := count.Load()
		waittest.For(t, "the counter goes on", func() bool { return count.Load() > before+30 || t.Failed() })
		fail()
	}
	stop.Store(true)
	wg.Wait()
	expect(t, s.files+"/counter", strconv.FormatInt(count.Load(), 10))
}

func TestSilentNodeLosesItsLocks(t *testing.T) {
	long(t)
	t.Parallel()
	s := newShare(t)
	a, b := s.mount("a"), s.mount("b")
	held, other := a.open("held", os.O_RDWR|os.O_CREATE), a.open("other", os.O_RDWR|os.O_CREATE)
	defer held.Close()
	must(t, lock(held, unix.F_SETLK, unix.F_WRLCK), writeAt(held, "old", 0), held.Sync())
	pid := a.info().PID
	must(t, unix.Kill(pid, unix.SIGSTOP))
	defer unix.Kill(pid, unix.SIGCONT) //nolint:errcheck // after a failure
	next := b.open("held", os.O_RDWR)
	waittest.NoError(t, func() error { return lock(next, unix.F_SETLK, unix.F_WRLCK) })
	must(t, writeAt(next, "new", 0), next.Close(), unix.Kill(pid, unix.SIGCONT))
	if err := errors.Join(writeAt(held, "bad", 0), held.Sync()); !errors.Is(err, unix.EIO) {
		t.Errorf("a write after the loss of the lock: %v", err)
	}
	must(t, writeAt(other, "goes on", 0), other.Close())
	expect(t, s.files+"/held", "new")
	expect(t, s.files+"/other", "goes on")
}

func TestFullShareStaysUp(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a := s.mount("a")
	f := a.open("last", os.O_RDWR|os.O_CREATE)
	defer f.Close()
	must(t, lock(f, unix.F_SETLK, unix.F_WRLCK))
	var space unix.Statfs_t
	ballast, err := os.Create(s.files + "/ballast")
	must(t, err, unix.Statfs(a.dir, &space), unix.Fallocate(int(ballast.Fd()), 0, 0, int64(space.Bavail)*space.Bsize-8<<20), ballast.Close())
	offset := int64(0)
	for _, size := range []int{1 << 20, 4096} {
		for err = nil; err == nil; offset += int64(size) {
			err = errors.Join(writeAt(f, strings.Repeat("x", size), offset), f.Sync())
		}
		if !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("a write to the full share: %v", err)
		}
	}
	for range 2 {
		s.killGanesha()
		waittest.NoError(t, func() error { return lock(f, unix.F_SETLK, unix.F_WRLCK) })
	}
	must(t, os.Remove(a.path("ballast")))
	waittest.NoError(t, func() error { return errors.Join(writeAt(f, strings.Repeat("y", 1<<20), offset), f.Sync()) })
}

func TestFailedDiskEndsTheServer(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	s.mount("a")
	s.shutDownDisk()
	waittest.For(t, "the server ends", s.server.ended)
	if code := s.server.status.ExitStatus(); code != v1alpha1.ExitDiskFailed {
		t.Errorf("its exit code is %d", code)
	}
}

func TestSecondServerWaitsForTheFirst(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	s.mount("a")
	second := *s
	second.Listen, second.Health, second.ServerPort = fmt.Sprint("127.0.0.1:", newPort()), "", newPort()
	second.start()
	waittest.For(t, "the second server waits", func() bool {
		log, _ := os.ReadFile(s.dir + "/log")
		return strings.Contains(string(log), "an earlier server still has the volume")
	})
	s.stop()
	second.mount("b")
}

// Nothing may keep a pod, or a node, from ending while the server is away.
func TestMountsEndWithoutTheServer(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a, forced, orphan := s.mount("impatient"), s.mount("forced"), s.mount("orphan")
	writer := start(t, exec.Command("sh", "-c", `exec 3>>"$0"; while echo x >&3; do :; done`, a.path("log")), s.dir+"/log")
	waittest.For(t, "the writer writes", func() bool { info, err := os.Stat(s.files + "/log"); return err == nil && (info.Size() > 0 || inGuest) })
	late := a.open("late", os.O_RDWR|os.O_CREATE)
	must(t, writeAt(late, "x", 0))
	results := make(chan error, 2)
	files := []*os.File{forced.open("f", os.O_RDWR|os.O_CREATE), orphan.open("o", os.O_RDWR|os.O_CREATE)}
	s.stop()
	for _, f := range files {
		go func() { results <- errors.Join(writeAt(f, "x", 0), f.Sync(), f.Close()) }()
	}
	must(t, unix.Kill(writer.pid, unix.SIGKILL), unix.Kill(orphan.info().PID, unix.SIGKILL))
	forced.force()
	// Not earlier: the nodes have one table of mounts, so to this plugin those of the others are orphans too.
	go orphan.plugin.Start(t.Context()) //nolint:errcheck // it returns nil
	if !waittest.Until(func() bool { return len(results) == 2 }) {
		fmt.Printf("%+v\n%+v\n%s", forced.info(), orphan.info(), kernelStacks(t)) // the clean-up may hang
		t.Fatal("a call in a mount that has ended does not return")
	}
	if first, second := <-results, <-results; first == nil || second == nil {
		t.Error("a write has succeeded without a server")
	}
	if !inGuest { // the kernel's client waits until its attachment is ended
		waittest.For(t, "the killed writer ends", writer.ended)
		if err := late.Close(); !errors.Is(err, unix.EIO) {
			t.Errorf("close without a server: %v", err)
		}
	}
	a.force()
	late.Close()
	waittest.For(t, "the killed writer ends", writer.ended)
	for _, c := range []*client{a, forced, orphan} {
		c.unmount()
	}
	s.start()
	_, err := orphan.plugin.NodePublishVolume(t.Context(), orphan.publish)
	must(t, err)
}

// A hard mount must end before its relay is killed. Until then its cache is written back.
func TestKernelMountsEndBeforeTheirPod(t *testing.T) {
	if !inGuest {
		t.Skip("long test: make vm-shares runs it")
	}
	s := newShare(t)
	healthy, stalled := s.mount("healthy"), s.mount("stalled")
	saved, stuck := healthy.open("saved", os.O_RDWR|os.O_CREATE), stalled.open("stuck", os.O_RDWR|os.O_CREATE)
	defer func() { // Linux 6.1 waits for the server until the test's process ends
		go saved.Close()
		go stuck.Close()
	}()
	must(t, writeAt(saved, "cached", 0), unix.Kill(healthy.agent.pid, unix.SIGTERM))
	waittest.For(t, "the server has the write", func() bool { text, _ := os.ReadFile(s.files + "/saved"); return string(text) == "cached" })
	must(t, saved.Sync())

	s.freeze(freeze)
	defer s.freeze(thaw)
	must(t, writeAt(stuck, "cached", 0), unix.Kill(stalled.agent.pid, unix.SIGTERM))
	if stuck.Sync() == nil {
		t.Error("fsync has succeeded on a frozen disk")
	}
	waittest.For(t, "both agents end", func() bool { return stalled.agent.ended() && healthy.agent.ended() })
	if early, late := s.countInLog("the share takes no writes"), s.countInLog("so I/O on the share fails"); early != 1 || late != 1 {
		t.Errorf("%d mounts have ended for a stall, and %d at the deadline; want one of each", early, late)
	}
}

// kernelStacks shows the threads that wait for a share.
func kernelStacks(t testing.TB) string {
	stacks, _ := try(t, exec.Command("sh", "-c", `for s in $(grep -l 'nfs\|fuse' /proc/[0-9]*/task/*/stack); do echo $s; head -14 $s; done`))
	return stacks
}
