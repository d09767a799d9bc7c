//go:build e2e && vm

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// vm is the name of the node that hack/lab/lab add-vm has added.
type vm string

// theVM returns that node, once it has no volume left of an earlier test.
func theVM(t *testing.T) vm {
	t.Helper()
	kernels, _ := filepath.Glob(filepath.Join(labDir, "nodes/*/kernel")) // the pattern is valid
	if len(kernels) != 1 {
		t.Fatalf("the lab has %d VMs: add one with hack/lab/lab add-vm", len(kernels))
	}
	v := vm(filepath.Base(filepath.Dir(kernels[0])))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the console of %s:\n%s", v, tail(v.console(t), 60))
		}
		lab(t, "revive")
	})
	// An idle IO container would take much of the emulated CPU.
	mergePatch(t, thePool("default"), fmt.Sprintf(`{"spec": {"nodeSelector": {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [%q]}]}}}`, v))
	v.awaitNoVolume(t)
	return v
}

func (v vm) lab(t *testing.T, command string) {
	t.Helper()
	lab(t, command, number(string(v)))
}

func (v vm) try(script string) (string, error) {
	out, err := exec.Command("../../hack/lab/lab", "exec", number(string(v)), "sh", "-ec", script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s on %s: %w: %s", script, v, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (v vm) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := v.try(script)
	must(t, err)
	return out
}

// await repeats a script until it succeeds. Each try takes CPU time from the node.
func (v vm) await(t *testing.T, script string) {
	t.Helper()
	must(t, poll(vmPatience, 3*time.Second, func() error {
		_, err := v.try(script)
		return err
	}))
}

// awaitNoVolume waits until the node has no device and no mount of any volume.
func (v vm) awaitNoVolume(t *testing.T) {
	t.Helper()
	v.await(t, "! { ls /sys/class/nvme; losetup -ln; grep kubernetes.io.csi /proc/mounts; } | grep .")
}

// console returns what the kernel and systemd have printed, in all boots.
func (v vm) console(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(labDir, "nodes", string(v), "log/console.log"))
	must(t, err)
	return string(text)
}

// localPool returns the parameters of a volume whose only replica is on the node.
func (v vm) localPool(t *testing.T) map[string]string {
	t.Helper()
	name := strings.ToLower(t.Name())
	applyForTest(t, fmt.Sprintf("{apiVersion: cask.storage/v1alpha1, kind: StoragePool, metadata: {name: %s}, spec: "+
		"{directory: /var/lib/cask/%[1]s, nodeSelector: {matchLabels: {kubernetes.io/hostname: %s}}}}", name, v))
	awaitCondition(t, vmPatience, thePool(name), "Ready")
	return map[string]string{"pool": name, "replicas": "1"}
}

// bothPaths creates a namespace with two classes. On the VM, the one for /data attaches through
// the kernel, because it has no keys, and the one for /log attaches in user space.
func bothPaths(t *testing.T, ofLog map[string]string) (ns string) {
	t.Helper()
	ns = namespace(t)
	class(t, ns+"-data", map[string]string{"authentication": "none"})
	class(t, ns+"-log", ofLog)
	return ns
}

// startApp starts the pod app with a claim of each class of bothPaths.
func startApp[Node ~string](t *testing.T, ns string, node Node, like pvc) {
	t.Helper()
	startWithTwoClaims(t, ns, "app", string(node), like)
}

func startWithTwoClaims(t *testing.T, ns, pod, node string, like pvc) {
	t.Helper()
	data, log := like, like
	data.name, data.class = "data", ns+"-data"
	log.name, log.class = "log", ns+"-log"
	createPodUsing(t, ns, pod, node, data, log)
	awaitCondition(t, vmPatience, thePod(ns, pod), "Ready")
}

// moveApp replaces the pod app by one on this node.
func moveApp[Node ~string](t *testing.T, ns string, node Node, like pvc) {
	t.Helper()
	deleteAndWait(t, thePod(ns, "app"))
	startApp(t, ns, node, like)
}

func appVolumes(t *testing.T, ns string) []string {
	t.Helper()
	return []string{volumeOf(t, ns), getField(t, theClaim(ns, "log"), "{.spec.volumeName}")}
}
