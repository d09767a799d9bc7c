package preflight

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cask-storage/cask/internal/rules/findings"
)

func loadModule(name string) string {
	return fmt.Sprintf("run `modprobe %s` on the node, and add it to /etc/modules-load.d; if there is no such module, install the kernel's extra modules", name)
}

// checkUserSpacePath: with attach.path kernel, only iSCSI volumes need this path.
func (c nodeCheck) checkUserSpacePath() {
	if c.state.Settings.AttachPath == PathKernel && !c.needs.iSCSI {
		return
	}
	f := c.node.Facts
	if f.FuseError != "" {
		c.report(problem(findings.Error, "FUSE", "Volumes cannot be attached in user space, because /dev/fuse cannot be opened.", loadModule("fuse")), f.FuseError)
	}
	if f.LoopError != "" {
		c.report(problem(findings.Error, "Loop", "Volumes cannot be attached in user space, because /dev/loop-control cannot be opened.", loadModule("loop")), f.LoopError)
	}
	if v, err := version.ParseGeneric(f.Kernel); err != nil || v.AtLeast(version.MajorMinor(5, 8)) {
		return
	}
	if strings.Contains(f.Kernel, ".el") { // the version of an Enterprise Linux kernel says little about its features
		c.report(problem(findings.NotChecked, "KernelVersion", "Attaching in user space needs the features of Linux 5.8. This older kernel may have them as backports.",
			"try a volume on such a node, or upgrade the kernel"), f.Kernel)
		return
	}
	c.report(problem(findings.Error, "KernelVersion", "Volumes cannot be attached in user space, because that needs Linux 5.8.", "upgrade the kernel"), f.Kernel)
}

// checkKernelPath: with any other attach.path, a node that lacks this path uses user space.
func (c nodeCheck) checkKernelPath() {
	if c.state.Settings.AttachPath != PathKernel {
		return
	}
	const orAuto = "; or set attach.path=auto in the chart"
	f := c.node.Facts
	switch {
	case f.FabricsError != "" || f.NVMeTCP == No:
		c.report(problem(findings.Error, "NVMeTCP", "Volumes cannot be attached: attach.path is kernel, but the module nvme-tcp is not loaded.", loadModule("nvme-tcp")+orAuto), f.FabricsError)
	case f.NVMeTCP == Unknown:
		c.report(problem(findings.NotChecked, "NVMeTCP", "The module nvme-tcp is not loaded, and the node has no list of its modules.", loadModule("nvme-tcp")+orAuto), "")
	}
	switch {
	case !c.needs.keys:
	case f.NVMeAuth == No:
		c.report(problem(findings.Error, "NVMeAuthentication", "Volumes with keys cannot be attached: attach.path is kernel, but the kernel has no NVMe authentication.",
			"use a kernel with CONFIG_NVME_HOST_AUTH (CONFIG_NVME_AUTH in older ones)"+orAuto), f.Kernel)
	case f.NVMeAuth == Unknown:
		c.report(problem(findings.NotChecked, "NVMeAuthentication", "Volumes with keys need NVMe authentication in the kernel, but the node does not show the kernel's configuration.",
			"try a volume on such a node"+orAuto), f.Kernel)
	}
}

func (c nodeCheck) checkFileSystem(name string, has Support) {
	needed := slices.Contains(c.needs.fileSystems, name)
	missing := fmt.Sprintf("Volumes with %s cannot be mounted, because the kernel lacks that file system.", name)
	unasked := " No StorageClass asks for it."
	if name == "xfs" {
		unasked = " No StorageClass asks for it, but the server of a ReadWriteMany file system needs it."
	}
	switch {
	case has == No && needed:
		c.report(problem(findings.Error, "FileSystem", missing, loadModule(name)), "")
	case has == No:
		c.report(problem(findings.Warning, "FileSystem", missing+unasked, loadModule(name)), "")
	case has == Unknown && needed:
		c.report(problem(findings.NotChecked, "FileSystem", fmt.Sprintf("The file system %s is not loaded, and the node has no list of its modules.", name), loadModule(name)), "")
	}
}

// checkDeviceHolders looks for programs of the node that take new block devices.
func (c nodeCheck) checkDeviceHolders() {
	f := c.node.Facts
	if f.LVMActivates {
		c.report(problem(findings.Warning, "LVM", "The node activates LVM volume groups that it finds inside raw block volumes. While one is open, its volume cannot be detached.",
			"if raw block volumes will contain LVM, set a global_filter in /etc/lvm/lvm.conf that accepts only the node's own disks"), "")
	}
	// By default multipathd ignores loop devices.
	usesKernel := c.state.Settings.AttachPath != PathUser && f.FabricsError == ""
	if f.Multipathd && usesKernel {
		c.report(problem(findings.Warning, "Multipath", "multipathd runs, and can claim the NVMe devices of volumes that the kernel attaches.",
			"blacklist these devices in /etc/multipath.conf, or set attach.path=user-space in the chart"), "")
	}
}
