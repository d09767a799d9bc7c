//go:build linux

package probe

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cask-storage/cask/internal/rules/preflight"
)

// kernel is what a node shows of its kernel.
type kernel struct {
	node        process
	release     string
	fileSystems []string // that are built in or loaded
	modules     string   // modules.dep and modules.builtin; empty if the node has neither
	loadable    bool     // the kernel supports modules
	config      string   // empty if the node does not show it
}

func readKernel(proc string, node process) kernel {
	k := kernel{node: node, release: readText(filepath.Join(proc, "sys/kernel/osrelease"))}
	k.fileSystems = strings.Fields(readText(filepath.Join(proc, "filesystems")))
	dir := filepath.Join("/lib/modules", k.release)
	k.modules = node.readFile(dir+"/modules.dep") + node.readFile(dir+"/modules.builtin")
	_, err := os.Stat(filepath.Join(proc, "modules"))
	k.loadable = err == nil
	k.config = readCompressed(filepath.Join(proc, "config.gz"))
	for _, path := range []string{"/boot/config-" + k.release, dir + "/config"} {
		if k.config == "" {
			k.config = node.readFile(path)
		}
	}
	return k
}

// readCompressed returns the content of a gzip file, or nothing if it cannot be read.
func readCompressed(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	r, err := gzip.NewReader(f)
	if err != nil {
		return ""
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return ""
	}
	return string(b)
}

// findModule says whether a module is loaded or built in, or whether the kernel can load it on demand.
func (k kernel) findModule(name string) preflight.Support {
	switch {
	case k.node.has("/sys/module/" + strings.ReplaceAll(name, "-", "_")), strings.Contains(k.modules, "/"+name+".ko"):
		return preflight.Yes
	case k.modules == "" && k.loadable:
		return preflight.Unknown
	}
	return preflight.No
}

func (k kernel) findFileSystem(name string) preflight.Support {
	if slices.Contains(k.fileSystems, name) {
		return preflight.Yes
	}
	return k.findModule(name)
}

// findNVMeAuth reads the configuration, because Linux 6.1 offers the options for keys even if it
// cannot use them. Where CONFIG_NVME_HOST_AUTH exists, CONFIG_NVME_AUTH may serve only the target.
func (k kernel) findNVMeAuth() preflight.Support {
	option := "CONFIG_NVME_AUTH"
	if strings.Contains(k.config, "CONFIG_NVME_HOST_AUTH") {
		option = "CONFIG_NVME_HOST_AUTH"
	}
	switch {
	case k.config == "":
		return preflight.Unknown
	case strings.Contains(k.config, option+"=y"):
		return preflight.Yes
	}
	return preflight.No
}
