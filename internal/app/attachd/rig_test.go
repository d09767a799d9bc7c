//go:build linux

package attachd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/attach"
	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/attach/loop"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/target"
)

const (
	processEnv = "CASK_TEST_PROCESS"
	pathEnv    = "CASK_TEST_PATH" // the agent's choice of a path; user space if empty
	devEnv     = "CASK_TEST_DEV"  // the agent's /dev
	podEnv     = "CASK_TEST_POD"  // the generation of the agent's pod, which is also its name

	failStartFile = "fail-start" // in the run directory: the next start of an agent fails
)

// TestMain is also the processes under test, which are real: the arguments are which
// one, and its directory.
func TestMain(m *testing.M) {
	if os.Getenv(processEnv) == "" {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	log := slog.New(slog.NewTextHandler(os.Stderr, nil)).With("process", os.Args[1])
	if err := process(ctx, log); err != nil {
		log.Error("stopped", "err", err)
		os.Exit(1)
	}
}

func process(ctx context.Context, log *slog.Logger) error {
	switch which := os.Args[1]; which {
	case "supervisor":
		return Supervise(ctx, func() *exec.Cmd {
			cmd := self("agent", os.Args[2])
			if os.Remove(filepath.Join(os.Args[2], failStartFile)) == nil {
				cmd.Err = unix.EAGAIN
			}
			return cmd
		}, log)
	case "agent":
		child := func(dir string) *exec.Cmd { return self("child", dir) }
		path, dev := cmp.Or(os.Getenv(pathEnv), agent.ChooseUser), cmp.Or(os.Getenv(devEnv), "/dev")
		generation, _ := strconv.ParseInt(os.Getenv(podEnv), 10, 64)
		id := agent.Identity{Pod: os.Getenv(podEnv), Generation: generation}
		return Agent{RunDir: os.Args[2], Path: path, Sysfs: "/sys", Dev: dev, Child: child, Log: log, Identity: id}.Run(ctx)
	case "child":
		return Child{Dir: os.Args[2], Helper: []string{"/proc/self/exe", "helper"}, Log: log}.Run(ctx)
	}
	return attach.RunHelper(os.Stdin, os.Stdout)
}

// self starts this program as one of the processes.
func self(args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), processEnv+"=1")
	cmd.Stderr = os.Stderr
	return cmd
}

const testNQN = "nqn.2026-01.storage.cask:volume:pvc-cmd"

func serveTarget(t *testing.T) (addr string) {
	t.Helper()
	addr, _ = serveDevice(t)
	return addr
}

func serveDevice(t *testing.T) (addr string, dev *blocktest.Memory) {
	t.Helper()
	dev = blocktest.NewMemory(blocktest.Options{})
	_, addr, stop := serveOn(t, "127.0.0.1:0", target.Config{}, dev)
	t.Cleanup(func() {
		stop()
		_ = dev.Close()
	})
	return addr, dev
}

// serveOn serves dev at an address, until stop.
func serveOn(t *testing.T, at string, cfg target.Config, dev *blocktest.Memory) (tgt *target.Target, addr string, stop func()) {
	t.Helper()
	tgt, err := target.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	err = tgt.AddSubsystem(target.Subsystem{NQN: testNQN, Namespaces: []target.Namespace{{ID: 1, Device: dev, UUID: nvme.UUID{1}}}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- tgt.Serve(context.Background(), l) }() // owner: the test, by stop
	return tgt, l.Addr().String(), func() {
		_ = tgt.Close()
		<-served
	}
}

// attacher is a running supervisor with its agent.
type attacher struct {
	t      *testing.T
	cmd    *exec.Cmd
	dir    string
	client *agent.Client
}

func startAttach(t *testing.T, dir string) *attacher {
	t.Helper()
	return startPod(t, dir, "")
}

// startPod returns when the agent of this pod serves.
func startPod(t *testing.T, dir, pod string) *attacher {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root: FUSE and loop devices")
	}
	if _, err := os.Stat("/dev/fuse"); err != nil {
		t.Skip(err)
	}
	a := &attacher{t: t, dir: dir, client: agent.NewClient(filepath.Join(dir, "agent.sock"))}
	a.cmd = self("supervisor", dir)
	a.cmd.Env = append(a.cmd.Env, podEnv+"="+pod)
	if !testing.Verbose() {
		a.cmd.Stderr = nil
	}
	if err := a.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.killAll)
	a.wait("the agent answers", func() bool {
		id, err := a.client.Identify(t.Context())
		return err == nil && id.Pod == pod
	})
	return a
}

func (a *attacher) wait(what string, ok func() bool) {
	a.t.Helper()
	waittest.For(a.t, what, ok)
}

// children of a process, of all its threads.
func children(pid int) []int {
	var out []int
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		raw, _ := os.ReadFile(file)
		for _, f := range strings.Fields(string(raw)) {
			if n, err := strconv.Atoi(f); err == nil {
				out = append(out, n)
			}
		}
	}
	return out
}

// killAll is the node losing its power, as far as processes go: all at once.
// One that saw another die would clear up after it.
func (a *attacher) killAll() {
	pid := a.cmd.Process.Pid
	if unix.Kill(pid, 0) != nil {
		return
	}
	all := stopped(pid)
	for _, p := range all {
		_ = unix.Kill(p, unix.SIGKILL)
	}
	_ = a.cmd.Wait()
}

// stopped stops a process, then its children: what is stopped starts no others.
func stopped(pid int) []int {
	_ = unix.Kill(pid, unix.SIGSTOP)
	awaitStop(pid)
	all := []int{pid}
	for _, c := range children(pid) {
		all = append(all, stopped(c)...)
	}
	return all
}

// awaitStop waits until a signal that was sent has stopped all threads.
func awaitStop(pid int) {
	waittest.Until(func() bool {
		raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		_, state, found := strings.Cut(string(raw), ") ")
		return err != nil || !found || strings.ContainsAny(state[:1], "TZX")
	})
}

func testSpec(addr string) agent.Request {
	return agent.Request{Spec: agent.Spec{Volume: "pvc-cmd", Address: addr, NQN: testNQN, NSID: 1, HostNQN: "nqn.2026-01.storage.cask:host:n:1"}}
}

func roundTrip(t *testing.T, device string, fill byte) {
	t.Helper()
	f, err := os.OpenFile(device, os.O_RDWR|syscall.O_SYNC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := bytes.Repeat([]byte{fill}, 1<<20)
	if _, err := f.WriteAt(want, 4096); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	if _, err := f.ReadAt(got, 4096); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read back: equal %v, %v", bytes.Equal(got, want), err)
	}
}

// profile takes one of the process that serves a socket.
func profile(t *testing.T, socket string) {
	t.Helper()
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	resp, err := c.Get("http://attachment/debug/pprof/heap")
	if err != nil {
		t.Error(err)
		return
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("heap profile: %s", resp.Status)
	}
}

// asksItsServer: a process of pid's family waits for FUSE.
func asksItsServer(pid int) bool {
	stacks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stack", pid))
	for _, file := range stacks {
		if raw, _ := os.ReadFile(file); bytes.Contains(raw, []byte("fuse_fsync")) {
			return true
		}
	}
	return slices.ContainsFunc(children(pid), asksItsServer)
}

// dirty leaves writes in the page cache of a device, held open by a process
// that is not told to write them back when it ends.
func dirty(t *testing.T, device string) {
	t.Helper()
	f, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(bytes.Repeat([]byte{9}, 4<<20), 0); err != nil {
		t.Fatal(err)
	}
	go f.Close() // waits for the write-back, which is what is stalled
}

// loopGone waits until a device of ours is not behind path any more.
func loopGone(path string) (err error) {
	gone := waittest.Until(func() bool {
		var bound bool
		if _, bound, err = loop.BackingAt(path); err != nil || !bound {
			return true
		}
		name, _ := os.ReadFile("/sys/block/" + filepath.Base(path) + "/loop/backing_file")
		return !strings.HasPrefix(string(name), "/cask-pvc-cmd")
	})
	if !gone {
		return fmt.Errorf("%s is left", path)
	}
	return err
}
