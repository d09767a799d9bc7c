//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// lab runs a command of the lab cluster.
func lab(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("../../hack/lab/lab", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("lab %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// number of a node of the lab: node3 is 3.
func number(node string) string { return strings.TrimPrefix(node, "node") }

// TestPartition: a node cut off the network goes on writing for all it knows;
// nothing of that is taken, and nothing that was acknowledged is lost.
func TestPartition(t *testing.T) {
	load(t)
	node := databaseNode(t)
	lab(t, "node-partition", number(node))
	t.Cleanup(func() { lab(t, "revive") })
	moved(t, node)
	nothingLost(t)
	lab(t, "node-heal", number(node))
	healthy(t, databaseVolume(t))
	progress(t, 30*time.Second, 10)
	nothingLost(t)
}

// TestPartitionOutlastsClaim: pod and claim are deleted while their node is cut off. When the node
// returns, the process that waits for the volume ends, and the kubelet unmounts.
func TestPartitionOutlastsClaim(t *testing.T) {
	long(t)
	taken := databaseNode(t)
	ns, node := namespace(t), slices.DeleteFunc(nodes(t), func(n string) bool { return n == taken })[0]
	class(t, ns, nil)
	using(t, ns, "app", node, pvc{name: "data"})
	volume := volumeOf(t, ns)
	sh(t, ns, "app", "(while :; do date >> /data/f; sync /data/f; done) >/dev/null 2>&1 &")
	lab(t, "node-partition", number(node))
	t.Cleanup(func() { lab(t, "revive") })
	startDeletion(t, thePod(ns, "app"), theClaim(ns, "data"))
	awaitGone(t, 3*time.Minute, theClaim(ns, "data"))
	lab(t, "node-heal", number(node))
	eventually(t, 2*time.Minute, func() error {
		if mounts := lab(t, "exec", number(node), "cat", "/proc/mounts"); strings.Contains(mounts, volume) {
			return fmt.Errorf("%s still has %s mounted", node, volume)
		}
		return nil
	})
}

// TestNodeWithOperatorKilled: the node under the database is also the one that
// the operator and the CSI controller run on.
func TestNodeWithOperatorKilled(t *testing.T) {
	long(t)
	load(t)
	node := databaseNode(t)
	for _, n := range nodes(t) {
		if n != node {
			kubectl(t, "cordon", n)
			t.Cleanup(func() { kubectl(t, "uncordon", n) })
		}
	}
	for _, d := range []string{"cask-operator", "cask-csi-controller"} {
		kubectl(t, "-n", "cask-system", "rollout", "restart", "deployment/"+d)
		kubectl(t, "-n", "cask-system", "rollout", "status", "deployment/"+d, "--timeout=100s")
	}
	for _, n := range nodes(t) {
		kubectl(t, "uncordon", n)
	}
	healthy(t, databaseVolume(t))
	progress(t, 30*time.Second, 10)
	lab(t, "node-kill", number(node))
	t.Cleanup(func() { lab(t, "revive") })
	moved(t, node)
	nothingLost(t)
	lab(t, "node-up", number(node))
	healthy(t, databaseVolume(t))
	nothingLost(t)
}

// TestGarbage: a peer that reaches the ports of a volume can say nothing that
// disturbs it.
func TestGarbage(t *testing.T) {
	long(t)
	load(t)
	v := databaseVolume(t)
	before := getField(t, theVolume(v), "{.status.epoch} {.status.state}")
	for service, port := range map[string]string{v + "-ctrl": "4420", v + "-rep-r0": "4500"} {
		ip := kubectl(t, "-n", "cask-system", "get", "service", service, "-o", "jsonpath={.spec.clusterIP}")
		for _, say := range []string{
			"head -c 100000 /dev/urandom",
			"head -c 100000 /dev/zero",
			`printf '\0\0\200\0\377\377\377\377'; head -c 200 /dev/zero`, // a length of 4 GiB
			"sleep 2", // nothing at all
		} {
			script := fmt.Sprintf("exec 3<>/dev/tcp/%s/%s; { %s; } >&3 2>/dev/null || true", ip, port, say)
			kubectl(t, "-n", example, "exec", "client", "-c", "ledger", "--", "timeout", "10", "bash", "-c", script)
		}
	}
	progress(t, 30*time.Second, 10)
	nothingLost(t)
	if after := getField(t, theVolume(v), "{.status.epoch} {.status.state}"); after != before {
		t.Errorf("epoch and state are %s, were %s", after, before)
	}
}
