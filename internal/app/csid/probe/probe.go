//go:build linux

package probe

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/sys/mountinfo"

	"github.com/cask-storage/cask/internal/rules/preflight"
)

// Options say what to look at.
type Options struct {
	Proc        string // /proc
	PodUID      string // of the probe's pod, which has a volume in memory; empty outside a pod
	KubeletDir  string // where the kubelet's directory is expected
	Directories []string
}

// Run returns the facts about the node.
func Run(o Options) (*preflight.Facts, error) {
	node := process(filepath.Join(o.Proc, "1"))
	if _, err := node.stat("/"); err != nil {
		return nil, fmt.Errorf("read the node's files; the probe must be privileged and have hostPID: %w", err)
	}
	mounts, err := node.readMounts()
	if err != nil {
		return nil, err
	}
	processes, err := listProcesses(o.Proc)
	if err != nil {
		return nil, err
	}
	k := readKernel(o.Proc, node)
	f := &preflight.Facts{
		Time: time.Now(), Kernel: k.release,
		FuseError: node.tryDevice("/dev/fuse"), LoopError: node.tryDevice("/dev/loop-control"), FabricsError: node.tryDevice("/dev/nvme-fabrics"),
		NVMeTCP: k.findModule("nvme-tcp"), NVMeAuth: k.findNVMeAuth(), Ext4: k.findFileSystem("ext4"), XFS: k.findFileSystem("xfs"),
		SELinuxEnforcing: node.readFile("/sys/fs/selinux/enforce") == "1",
		LVMActivates:     activatesLVM(node),
		Multipathd:       slices.ContainsFunc(processes, func(p process) bool { return p.name() == "multipathd" }),
	}
	f.SELinuxConfines = f.SELinuxEnforcing && slices.ContainsFunc(processes, process.isConfined)
	dirs := directories{node: node, mounts: mounts, kubelet: findKubelet(processes, o.PodUID)}
	f.Kubelet = dirs.describeKubelet(o)
	for _, dir := range o.Directories {
		f.Directories = append(f.Directories, dirs.describePool(dir, f.Kubelet.Dir))
	}
	return f, nil
}

// process is the directory of a process in /proc. Its methods see files as that process does.
type process string

func listProcesses(proc string) ([]process, error) {
	entries, err := os.ReadDir(proc)
	if err != nil {
		return nil, fmt.Errorf("list the node's processes: %w", err)
	}
	var all []process
	for _, e := range entries {
		if _, err := strconv.Atoi(e.Name()); err == nil {
			all = append(all, process(filepath.Join(proc, e.Name())))
		}
	}
	return all, nil
}

// readText returns the trimmed content of a file, or nothing if it cannot be read.
func readText(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func (p process) entry(name string) string { return filepath.Join(string(p), name) }

func (p process) name() string { return readText(p.entry("comm")) }

func (p process) isConfined() bool {
	return strings.Contains(readText(p.entry("attr/current")), ":container_t:")
}

func (p process) readMounts() ([]*mountinfo.Info, error) {
	f, err := os.Open(p.entry("mountinfo"))
	if err != nil {
		return nil, fmt.Errorf("read the node's mounts: %w", err)
	}
	defer f.Close()
	return mountinfo.GetMountsFromReader(f, nil)
}

// locate returns the path by which the probe reaches a file of the process. The kernel would
// follow an absolute link into the probe's own root.
func (p process) locate(path string) (string, error) {
	return securejoin.SecureJoin(p.entry("root"), path)
}

// resolve follows the links in a path. The result is a path of the process.
func (p process) resolve(path string) (string, error) {
	located, err := p.locate(path)
	return filepath.Join("/", strings.TrimPrefix(located, p.entry("root"))), err
}

func (p process) stat(path string) (fs.FileInfo, error) {
	located, err := p.locate(path)
	if err != nil {
		return nil, err
	}
	return os.Stat(located)
}

func (p process) has(path string) bool {
	_, err := p.stat(path)
	return err == nil
}

func (p process) readFile(path string) string {
	located, err := p.locate(path)
	if err != nil {
		return ""
	}
	return readText(located)
}

// tryDevice returns why a device cannot be opened, or nothing.
func (p process) tryDevice(path string) string {
	located, err := p.locate(path)
	if err != nil {
		return describeError(err)
	}
	f, err := os.OpenFile(located, os.O_RDWR, 0)
	if err != nil {
		return describeError(err)
	}
	f.Close()
	return ""
}

// describeError leaves out the path, which is that of the probe and would confuse.
func describeError(err error) string {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err.Error()
	}
	return err.Error()
}

var lvmFilter = regexp.MustCompile(`(?m)^\s*(global_)?filter\s*=`)

// activatesLVM reports whether lvm2 has its udev rule, and neither a filter nor a list of devices.
func activatesLVM(node process) bool {
	hasRule := false
	for _, dir := range []string{"/usr/lib/udev/rules.d", "/lib/udev/rules.d"} {
		for _, name := range []string{"69-dm-lvm.rules", "69-lvm.rules", "69-dm-lvm-metad.rules", "69-lvm-metad.rules"} {
			hasRule = hasRule || node.has(filepath.Join(dir, name))
		}
	}
	config := node.readFile("/etc/lvm/lvm.conf") + "\n" + node.readFile("/etc/lvm/lvmlocal.conf")
	return hasRule && !lvmFilter.MatchString(config) && !node.has("/etc/lvm/devices/system.devices")
}
