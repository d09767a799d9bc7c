package setup

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const zfsProgram = `#include <sys/zfs_context.h>
#include <jemalloc/jemalloc.h>
#include <lz4.h>
#include <openssl/evp.h>
int main(void) { return LZ4_versionNumber() == 0; }
`

// The compiler and the linker name each file that they read. Only gcc's own may be the machine's.
func TestSysrootIsComplete(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "../../hack/sysroot.sh").Output()
	if err != nil {
		t.Fatal(err)
	}
	root, source := strings.TrimSpace(string(out)), writeFile(t, "main.c", zfsProgram)
	const zfs = "/usr/include/zfs/"
	dir := filepath.Dir(source)
	cmd := exec.CommandContext(t.Context(), root+"/cc", "-H", "-Wl,--trace", "-pipe", "-static", "-w", "-D_GNU_SOURCE", "-o", dir+"/main", source,
		"-isystem", zfs+"include", "-isystem", zfs+"lib/libspl/include", "-isystem", zfs+"lib/libspl/include/os/linux", "-isystem", zfs+"include/os/linux/zfs",
		"-lcrypto", "-ljemalloc", "-llz4", "-ltirpc", "-lm")
	cmd.Env = append(cmd.Environ(), "TMPDIR="+dir)
	if out, err = cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "liblz4.a") {
		t.Fatalf("%v:\n%s", err, out)
	}
	for _, match := range regexp.MustCompile(`(?m)^(?:\.+ )?(/\S+)$`).FindAllStringSubmatch(string(out), -1) {
		file := filepath.Clean(match[1])
		if !strings.HasPrefix(file, root) && !strings.HasPrefix(file, dir) && !strings.Contains(file, "/gcc/") {
			t.Errorf("%s is not in the sysroot", file)
		}
	}
}

func TestChangedInternalsStopTheBuild(t *testing.T) {
	for line, want := range map[string]string{
		"module/zfs/dbuf.c dbuf_write_done 00000000":  "have changed",
		"module/zfs/dbuf.c dbuf_write_physdone 00000": "has no dbuf_write_physdone",
	} {
		t.Setenv("CASK_ZFS_INTERNALS", writeFile(t, "list", "# a comment\n\n"+line+"\n"))
		if out, err := exec.CommandContext(t.Context(), "../../hack/zfs-internals.sh").CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v:\n%s", line, err, out)
		}
	}
}
