//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"testing"
	"time"
)

// runPlugin runs the plugin of make build, and checks its exit status and parts of its output.
func runPlugin(status int, args []string, parts ...string) error {
	cmd := exec.Command("../../bin/cask", append(args, "--timeout=2m")...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != status {
		return errors.Join(fmt.Errorf("cask %v: want exit status %d after:\n%s", args, status, out), err)
	}
	return containsWords(string(out), parts)
}

// TestPreflight runs alone, because it takes /dev/fuse away from a node.
func TestPreflight(t *testing.T) {
	eventually(t, 90*time.Second, func() error { // a node may still recover from an earlier test
		return runPlugin(0, []string{"preflight"}, "Cask is installed in the namespace cask-system")
	})

	// These mounts exist only in the node's own mount namespace.
	lab(t, "exec", "2", "mount", "--bind", "-o", "nodev", "/dev/fuse", "/dev/fuse")
	t.Cleanup(func() { lab(t, "exec", "2", "umount", "/dev/fuse") })
	lab(t, "exec", "3", "mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/var/lib/preflight")
	t.Cleanup(func() { lab(t, "exec", "3", "umount", "/var/lib/preflight") })
	must(t, runPlugin(1, []string{"preflight", "--pool-directory", "/var/lib/preflight/pool"},
		"/dev/fuse cannot be opened.\n  Node node2: permission denied\n  -> run `modprobe fuse`",
		"loses its replicas.\n  Node node3: tmpfs\n", "  Error        node2, node3\n"))

	one := []string{"preflight", "--selector", "kubernetes.io/hostname=node1"}
	must(t, runPlugin(1, append(one, "--kubelet-dir", "/var/lib/k0s/kubelet"), "set kubeletDir=/var/lib/kubelet"))
	must(t, runPlugin(1, append(one, "--image", "localhost/NOT-A-NAME"), "Error (ImagePull)", "Node node1: InvalidImageName"))
	must(t, runPlugin(1, []string{"uninstall", "--check"}, "StoragePool default: /var/lib/cask/pool, nodes: 3", "Do not uninstall yet"))
	awaitGone(t, time.Second, query{kind: "Pod", labels: "app.kubernetes.io/component=cask-preflight"})
}
