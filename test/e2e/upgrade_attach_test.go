//go:build e2e && upgrade

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func attachPodsOn(node string) query {
	return query{kind: "Pod", ns: "cask-system", labels: "app.kubernetes.io/component=cask-attach", fields: "spec.nodeName=" + node}
}

// awaitAttachPods waits until a node has this many attach pods, and they all run. The one that
// is not retired has an image with the tag.
func awaitAttachPods(t *testing.T, node string, want int, tag string) {
	t.Helper()
	const each = `{range .items[*]}{.metadata.labels.app\.kubernetes\.io/name},{.status.phase},{.metadata.deletionTimestamp},{.spec.containers[0].image} {end}`
	awaitText(t, 3*time.Minute, attachPodsOn(node), each, func(text string) error {
		pods := strings.Fields(text)
		if len(pods) != want || strings.Count(text, ",Running,,") != want || !slices.Contains(pods, "cask,Running,,localhost/cask-csi:"+tag) {
			return fmt.Errorf("attach pods are %v; want %d that run, the current one with tag %s", pods, want, tag)
		}
		return nil
	})
}

// checkAttachPods: after an upgrade each node has a new attach pod. An old one stays exactly as
// long as it serves a volume, says why, and no drain would evict it.
func checkAttachPods(t *testing.T, b bystanders) {
	t.Helper()
	database := databaseNode(t)
	for _, node := range nodes(t) {
		want := 1
		if node == database || node == b.node {
			want = 2
		}
		awaitAttachPods(t, node, want, *upgradeTo)
	}
	pluginSays(t, example, "explain postgres", "path on node "+database+": user-space (", "outdated attach pod", "cask-csi:dev")
	pluginSays(t, b.ns, "explain data", "outdated attach pod")
	runDocumented(t, "custom-columns=NODE")
	evicted := kubectl(t, "drain", database, "--dry-run=client", "--ignore-daemonsets", "--pod-selector=app.kubernetes.io/component=cask-attach")
	if strings.Contains(evicted, "evicting") {
		t.Errorf("a drain would evict an attach pod:\n%s", evicted)
	}

	b.restartApp(t)
	awaitAttachPods(t, b.node, 1, *upgradeTo)
	awaitHolders(t, 1)
	b.checkFile(t, "app", b.sums["app"])
}

// awaitHolders waits until this many DaemonSets of retired pods are left.
func awaitHolders(t *testing.T, want int) {
	t.Helper()
	eventually(t, time.Minute, func() error {
		names, err := try("", "-n", "cask-system", "get", "daemonsets", "-l", "app.kubernetes.io/name=cask-retired", "-o", "name")
		if len(strings.Fields(names)) != want {
			return fmt.Errorf("DaemonSets of retired pods: %q, want %d", names, want)
		}
		return err
	})
}

// restoreAttachPods brings the attach code of the earlier release back to the database's node,
// as docs/install.md says. The node's volumes are detached through the newer agent first.
func restoreAttachPods(t *testing.T, b bystanders) {
	t.Helper()
	node := databaseNode(t)
	kubectl(t, "cordon", node)
	startDeletion(t, databasePod, thePod(b.ns, "clone"), thePod(b.ns, "disk"))
	awaitText(t, deletion, query{kind: "VolumeAttachment"}, "{.items[*].spec.nodeName}", func(attached string) error {
		if slices.Contains(strings.Fields(attached), node) {
			return fmt.Errorf("%s still has a volume", node)
		}
		return nil
	})
	runDocumented(t, "spec.nodeName=$NODE", "NODE="+node)
	kubectl(t, "uncordon", node)
	awaitAttachPods(t, node, 1, "dev")
	awaitHolders(t, 0)
	b.stopApp(t)
	b.node = node
	b.startApp(t)
	progress(t, 3*time.Minute, 10)
}
