// Package sharetest runs the servers and clients of shares in tests.
package sharetest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	envContainer = "CASK_TEST_CONTAINER"
	envNetwork   = "CASK_TEST_OWN_NETWORK"

	// TestProgram is where a Container has the test's own program.
	TestProgram = "/tmp/test"
)

// SMBCapabilities are those of a share's container for SMB. The one for NFS also has CAP_MKNOD.
var SMBCapabilities = []int{unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_DAC_READ_SEARCH, unix.CAP_FOWNER, unix.CAP_FSETID,
	unix.CAP_SETUID, unix.CAP_SETGID, unix.CAP_KILL, unix.CAP_NET_BIND_SERVICE}

// Container runs programs as a pod does: in a read-only root, with its own processes and mounts,
// and in the network of the test. TestMain must call RunInOwnNetwork.
type Container struct {
	Root         string            // from UnpackedRoot
	Mounts       map[string]string // directories of the test, by their paths in the container
	Capabilities []int
}

var unpackedRoots sync.Map

// UnpackedRoot returns the directory of hack/share-root.sh with this name. It skips a test that
// cannot run containers.
func UnpackedRoot(t testing.TB, name string) string {
	t.Helper()
	if os.Getenv(envNetwork) == "" {
		t.Skip("needs root, for namespaces")
	}
	if root, ok := unpackedRoots.Load(name); ok {
		return root.(string)
	}
	module, err := exec.CommandContext(t.Context(), "go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	// The script may download, so it runs in the network of the process that started this one.
	cmd := exec.CommandContext(t.Context(), "nsenter", "--net="+os.Getenv(envNetwork), filepath.Join(filepath.Dir(string(module)), "hack/share-root.sh"), name)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("share-root.sh %s: %v", name, err)
	}
	root := strings.TrimSpace(string(out))
	unpackedRoots.Store(name, root)
	return root
}

// Command returns a command whose processes all end with the first, or with the test. It has no
// variables of the test.
func (c Container) Command(t testing.TB, program string, args ...string) *exec.Cmd {
	settings, _ := json.Marshal(c) // no field can fail
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", append([]string{program}, args...)...)
	cmd.Env = []string{envContainer + "=" + string(settings)}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	return cmd
}

// RunInOwnNetwork runs the tests in a network namespace that has only loopback, and with mounts of their own.
// It returns their exit code. Without the right to create one, it runs them as they are.
func RunInOwnNetwork(m *testing.M) int {
	var err error
	switch {
	case os.Getenv(envContainer) != "":
		err = enterContainer()
	case os.Getenv(envNetwork) != "":
		if err = exec.Command("ip", "link", "set", "lo", "up").Run(); err == nil {
			return m.Run()
		}
	default:
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Env = append(os.Environ(), fmt.Sprintf("%s=/proc/%d/ns/net", envNetwork, os.Getpid()))
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
		if cmd.Start() != nil {
			return m.Run()
		}
		if err = cmd.Wait(); err == nil {
			return 0
		}
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// enterContainer replaces this process. It returns only an error.
func enterContainer() error {
	runtime.LockOSThread() // capabilities belong to a thread
	var c Container
	if err := json.Unmarshal([]byte(os.Getenv(envContainer)), &c); err != nil {
		return err
	}
	if err := c.mountAll(); err != nil {
		return fmt.Errorf("mount the container's directories: %w", err)
	}
	if err := cmp.Or(unix.Chroot(c.Root), os.Chdir("/"), os.Unsetenv(envContainer)); err != nil {
		return err
	}
	for capability := range unix.CAP_LAST_CAP + 1 {
		if slices.Contains(c.Capabilities, capability) {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, uintptr(capability), 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	return unix.Exec(os.Args[1], os.Args[1:], os.Environ())
}

func (c Container) mountAll() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	bind := func(from, to string) error { return unix.Mount(from, c.Root+to, "", unix.MS_BIND, "") }
	bindFile := func(from, to string) error { return cmp.Or(os.WriteFile(c.Root+to, nil, 0o600), bind(from, to)) }
	mount := func(kind, to string) error { return unix.Mount(kind, c.Root+to, kind, 0, "") }
	seal := func(path string) error {
		return unix.Mount("", c.Root+path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
	}
	if err := cmp.Or(bind(c.Root, ""), seal(""), mount("proc", "/proc"), mount("tmpfs", "/run"), mount("tmpfs", "/tmp"),
		unix.Mount("tmpfs", c.Root+"/dev", "tmpfs", unix.MS_NODEV, "")); err != nil {
		return err
	}
	// As in a pod, a device node that the container makes cannot be opened.
	err = errors.Join(bindFile("/dev/null", "/dev/null"), bindFile("/dev/urandom", "/dev/urandom"), bindFile(self, TestProgram))
	for to, from := range c.Mounts {
		err = errors.Join(err, os.MkdirAll(c.Root+to, 0o755), bind(from, to))
	}
	return err
}
