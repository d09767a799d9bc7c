package setup

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// buildPackage prints a package with a file, an absolute link to it, and one to a file of the machine.
const buildPackage = `set -e
mkdir -p p/DEBIAN p/lib p/usr/lib
printf 'Package: sample\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: none\n' >p/DEBIAN/control
echo pinned >p/lib/file
ln -s /lib/file p/usr/lib/inside
ln -s /etc/os-release p/usr/lib/outside
dpkg-deb -Zxz --root-owner-group --build p p.deb >&2
cat p.deb`

const packagePath = "pool/sample_1+deb12u1_all.deb"

// pathWithoutApt returns a PATH setting with all programs but apt's, dpkg's and the hidden ones.
func pathWithoutApt(t *testing.T, hidden ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, from := range filepath.SplitList(os.Getenv("PATH")) {
		files, _ := os.ReadDir(from)
		for _, file := range files {
			name := file.Name()
			if strings.HasPrefix(name, "apt") || strings.HasPrefix(name, "dpkg") || slices.Contains(hidden, name) {
				continue
			}
			if err := os.Symlink(filepath.Join(from, name), filepath.Join(dir, name)); err != nil && !os.IsExist(err) {
				t.Fatal(err)
			}
		}
	}
	return "PATH=" + dir
}

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// startMirror pins a new package, and returns the address of a server. Below /good it has the
// package, below /changed one with a changed byte, and below /proxied it answers only as a proxy.
func startMirror(t *testing.T) string {
	t.Helper()
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip("needs Debian")
	}
	build := exec.CommandContext(t.Context(), "sh", "-c", buildPackage)
	build.Dir = t.TempDir()
	good, err := build.Output()
	if err != nil {
		t.Fatal(err)
	}
	changed := slices.Clone(good)
	changed[25] ^= 1 // in a time stamp, so that it would still unpack
	t.Setenv("CASK_PINS", writeFile(t, "pins.txt", fmt.Sprintf("sample %s %x %s\n", runtime.GOARCH, sha256.Sum256(good), packagePath)))
	for _, name := range []string{"CASK_DEBIAN_MIRROR", "http_proxy", "no_proxy", "NO_PROXY"} {
		t.Setenv(name, "")
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch top := strings.TrimSuffix(r.URL.Path, "/"+packagePath); {
		case top == "/good", top == "/proxied" && r.URL.IsAbs():
			_, _ = w.Write(good)
		case top == "/changed":
			_, _ = w.Write(changed)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// runPinned returns the directories in a new cache after the script, and what the script printed.
func runPinned(t *testing.T, env ...string) ([]string, string, error) {
	t.Helper()
	cache := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "../../hack/pinned.sh", "sample")
	cmd.Env = slices.Concat(os.Environ(), env, []string{"CASK_CACHE=" + cache})
	out, err := cmd.CombinedOutput()
	dirs, _ := filepath.Glob(filepath.Join(cache, "pinned", "*"))
	return slices.DeleteFunc(dirs, func(dir string) bool { return strings.HasSuffix(dir, ".lock") }), string(out), err
}

// aptConfig returns a setting that replaces apt's sources and its proxy.
func aptConfig(t *testing.T, source, proxy string) string {
	t.Helper()
	const format = `Dir::Etc::sourcelist %q; Dir::Etc::sourceparts "-"; Dir::Etc::parts "-"; Dir::Cache::pkgcache ""; Dir::Cache::srcpkgcache "";
Acquire::http::Proxy %[2]q; Acquire::https::Proxy %[2]q;
`
	return "APT_CONFIG=" + writeFile(t, "apt.conf", fmt.Sprintf(format, writeFile(t, "sources.list", source), proxy))
}

func expectUnpacked(t *testing.T, env ...string) {
	t.Helper()
	dirs, out, err := runPinned(t, env...)
	if err != nil || len(dirs) != 1 {
		t.Fatalf("%v, directories %v:\n%s", err, dirs, out)
	}
	for name, want := range map[string]string{"usr/lib/inside": "pinned", "var/lib/dpkg/status.d/sample": "Version: 1"} {
		if text, err := os.ReadFile(filepath.Join(dirs[0], name)); !strings.Contains(string(text), want) {
			t.Errorf("%s has %q: %v", name, text, err)
		}
	}
	if _, err := os.Lstat(filepath.Join(dirs[0], "usr/lib/outside")); err == nil {
		t.Error("a link leads to a file of the machine")
	}
}

func TestUnpacksOnlyWhatIsPinned(t *testing.T) {
	mirror := startMirror(t)
	for name, machine := range map[string]string{"apt": aptConfig(t, "", "DIRECT"), "curl": pathWithoutApt(t)} {
		t.Run(name, func(t *testing.T) {
			expectUnpacked(t, machine, "CASK_DEBIAN_MIRROR="+mirror+"/good/")
			for top, want := range map[string]string{"/changed": "does not have the SHA-256", "/empty": "cannot download sample_1"} {
				dirs, out, err := runPinned(t, machine, "CASK_DEBIAN_MIRROR="+mirror+top)
				if err == nil || len(dirs) > 0 || !strings.Contains(out, want) {
					t.Errorf("%s: %v, directories %v:\n%s", top, err, dirs, out)
				}
			}
		})
	}
}

func TestUsesMirrorAndProxyOfApt(t *testing.T) {
	mirror := startMirror(t)
	suite, err := exec.CommandContext(t.Context(), "sh", "-c", `. /etc/os-release && [ "$ID" = debian ] && printf %s "$VERSION_CODENAME"`).Output()
	if err != nil {
		t.Skip("needs Debian")
	}
	expectUnpacked(t, aptConfig(t, fmt.Sprintf("deb %s/proxied %s main\n", mirror, suite), mirror))
}

func TestUsesProxyWithoutApt(t *testing.T) {
	mirror := startMirror(t)
	expectUnpacked(t, pathWithoutApt(t), "CASK_DEBIAN_MIRROR="+mirror+"/proxied", "http_proxy="+mirror)
}
