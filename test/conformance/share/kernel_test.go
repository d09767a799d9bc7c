//go:build linux && conformance

package share

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/cask-storage/cask/internal/sys/repotest"
	"github.com/cask-storage/cask/test/conformance/vmtest"
)

var guestFlags = flag.String("guest", "", "flags of the tests in the guest")

func TestKernels(t *testing.T) {
	root, program := repotest.FindRoot(), filepath.Join(t.TempDir(), "share.test")
	for _, command := range [][]string{{"go", "test", "-vet=off", "-c", "-o", program, "./test/share"}, {"hack/share-root.sh", "nfs"}, {"hack/share-root.sh", "judges"}} {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", command, err, out)
		}
	}
	job := fmt.Sprintf(`modprobe -a crc32c xfs loop fuse nfsv4
dmesg -n info # the client says when it has lost locks
export CASK_TEST_GUEST=yes HOME=%q PATH=%q CASK_CACHE=%q
cd %q
/tmp/job/share.test -test.v -test.parallel 1 -test.timeout 35m -test.skip '^TestFUSE|NFSTest' %s 2>&1
same "the tests in the guest" $? 0
`, os.Getenv("HOME"), os.Getenv("PATH"), os.Getenv("CASK_CACHE"), filepath.Join(root, "test/share"), *guestFlags)
	t.Setenv("VM_TIMEOUT", "2200")
	t.Setenv("VM_CPUS", "1")
	for _, kernel := range []string{"6.1", "6.12"} {
		t.Run(kernel, func(t *testing.T) {
			g := vmtest.Guest{T: t, Kernel: kernel, Job: job, Files: []string{program}, Least: 1}
			g.Run()
		})
	}
}
