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
int main(void) { return LZ4_versionNumber() == 0 || fnvlist_alloc() == NULL; }
`

// The compiler and the linker name each file that they read. Only gcc's own may be the machine's.
func TestSysrootIsComplete(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "../../hack/sysroot.sh").Output()
	if err != nil {
		t.Fatal(err)
	}
	root, source := strings.TrimSpace(string(out)), writeFile(t, "main.c", zfsProgram)
	dir := filepath.Dir(source)
	cmd := exec.CommandContext(t.Context(), root+"/cc", "-H", "-Wl,--trace", "-pipe", "-static", "-w", "-D_GNU_SOURCE", "-o", dir+"/main", source,
		"-isystem", "/usr/include/libzfs", "-isystem", "/usr/include/libspl", "-lnvpair", "-ljemalloc", "-llz4", "-ltirpc", "-lm")
	cmd.Env = append(cmd.Environ(), "TMPDIR="+dir)
	if out, err = cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "libnvpair.a") {
		t.Fatalf("%v:\n%s", err, out)
	}
	for _, match := range regexp.MustCompile(`(?m)^(?:\.+ )?(/\S+)$`).FindAllStringSubmatch(string(out), -1) {
		file := filepath.Clean(match[1])
		if !strings.HasPrefix(file, root) && !strings.HasPrefix(file, dir) && !strings.Contains(file, "/gcc/") {
			t.Errorf("%s is not in the sysroot", file)
		}
	}
}
