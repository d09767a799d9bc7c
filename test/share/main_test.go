//go:build linux

package share

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/attachd"
	"github.com/cask-storage/cask/internal/app/nfsd"
	"github.com/cask-storage/cask/internal/share/ganesha"
	"github.com/cask-storage/cask/internal/share/gate"
	"github.com/cask-storage/cask/internal/share/mounter"
	"github.com/cask-storage/cask/internal/share/sharetest"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

const (
	guestEnv    = "CASK_TEST_GUEST" // set in the VM, whose kernel has NFS
	controlDir  = "/tmp/control"
	fusePatient = 45 * time.Second
)

var inGuest = os.Getenv(guestEnv) != ""

var roles = map[string]func(arg string) error{"role-server": runServer, "role-agent": runAgent, "role-child": runChild}

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && roles[os.Args[1]] != nil {
		err := roles[os.Args[1]](os.Args[2])
		if errors.Is(err, ganesha.ErrDiskFailed) {
			os.Exit(v1alpha1.ExitDiskFailed)
		}
		fmt.Fprintln(os.Stderr, "ended:", err)
		os.Exit(1)
	}
	os.Exit(sharetest.RunInOwnNetwork(m))
}

func runServer(settings string) error {
	var c serverSettings
	if err := json.Unmarshal([]byte(settings), &c); err != nil {
		return err
	}
	return nfsd.Run(context.Background(), nfsd.Config{Share: c.Share, Dir: "/share", RunDir: "/run", Listen: c.Listen, Plain: c.Plain, Health: c.Health,
		ServerPort: c.ServerPort, Allow: c.Allow, Roster: followFile, Log: slog.Default()})
}

// followFile applies the file "wanted", and then copies it to "applied".
func followFile(ctx context.Context, door nfsd.Door) error {
	for last := ""; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		text, _ := os.ReadFile(filepath.Join(controlDir, "wanted"))
		clients := gate.Clients{}
		if string(text) == last || json.Unmarshal(text, &clients) != nil {
			continue
		}
		if err := door.Restrict(ctx, clients); err != nil {
			return err
		}
		door.Admit(clients)
		if err := os.WriteFile(filepath.Join(controlDir, "applied"), text, 0o600); err != nil {
			return err
		}
		last = string(text)
	}
	return nil
}

func runAgent(dir string) error {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	return attachd.Agent{RunDir: dir, Path: agent.ChooseAuto, Sysfs: "/sys", Dev: "/dev", Log: slog.Default(), Child: func(dir string) *exec.Cmd {
		cmd := exec.Command("/proc/self/exe", "role-child", dir)
		cmd.Stderr = os.Stderr
		return cmd
	}}.Run(ctx)
}

func runChild(dir string) error {
	patience := fusePatient
	if strings.Contains(dir, "impatient") {
		patience = time.Second
	}
	return agent.RunChild(context.Background(), agent.ChildOptions{Dir: dir, Mount: mounter.Mounter{Patience: patience, Log: slog.Default()}.Mount,
		Ready: os.NewFile(agent.ReadyFD, "ready"), Secrets: os.NewFile(agent.SecretsFD, "secrets"), ConnectTimeout: 30 * time.Second, Log: slog.Default()})
}

// launcher starts processes from a thread with descriptors of its own. A child of any other thread
// would close the tests' files at exec, which commits their writes and waits for their servers.
var launcher = sync.OnceValue(func() chan<- func() {
	jobs, ready := make(chan func()), make(chan error)
	go func() {
		runtime.LockOSThread()
		ready <- unix.Unshare(unix.CLONE_FILES)
		for job := range jobs {
			job()
		}
	}()
	if err := <-ready; err != nil {
		panic(err)
	}
	return jobs
})

type process struct {
	pid    int
	done   chan struct{}
	status syscall.WaitStatus
}

// start runs a command whose output is appended to log.
func start(t testing.TB, cmd *exec.Cmd, log string) *process {
	t.Helper()
	p, started := &process{done: make(chan struct{})}, make(chan error)
	launcher() <- func() {
		out, err := unix.Open(log, unix.O_WRONLY|unix.O_CREAT|unix.O_APPEND|unix.O_CLOEXEC, 0o600)
		if err == nil {
			p.pid, err = syscall.ForkExec(cmd.Path, cmd.Args, &syscall.ProcAttr{Env: cmd.Environ(), Files: []uintptr{0, uintptr(out), uintptr(out)}, Sys: cmd.SysProcAttr})
			_ = unix.Close(out)
		}
		started <- err
	}
	if err := <-started; err != nil {
		t.Fatalf("start %v: %v", cmd.Args, err)
	}
	go func() {
		defer close(p.done)
		for _, err := syscall.Wait4(p.pid, &p.status, 0, nil); errors.Is(err, unix.EINTR); {
			_, err = syscall.Wait4(p.pid, &p.status, 0, nil)
		}
	}()
	t.Cleanup(p.kill)
	return p
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *process) kill() {
	if !p.ended() {
		_ = unix.Kill(p.pid, unix.SIGKILL)
	}
	<-p.done
}

// run returns the output of a command, which must succeed.
func run(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, ok := try(t, cmd)
	if !ok {
		t.Fatalf("%v: %s", cmd.Args, out)
	}
	return out
}

func try(t testing.TB, cmd *exec.Cmd) (output string, ok bool) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "output")
	p := start(t, cmd, log)
	<-p.done
	out, _ := os.ReadFile(log)
	return string(out), p.status == 0
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func long(t *testing.T) {
	if testing.Short() {
		t.Skip("long test")
	}
}
