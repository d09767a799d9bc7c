package local

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/local"
)

// burst is so many writes that neither hosts nor replicas expect a flush after each.
const burst = 64

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openShared attaches the volume as one of several hosts, and opens its device for direct I/O.
func openShared(t *testing.T, dir, host string) *os.File {
	t.Helper()
	device := strings.TrimSpace(string(cask(t, "local", "attach", "--dir", dir, "--shared", host)))
	f, err := os.OpenFile(device, os.O_RDWR|syscall.O_DIRECT, 0)
	must(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// crash stops the target and all replicas before it kills them, so none can help another.
func crash(t *testing.T, dir string) {
	t.Helper()
	st, err := local.ReadState(dir)
	must(t, err)
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range append(st.PIDs.Replicas, st.PIDs.Target) {
			must(t, syscall.Kill(pid, signal))
		}
	}
}

// TestFlushCoversOtherHost: a host that has written nothing flushes the write of another.
func TestFlushCoversOtherHost(t *testing.T) {
	for _, device := range []string{"/dev/fuse", "/dev/loop-control"} {
		if _, err := os.Stat(device); err != nil || os.Geteuid() != 0 {
			t.Skipf("needs root and %s", device)
		}
	}
	for range 5 {
		if flushAndCrash(t) || t.Failed() {
			return
		}
	}
	t.Error("no crash has lost a write without a flush, so the flush is not tested")
}

// flushAndCrash reports whether the crash has lost a write that no host has flushed. Replicas also
// flush by themselves from time to time.
func flushAndCrash(t *testing.T) (lost bool) {
	dir := filepath.Join(t.TempDir(), "vol")
	st := up(t, dir, "--replicas", "3", "--size", "256Mi")
	allInSync(t, dir, 3)
	a, b := openShared(t, dir, "a"), openShared(t, dir, "b")
	if out, err := exec.Command(filepath.Join(bin(t), "cask"), "local", "attach", "--dir", dir).CombinedOutput(); err == nil || !strings.Contains(string(out), "with --shared") {
		t.Errorf("an attachment that is not shared: %v: %s", err, out)
	}
	buf, err := syscall.Mmap(-1, 0, ioSize, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE) // aligned
	must(t, err)
	defer func() { must(t, syscall.Munmap(buf)) }()
	write := func(off uint64) {
		for value := range uint64(burst) {
			fill(buf, off, value+1)
			_, err := a.WriteAt(buf, int64(off))
			must(t, err)
		}
	}
	must(t, b.Sync()) // the first flush of a host always reaches the target
	write(0)
	clear(buf)
	_, err = b.ReadAt(buf, 0)
	must(t, err)
	must(t, check(buf, 0, burst))
	must(t, b.Sync())
	write(blockStride)
	crash(t, dir)

	allInSync(t, dir, 3)
	fresh := &load{dev: attach(t, st)}
	defer fresh.dev.Close()
	if err := fresh.verify(buf, 0, burst); err != nil {
		t.Errorf("the write that the other host has flushed: %v", err)
	}
	must(t, fresh.do(block.OpRead, blockStride, buf))
	return check(buf, blockStride, burst) != nil
}
