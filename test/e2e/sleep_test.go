//go:build e2e

package e2e

import (
	"testing"
	"time"
)

// asleep waits until a volume has no pods.
func asleep(t *testing.T, v string) {
	t.Helper()
	status(t, 100*time.Second, v, "{.status.state}{.status.sleep.reason}", "Asleep")
	awaitGone(t, time.Minute, volumePods(v))
}

func sleeping(t *testing.T, parameters map[string]string) (ns, v string) {
	t.Helper()
	parameters["sleepAfter"] = "10s"
	ns, v = writtenTo(t, parameters)
	deleteAndWait(t, thePod(ns, "app"))
	asleep(t, v)
	return ns, v
}

// TestSleep: an unused volume has no pods, and has its data when a pod on another node needs it.
func TestSleep(t *testing.T) {
	t.Parallel()
	ns, v := sleeping(t, map[string]string{})
	pluginSays(t, ns, "explain data", "Asleep", "Nothing is wrong")
	start := time.Now()
	pod(t, ns, "app", nodes(t)[1], "Filesystem")
	ready(t, ns, "app")
	t.Logf("the pod was ready after %v", time.Since(start).Round(100*time.Millisecond))
	intact(t, ns)
	healthy(t, v)
	status(t, time.Second, v, `{.status.target.node} {.status.conditions[?(@.type=="Complete")].status}`, nodes(t)[1]+" True")
}

// TestSleepingVolumeWorks: it wakes for a snapshot, a linked clone and its checks, and sleeps again.
func TestSleepingVolumeWorks(t *testing.T) {
	long(t)
	t.Parallel()
	ns, v := sleeping(t, map[string]string{"clone": "linked"})
	snapshot(t, ns, "one")
	asleep(t, v)
	for range 2 { // the second time, clone and source are both asleep
		using(t, ns, "app", nodes(t)[1], pvc{name: "copy", source: fromSnapshot("one")})
		intact(t, ns)
		deleteAndWait(t, thePod(ns, "app"))
		asleep(t, getField(t, theClaim(ns, "copy"), "{.spec.volumeName}"))
		asleep(t, v)
	}
	kubectl(t, "patch", "volume", v, "--subresource=status", "--type=merge", "-p", `{"status":{"scrubbed":"2020-01-01T00:00:00Z"}}`)
	status(t, time.Minute, v, "{.status.sleep.task}", "Scrub")
	asleep(t, v)
	if got := getField(t, theVolume(v), "{.status.scrubbed}"); got < time.Now().Add(-time.Hour).UTC().Format(time.RFC3339) {
		t.Errorf("the last scrub ended at %s", got)
	}
	status(t, time.Second, v, `{.status.conditions[?(@.type=="Identical")].status}{.status.verification.replicas}`, `True["r0","r1","r2"]`)
}

// TestDrainOfSleeping: the only copy of a sleeping volume moves before a drain ends.
func TestDrainOfSleeping(t *testing.T) {
	long(t)
	ns, v := sleeping(t, map[string]string{"replicas": "1"})
	node := nodesOf(t, v)[0]
	must(t, drainSelected(t, node, "cask.storage/role=drain-guard", 180*time.Second))
	if voters := getField(t, theVolume(v), "{.status.voters[*]}"); voters != "r1" {
		t.Errorf("the drain has ended, and the voters are %q, want r1", voters)
	}
	asleep(t, v)
	pod(t, ns, "app", nodesOf(t, v)[0], "Filesystem")
	ready(t, ns, "app")
	intact(t, ns)
}
