//go:build conformance && linux

package power

import (
	_ "embed"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/cask-storage/cask/test/conformance/vmtest"
)

//go:embed job.sh
var job string

var cuts = flag.Int("cuts", 4, "how often the power is cut")

// TestPowerCuts: after each cut, the file system is consistent and has every flushed record.
// The boots alternate between two kernels.
func TestPowerCuts(t *testing.T) {
	t.Setenv("VM_CPUS", "1") // of so many boots with two, one would panic
	dir := t.TempDir()
	var programs []string
	for command, name := range map[string]string{"kubectl-cask": "cask", "target": "cask-target", "replica": "cask-replica"} {
		programs = append(programs, filepath.Join(dir, name))
		run(t, "../../../hack/build.sh", command, filepath.Join(dir, name), "test")
	}
	// QEMU keeps new allocations of this format in memory until the guest flushes, as a write cache does.
	disk := filepath.Join(dir, "disk.qcow2")
	run(t, "qemu-img", "create", "-f", "qcow2", "-o", "cluster_size=4k", disk, "8G")

	flushed := 0
	for boot := 0; boot <= *cuts && !t.Failed(); boot++ {
		t.Logf("boot %d, with %d flushed records", boot, flushed)
		vars := fmt.Sprintf("BOOT=%d LAST=%d FLUSHED=%d\n", boot, *cuts, flushed)
		g := vmtest.Guest{T: t, Job: vars + job, Kernel: []string{"6.12", "6.1"}[boot%2], Disks: []string{disk}, Files: programs, Least: 7}
		cutAt := flushed + 1 + rand.IntN(400)
		g.Ask = func(what string) {
			// A kernel message can tear a line.
			if _, err := fmt.Sscanf(what, "FLUSHED %d.", &flushed); err == nil && flushed >= cutAt {
				g.PowerOff()
			}
		}
		g.Run()
	}
}

func run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", program, err, out)
	}
}
