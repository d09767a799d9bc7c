//go:build linux

package share

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/share/sharetest"
)

// explained has the failures of Debian's nfstest that are no faults of Cask.
var explained = []*regexp.Regexp{
	// Half of these cases also have O_DIRECTORY. Since Linux 6.4 that is EINVAL with O_CREAT, on any file system.
	regexp.MustCompile(`when O_EXCL\|O_CREAT is used \(256 passed, 256 failed\)`),
	// The gate drops the sticky bit of a mode without an execute bit.
	regexp.MustCompile(`chmod - 256 \w+ permission mode changes failed when setting \(01000\)`),
}

func TestNFSTest(t *testing.T) {
	long(t)
	judges := sharetest.UnpackedRoot(t, "judges")
	s := newShare(t)
	// nfstest asks the routing table for its own address. This network has only loopback, and nothing is sent.
	run(t, exec.Command("ip", "route", "replace", "default", "dev", "lo", "src", "127.0.0.1"))
	a := s.mount("a")
	for suite, choice := range map[string]string{
		"posix": "--runtest=all", "lock": "--runtest=btest01,nptest01,optest01 --unlock-delay=0.3 --opentype=rdwr --opentype2=rdwr",
	} {
		// Its lock tests do not run with Debian 13's Python. None of these tests reads a packet trace.
		cmd := exec.Command("/usr/bin/python3", "-B", judges+"/usr/bin/nfstest_"+suite, "--nomount", "--server=127.0.0.1", "--interface=lo", "--mtpoint="+a.dir,
			"--tmpdir="+t.TempDir(), "--tcpdump=echo listening on >&2; true", "--trcdelay=0", "--notty")
		cmd.Args = append(cmd.Args, strings.Fields(choice)...)
		cmd.Env = append(os.Environ(), "PYTHONPATH="+judges+"/usr/lib/python3/dist-packages")
		out, _ := try(t, cmd)
		total := regexp.MustCompile(`\d+ tests \([1-9]\d* passed.*`).FindString(out)
		if t.Log(suite, total); total == "" {
			t.Errorf("nfstest_%s has not finished:\n%s", suite, out[max(0, len(out)-1000):])
		}
		for line := range strings.Lines(out) {
			if strings.Contains(line, "FAIL:") && !slices.ContainsFunc(explained, func(e *regexp.Regexp) bool { return e.MatchString(line) }) {
				t.Error(suite, strings.TrimSpace(line))
			}
		}
	}
}
