//go:build linux

package probe

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/rules/preflight"
)

// kubeletNames are the processes that can contain a kubelet. kubelite is that of MicroK8s.
var kubeletNames = []string{"kubelet", "kubelite", "k3s", "k3s-server", "k3s-agent"}

// findKubelet returns the process that runs the probe's pod, or nothing. Pods can run kubelets too.
func findKubelet(all []process, podUID string) process {
	for _, p := range all {
		if !slices.Contains(kubeletNames, p.name()) {
			continue
		}
		if mounts, err := p.readMounts(); err == nil && len(findKubeletDirs(mounts, podUID)) > 0 {
			return p
		}
	}
	return ""
}

// findKubeletDirs returns the directories below which the pod's volume is mounted. Bind mounts can give several.
func findKubeletDirs(mounts []*mountinfo.Info, podUID string) []string {
	var dirs []string
	for _, m := range mounts {
		if dir, _, found := strings.Cut(m.Mountpoint, "/pods/"+podUID+"/volumes/"); found {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// readRootDir returns the --root-dir of a kubelet. Its configuration file has no such setting.
func readRootDir(kubelet process) string {
	dir := "/var/lib/kubelet"
	args := strings.Split(readText(kubelet.entry("cmdline")), "\x00")
	for i, arg := range args {
		if value, found := strings.CutPrefix(arg, "--root-dir="); found {
			dir = value
		} else if arg == "--root-dir" && i+1 < len(args) {
			dir = args[i+1]
		}
	}
	return filepath.Clean(dir)
}

// directories describes the directories of a node.
type directories struct {
	node    process
	mounts  []*mountinfo.Info // of the node
	kubelet process           // empty if it was not found
}

func (d directories) describeKubelet(o Options) preflight.Kubelet {
	var k preflight.Kubelet
	if d.kubelet != "" {
		k.Process = d.kubelet.name()
	}
	expected, _ := d.node.resolve(o.KubeletDir) // a path that cannot be resolved matches nothing
	switch dirs := findKubeletDirs(d.mounts, o.PodUID); {
	case k.Process == "kubelet":
		k.Dir = readRootDir(d.kubelet)
	case slices.Contains(dirs, expected):
		k.Dir, k.Resolved = expected, true
	case len(dirs) > 0:
		k.Dir, k.Resolved = dirs[0], true
	default:
		return k
	}
	if dir, err := d.node.resolve(k.Dir); err == nil {
		k.ExpectedLeadsHere = dir == expected
		k.Shared = strings.Contains(d.findMount(dir).Optional, "shared:")
	}
	return k
}

// findMount returns the mount that a resolved path is on. Of mounts at one place, the last is on top.
func (d directories) findMount(path string) *mountinfo.Info {
	on := &mountinfo.Info{}
	for _, m := range d.mounts {
		contains := strings.HasPrefix(path+"/", strings.TrimSuffix(m.Mountpoint, "/")+"/")
		if contains && len(m.Mountpoint) >= len(on.Mountpoint) {
			on = m
		}
	}
	return on
}

func (d directories) describePool(path, kubeletDir string) preflight.Directory {
	existing, info, err := d.findExisting(path)
	var space unix.Statfs_t
	if err == nil {
		err = unix.Statfs(filepath.Join(d.node.entry("root"), existing), &space)
	}
	if err != nil {
		return preflight.Directory{Path: path, Error: describeError(err)}
	}
	unit := uint64(cmp.Or(space.Frsize, space.Bsize))
	dir := preflight.Directory{Path: path, FileSystem: d.findMount(existing).FSType, ReadOnly: space.Flags&unix.ST_RDONLY != 0,
		Capacity: int64(space.Blocks * unit), Free: int64(space.Bavail * unit)}
	if d.node.has(path) {
		if err := d.node.readContent(existing, &dir); err != nil {
			return preflight.Directory{Path: path, Error: describeError(err)}
		}
	}
	if d.kubelet != "" {
		dir.Hidden = !d.kubeletSees(path, existing, info)
	}
	if other, err := d.node.stat(kubeletDir); kubeletDir != "" && err == nil {
		dir.WithKubelet = info.Sys().(*syscall.Stat_t).Dev == other.Sys().(*syscall.Stat_t).Dev
	}
	return dir
}

// findExisting resolves a path, and returns it or its nearest parent that exists.
func (d directories) findExisting(path string) (string, fs.FileInfo, error) {
	path, err := d.node.resolve(path)
	if err != nil {
		return "", nil, err
	}
	for {
		info, err := d.node.stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist) && path != "/":
			path = filepath.Dir(path)
		case err == nil && !info.IsDir():
			return "", nil, unix.ENOTDIR
		default:
			return path, info, err
		}
	}
}

// kubeletSees reports whether a path leads the kubelet to the same place as the node, where
// existing is its nearest parent that exists.
func (d directories) kubeletSees(path, existing string, info fs.FileInfo) bool {
	onNode, errNode := d.node.resolve(path)
	inKubelet, errKubelet := d.kubelet.resolve(path)
	parent, found := strings.CutSuffix(inKubelet, strings.TrimPrefix(onNode, existing))
	if errNode != nil || errKubelet != nil || !found {
		return false
	}
	seen, err := d.kubelet.stat(parent)
	return err == nil && os.SameFile(info, seen)
}
