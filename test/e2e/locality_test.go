//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"
)

// TestLocality: the target follows its pod to another node, and a requested move takes the only
// replica there while the volume is attached. The data stays the same.
func TestLocality(t *testing.T) {
	t.Parallel()
	ns, v := writtenTo(t, map[string]string{"replicas": "1"})
	const placed = "{.status.target.node} {.status.state}"
	status(t, time.Minute, v, placed, nodes(t)[0]+" Healthy")

	next := nodes(t)[1]
	if getField(t, theVolume(v), "{.status.replicas[0].node}") == next {
		next = nodes(t)[2]
	}
	deleteAndWait(t, thePod(ns, "app"))
	pod(t, ns, "app", next, "Filesystem")
	ready(t, ns, "app")
	t.Logf("the target followed %v after the pod was ready", status(t, time.Minute, v, placed, next+" Healthy"))
	intact(t, ns)

	kubectl(t, "patch", "volume", v, "--subresource=status", "--type=merge", "-p", fmt.Sprintf(
		`{"status":{"move":{"replica":"r0","node":%q,"pool":"default","reason":"Locality","requested":%q}}}`, next, time.Now().UTC().Format(time.RFC3339)))
	status(t, time.Minute, v, `{.status.voters} {.status.replicas[?(@.id=="r1")].node}{.status.move.failed}`, `["r1"] `+next)
	intact(t, ns)
}

// TestStrictLocality: the PersistentVolume names the node of the only replica.
func TestStrictLocality(t *testing.T) {
	long(t)
	t.Parallel()
	ns := namespace(t)
	class(t, ns, map[string]string{"locality": "strict"})
	claim(t, ns, ns, "100Mi", "Filesystem")
	v := awaitBound(t, ns)
	node := getField(t, theVolume(v), "{.status.replicas[*].node}")
	if got := kubectl(t, "get", "pv", v, "-o", "jsonpath={.spec.nodeAffinity.required.nodeSelectorTerms[*].matchExpressions[*].values[*]}"); got != node {
		t.Errorf("the PersistentVolume is for %q, and the replicas are on %q", got, node)
	}
	pod(t, ns, "app", "", "Filesystem")
	ready(t, ns, "app")
	status(t, time.Minute, v, "{.spec.attachment.node} {.status.target.node}", node+" "+node)
}
