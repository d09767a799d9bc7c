package local

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block/blocktest"
)

// TestLimits: limits survive a restart, slow a host, and can be removed.
func TestLimits(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "vol")
	up(t, dir, "--size", "16Mi", "--replicas", "1")
	expect := func(want string, args ...string) {
		t.Helper()
		out, _ := exec.Command(filepath.Join(bin(t), "cask"), append([]string{"local", "limits", "--dir", dir}, args...)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("%v says %q, want %q", args, out, want)
		}
	}
	const limits = "maxIops 100, maxWriteBps 50MiB/s, burst 100ms"
	expect(limits, "maxIops=100", "maxWriteBps=50Mi")
	expect("the least value is 100", "maxIops=10")
	expect("NAME=VALUE", "100")
	cask(t, "local", "down", "--dir", dir)
	device := attach(t, up(t, dir))
	expect(limits)
	began := time.Now()
	for range 120 {
		if err := blocktest.Read(device, 0, make([]byte, 4096)); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(began); took < time.Second {
		t.Errorf("120 reads took %v", took)
	}
	expect("limits    none", "none")
}
