package setup

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// updatingApt stands in front of apt-get. It does everything but install.
const updatingApt = `#!/bin/sh
[ "$1" != install ] && exec /usr/bin/apt-get "$@"
`

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

// writeArchive creates an archive whose component contrib has ZFS's tools, and returns its address.
func writeArchive(t *testing.T, origin string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "debian")
	files := map[string]string{"Release": "Origin: " + origin + "\nDate: Sat, 10 Jun 2023 00:00:00 UTC\nComponents: main contrib\nSHA256:\n"}
	for component, name := range map[string]string{"main": "sample", "contrib": "zfsutils-linux"} {
		path := component + "/binary-" + runtime.GOARCH + "/Packages"
		files[path] = "Package: " + name + "\nVersion: 1\nArchitecture: all\nFilename: none.deb\nSize: 1\n"
		files["Release"] += fmt.Sprintf(" %x %d %s\n", sha256.Sum256([]byte(files[path])), len(files[path]), path)
	}
	writeFiles(t, filepath.Join(dir, "dists", "stable"), files)
	return "file:" + dir
}

// runOnBareMachine runs setup.sh on a machine without packages. files are its /etc/apt, and bin/ is first in PATH.
func runOnBareMachine(t *testing.T, files map[string]string, env []string, options ...string) (dir, output string) {
	t.Helper()
	if _, err := os.Stat("/var/lib/dpkg/status"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs Debian, and root")
	}
	dir = t.TempDir()
	writeFiles(t, dir, files)
	writeFiles(t, dir, map[string]string{"status": "", "bin/apt-get": updatingApt, "lists/partial/.keep": "",
		"config": fmt.Sprintf(`Dir::Etc %[1]q; Dir::Cache %[1]q; Dir::State::lists "%[1]s/lists"; Dir::State::status "%[1]s/status"; APT::Sandbox::User "root";`, dir)})
	cmd := exec.CommandContext(t.Context(), "../../hack/setup.sh", options...)
	cmd.Env = append(cmd.Environ(), "APT_CONFIG="+dir+"/config", "DPKG_ADMINDIR="+dir, "TMPDIR="+dir, "CASK_CACHE="+dir, "PATH="+dir+"/bin:"+os.Getenv("PATH"))
	cmd.Env = append(cmd.Env, env...)
	out, _ := cmd.CombinedOutput() // the callers judge the text
	return dir, string(out)
}

func TestAddsContribOnlyToDebian(t *testing.T) {
	debian, vendor := writeArchive(t, "Debian"), "deb [trusted=yes] "+writeArchive(t, "Vendor")+" stable main\n"
	for name, text := range map[string]string{
		"sources.list":                  "# a comment\n" + vendor + "deb [trusted=yes] " + debian + " stable main\n",
		"sources.list.d/debian.sources": "Types: deb\nTrusted: yes\nURIs: " + debian + "\nSuites: stable\nComponents: main\n",
	} {
		dir, out := runOnBareMachine(t, map[string]string{name: text}, nil)
		got, err := os.ReadFile(filepath.Join(dir, name))
		if want := strings.TrimSuffix(text, "\n") + " contrib\n"; string(got) != want || !strings.Contains(out, "apt-get install failed") {
			t.Errorf("%s is %q (%v), want %q, after:\n%s", name, got, err, want, out)
		}
	}
	if _, out := runOnBareMachine(t, map[string]string{"sources.list": vendor}, nil); !strings.Contains(out, "apt has no zfsutils-linux") {
		t.Errorf("without Debian's archive:\n%s", out)
	}
}

func TestListsOnlyTheNeededCrossCompiler(t *testing.T) {
	for _, c := range []struct{ machine, archs, want string }{
		{"x86_64", "", "gcc-aarch64-linux-gnu"},
		{"x86_64", "amd64", ""},
		{"aarch64", "", "gcc-x86-64-linux-gnu"},
		{"aarch64", "arm64", ""},
	} {
		_, out := runOnBareMachine(t, map[string]string{"bin/uname": "#!/bin/sh\necho " + c.machine}, []string{"ARCHS=" + c.archs}, "--release", "--list")
		if got := regexp.MustCompile(`gcc-\S+`).FindAllString(out, -1); strings.Join(got, " ") != c.want || !strings.Contains(out, "buildah") {
			t.Errorf("%v:\n%s", c, out)
		}
	}
}

// On Debian, the PATH of a user has no sbin, and that of sudo has no Go.
func TestPathOfAUser(t *testing.T) {
	if _, err := os.Stat("/usr/sbin/mkfs.ext4"); err != nil {
		t.Skip("needs Debian")
	}
	goProgram, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	user := []string{"PATH=" + filepath.Dir(goProgram) + ":/usr/bin:/bin"}
	if _, out := runOnBareMachine(t, nil, user, "--local", "--list"); !strings.Contains(out, "On this system: nothing.") {
		t.Errorf("the list has what is installed:\n%s", out)
	}
	if _, out := runOnBareMachine(t, nil, user, "--local", "--check"); !strings.Contains(out, "mkfs.ext4 is not in PATH") {
		t.Errorf("root without sbin:\n%s", out)
	}
	if _, out := runOnBareMachine(t, nil, []string{pathWithoutApt(t, "go") + ":" + linkApt(t), "SUDO_USER=user"}, "--list"); !strings.Contains(out, `sudo -E env PATH=`) {
		t.Errorf("sudo without Go:\n%s", out)
	}
}

// linkApt returns a directory with only the programs by which setup.sh recognizes apt.
func linkApt(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"apt-get", "dpkg-deb"} {
		if err := os.Symlink("/usr/bin/"+name, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
