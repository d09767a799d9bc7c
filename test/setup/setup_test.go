package setup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// simulatingApt stands in front of apt-get. It downloads and changes nothing.
const simulatingApt = `#!/bin/sh
[ "$1" = install ] || exit 0
exec /usr/bin/apt-get --simulate -o Dir::State::status="$DPKG_ADMINDIR/status" -o Dir::Cache::pkgcache= "$@"
`

// runSetup runs the script on a machine that lacks fio, containerd and runc, and has a package
// with these fields. It returns what the script and apt have printed.
func runSetup(t *testing.T, fields string, options ...string) (string, error) {
	t.Helper()
	status, err := os.ReadFile("/var/lib/dpkg/status")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs Debian, and root")
	}
	packages := slices.DeleteFunc(strings.Split(strings.TrimSpace(string(status)), "\n\n"), func(p string) bool {
		return slices.Contains([]string{"fio", "containerd", "runc", "containerd.io"}, strings.Fields(p)[1])
	})
	packages = append(packages, fields+"\nStatus: install ok installed\nArchitecture: all\nVersion: 2\nMaintainer: none\nDescription: none\n")
	dir := t.TempDir()
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "status"), []byte(strings.Join(packages, "\n\n")), 0o600),
		os.WriteFile(filepath.Join(dir, "apt-get"), []byte(simulatingApt), 0o700)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "../../hack/setup.sh", options...)
	cmd.Env = append(os.Environ(), "DPKG_ADMINDIR="+dir, "TMPDIR="+dir, "CASK_ANNOUNCED=", "PATH="+dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	log, _ := os.ReadFile(filepath.Join(dir, "cask-setup.log"))
	return fmt.Sprintf("%s%s", out, log), err
}

func TestKeepsDockerCE(t *testing.T) {
	out, err := runSetup(t, "Package: containerd.io\nProvides: containerd, runc\nConflicts: containerd, runc\nReplaces: containerd, runc")
	if err != nil || !strings.Contains(out, "Inst fio") || strings.Contains(out, "Remv ") {
		t.Errorf("%v:\n%s", err, out)
	}
	if list, _, found := strings.Cut(out, "installing: "); !found || !slices.Contains(strings.Fields(list), "fio") {
		t.Errorf("fio was not listed before it was installed:\n%s", out)
	}
}

func TestRemovesNothing(t *testing.T) {
	out, err := runSetup(t, "Package: own-fio\nConflicts: fio")
	if err == nil || !strings.Contains(out, "would remove: own-fio") || strings.Contains(out, "Remv ") {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestListInstallsNothing(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("CASK_CACHE", cache)
	out, err := runSetup(t, "Package: other", "--list")
	if err != nil || strings.Contains(out, "Inst ") {
		t.Errorf("%v:\n%s", err, out)
	}
	for _, word := range []string{"fio", cache + ":", "pinned/sysroot", "kube"} {
		if !slices.Contains(strings.Fields(out), word) {
			t.Errorf("the list lacks %s:\n%s", word, out)
		}
	}
	if files, _ := os.ReadDir(cache); len(files) > 0 {
		t.Errorf("the cache has %v", files)
	}
}

func TestNamesMissingPrograms(t *testing.T) {
	for _, tc := range []struct{ command, hidden, want string }{
		{"setup.sh --local", "gcc xz mkfs.ext4", "missing: gcc mkfs.ext4 xz."},
		{"check.sh", "gcc git curl", "missing: curl git."},
		{"setup.sh", "", "run make demo-local and make check"},
	} {
		t.Run(tc.command, func(t *testing.T) {
			words := strings.Fields(tc.command)
			cmd := exec.CommandContext(t.Context(), "../../hack/"+words[0], words[1:]...)
			cmd.Env = append(os.Environ(), pathWithoutApt(t, strings.Fields(tc.hidden)...))
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), tc.want) {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}
