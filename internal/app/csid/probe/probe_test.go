//go:build linux

package probe

import (
	"bytes"
	"compress/gzip"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/rules/preflight"
)

// files describes a tree like /proc. A name with a slash at its end is a directory, and a content
// that begins with -> is a link.
type files map[string]string

const rootMount = "1 0 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n"

func podMount(kubeletDir string) string {
	return "9 1 0:9 / " + kubeletDir + "/pods/UID/volumes/kubernetes.io~empty-dir/marker rw shared:9 - tmpfs tmpfs rw\n"
}

// plainNode has a kubelet, process 7, that sees what process 1 sees.
var plainNode = files{
	"sys/kernel/osrelease": "6.1.0\n", "filesystems": "nodev\ttmpfs\n\text4\n", "modules": "",
	"1/comm": "systemd\n", "1/mountinfo": rootMount + podMount("/var/lib/kubelet"),
	"1/root/dev/fuse": "", "1/root/dev/loop-control": "", "1/root/var/lib/kubelet/": "",
	"7/comm": "kubelet\n", "7/cmdline": "kubelet\x00--v=2\x00", "7/mountinfo": "->../1/mountinfo", "7/root": "->../1/root",
}

const removed = "(removed)"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func probeTree(t *testing.T, changes files) *preflight.Facts {
	t.Helper()
	proc, all := t.TempDir(), maps.Clone(plainNode)
	maps.Copy(all, changes)
	for name, content := range all {
		path := filepath.Join(proc, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		switch target, isLink := strings.CutPrefix(content, "->"); {
		case content == removed:
		case isLink:
			must(t, os.Symlink(target, path))
		case strings.HasSuffix(name, "/"):
			must(t, os.MkdirAll(path, 0o755))
		default:
			must(t, os.WriteFile(path, []byte(content), 0o644))
		}
	}
	f, err := Run(Options{Proc: proc, PodUID: "UID", KubeletDir: "/var/lib/kubelet", Directories: []string{"/var/lib/cask/pool"}})
	must(t, err)
	return f
}

func compress(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write([]byte(text)) // a buffer takes everything
	_ = w.Close()
	return b.String()
}

func TestTree(t *testing.T) {
	type facts = *preflight.Facts
	const yes, no, unknown = preflight.Yes, preflight.No, preflight.Unknown
	const lvmRule, config = "1/root/lib/udev/rules.d/69-lvm.rules", "1/root/boot/config-6.1.0"
	kubelet := func(want preflight.Kubelet) func(facts) bool { return func(f facts) bool { return f.Kubelet == want } }
	for _, c := range []struct {
		name    string
		changes files
		holds   func(facts) bool
	}{
		{"devices", nil, func(f facts) bool {
			return f.FuseError+f.LoopError == "" && f.FabricsError == "no such file or directory"
		}},
		{"no fuse", files{"1/root/dev/fuse": removed}, func(f facts) bool { return f.FuseError != "" && f.LoopError == "" }},
		{"nothing special", nil, func(f facts) bool {
			return f.Kernel == "6.1.0" && !f.SELinuxEnforcing && !f.LVMActivates && !f.Multipathd
		}},
		{"no list of modules", nil, func(f facts) bool {
			return f.Ext4 == yes && f.XFS == unknown && f.NVMeTCP == unknown && f.NVMeAuth == unknown
		}},
		{"kernel without modules", files{"modules": removed}, func(f facts) bool { return f.XFS == no }},
		{"loaded", files{"1/root/sys/module/nvme_tcp/": ""}, func(f facts) bool { return f.NVMeTCP == yes }},
		{"modules behind an absolute link", files{"1/root/lib": "->/usr/lib", "1/root/usr/lib/modules/6.1.0/modules.dep": "kernel/fs/xfs/xfs.ko.xz:\nkernel/nvmet-tcp.ko:"},
			func(f facts) bool { return f.XFS == yes && f.NVMeTCP == no }},
		{"6.1 without keys", files{config: "# CONFIG_NVME_AUTH is not set"}, func(f facts) bool { return f.NVMeAuth == no }},
		{"6.1 with keys", files{"config.gz": compress("CONFIG_NVME_AUTH=y")}, func(f facts) bool { return f.NVMeAuth == yes }},
		{"6.12 with keys", files{config: "CONFIG_NVME_AUTH=m\nCONFIG_NVME_HOST_AUTH=y"}, func(f facts) bool { return f.NVMeAuth == yes }},
		{"keys only for targets", files{config: "CONFIG_NVME_AUTH=y\n# CONFIG_NVME_HOST_AUTH is not set"}, func(f facts) bool { return f.NVMeAuth == no }},
		{"permissive", files{"1/root/sys/fs/selinux/enforce": "0"}, func(f facts) bool { return !f.SELinuxEnforcing }},
		{"enforcing", files{"1/root/sys/fs/selinux/enforce": "1"}, func(f facts) bool { return f.SELinuxEnforcing && !f.SELinuxConfines }},
		{"confining", files{"1/root/sys/fs/selinux/enforce": "1", "9/attr/current": "system_u:system_r:container_t:s0:c1,c2\x00"}, func(f facts) bool { return f.SELinuxConfines }},
		{"lvm2", files{lvmRule: "", "1/root/etc/lvm/lvm.conf": "\t# global_filter = []"}, func(f facts) bool { return f.LVMActivates }},
		{"lvm2 with a filter", files{lvmRule: "", "1/root/etc/lvm/lvm.conf": "devices {\n\tglobal_filter = []"}, func(f facts) bool { return !f.LVMActivates }},
		{"lvm2 with a devices file", files{lvmRule: "", "1/root/etc/lvm/devices/system.devices": ""}, func(f facts) bool { return !f.LVMActivates }},
		{"multipathd", files{"9/comm": "multipathd\n"}, func(f facts) bool { return f.Multipathd }},

		{"default kubelet", nil, kubelet(preflight.Kubelet{Process: "kubelet", Dir: "/var/lib/kubelet", ExpectedLeadsHere: true, Shared: true})},
		{"k0s", files{"7/cmdline": "kubelet\x00--root-dir=/k0s/\x00", "1/mountinfo": rootMount + podMount("/k0s")}, kubelet(preflight.Kubelet{Process: "kubelet", Dir: "/k0s", Shared: true})},
		{"flag in two words", files{"7/cmdline": "kubelet\x00--root-dir\x00/k0s\x00"}, func(f facts) bool { return f.Kubelet.Dir == "/k0s" }},
		{"kubelet in a pod", files{"5/comm": "kubelet", "5/cmdline": "kubelet\x00--root-dir=/nested", "5/mountinfo": rootMount}, func(f facts) bool { return f.Kubelet.Dir == "/var/lib/kubelet" }},
		{"MicroK8s", files{"7/comm": "kubelite", "1/mountinfo": rootMount + podMount("/snap"), "1/root/var/lib/kubelet/": removed, "1/root/var/lib/kubelet": "->/snap", "1/root/snap/": ""},
			kubelet(preflight.Kubelet{Process: "kubelite", Dir: "/snap", Resolved: true, ExpectedLeadsHere: true, Shared: true})},
		{"k3s on a bind mount", files{"7/comm": "k3s-agent", "1/mountinfo": rootMount + podMount("/data") + podMount("/var/lib/kubelet")}, func(f facts) bool { return f.Kubelet.Dir == "/var/lib/kubelet" }},
		{"no kubelet", files{"1/mountinfo": rootMount}, kubelet(preflight.Kubelet{})},
		{"private /var", files{"1/mountinfo": rootMount + "2 1 8:2 / /var rw - xfs /dev/sda2 rw\n" + podMount("/var/lib/kubelet")},
			func(f facts) bool { return !f.Kubelet.Shared && f.Directories[0].FileSystem == "xfs" }},

		{"pool that does not exist yet", nil, func(f facts) bool {
			d := f.Directories[0]
			return d.Error == "" && d.FileSystem == "ext4" && d.WithKubelet && !d.Hidden && !d.ReadOnly && d.Capacity > d.Free
		}},
		{"pool behind a link", files{"1/root/var/lib/cask": "->/mnt/disks/a", "1/root/mnt/disks/": "", "1/mountinfo": rootMount + "2 1 0:2 / /mnt/disks rw - tmpfs tmpfs rw\n" + podMount("/var/lib/kubelet")},
			func(f facts) bool { return f.Directories[0].FileSystem == "tmpfs" && !f.Directories[0].Hidden }},
		{"mount with a similar name", files{"1/root/var/lib/cask/": "", "1/mountinfo": rootMount + "2 1 0:2 / /var/lib/ca rw - tmpfs tmpfs rw\n"}, func(f facts) bool { return f.Directories[0].FileSystem == "ext4" }},
		{"pool is a file", files{"1/root/var/lib/cask/pool": ""}, func(f facts) bool { return f.Directories[0].Error == "not a directory" }},
		{"pool below a file", files{"1/root/var/lib/cask": ""}, func(f facts) bool { return f.Directories[0].Error == "not a directory" }},
		{"Talos", files{"7/root": removed, "7/root/var/lib/": ""}, func(f facts) bool { return f.Directories[0].Hidden }},
	} {
		t.Run(c.name, func(t *testing.T) {
			if f := probeTree(t, c.changes); !c.holds(f) {
				t.Errorf("the facts are %+v", f)
			}
		})
	}
}

func TestWithoutAccessToTheNode(t *testing.T) {
	if _, err := Run(Options{Proc: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "hostPID") {
		t.Errorf("the error is %v", err)
	}
}

// TestThisMachine uses the real /proc, with the test's own process in the place of process 1.
func TestThisMachine(t *testing.T) {
	proc := t.TempDir()
	for name, target := range map[string]string{"1": "self", "sys": "sys", "filesystems": "filesystems", "modules": "modules", "config.gz": "config.gz"} {
		must(t, os.Symlink("/proc/"+target, filepath.Join(proc, name)))
	}
	dir := t.TempDir()
	f, err := Run(Options{Proc: proc, Directories: []string{dir + "/new/pool", "/dev/shm/pool", "/dev/null"}})
	must(t, err)
	var name unix.Utsname
	must(t, unix.Uname(&name))
	if want := unix.ByteSliceToString(name.Release[:]); f.Kernel != want {
		t.Errorf("the kernel is %q, want %q", f.Kernel, want)
	}
	for device, got := range map[string]string{"/dev/fuse": f.FuseError, "/dev/loop-control": f.LoopError, "/dev/nvme-fabrics": f.FabricsError} {
		if err := unix.Access(device, unix.R_OK|unix.W_OK); (err == nil) != (got == "") {
			t.Errorf("%s: the probe says %q, and access(2) says %v", device, got, err)
		}
	}
	if d := f.Directories; d[0].Free <= 0 || d[0].FileSystem == "" || d[1].FileSystem != "tmpfs" || d[2].Error != "not a directory" {
		t.Errorf("the directories are %+v", d)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("the probe has created %v (%v)", entries, err)
	}
}
