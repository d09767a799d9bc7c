//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"
)

// TestGrowsByItself: a claim takes one step when its file system is past the threshold, a shorter
// one to its limit, and then says why it stays.
func TestGrowsByItself(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	// xfs: to grow ext4 the kernel asks for CAP_SYS_RESOURCE, which this lab has not.
	class(t, ns, map[string]string{"csi.storage.k8s.io/fstype": "xfs", "replicas": "1", "growAt": "70 %", "growBy": "200Mi", "growTo": "700Mi"})
	claim(t, ns, ns, "400Mi", "Filesystem")
	pod(t, ns, "app", nodes(t)[0], "Filesystem")
	ready(t, ns, "app")
	v, data := volumeOf(t, ns), theClaim(ns, "data")
	const reason = `{.status.conditions[?(@.type=="Growable")].reason}`
	status(t, 10*time.Second, v, reason, "BelowThreshold")
	sh(t, ns, "app", "head -c 2000000 /dev/urandom > /data/f; md5sum < /data/f > /data/sum; sync -f /data")
	// fill allocates a file with which the file system is so many percent full.
	fill := func(file string, percent int) {
		sh(t, ns, "app", fmt.Sprintf("set -- $(df -B1 --output=size,used /data | tail -1); fallocate -l $(($1 * %d / 100 - $2)) /data/%s", percent, file))
	}
	awaitCapacity := func(size string) {
		t.Helper()
		awaitField(t, time.Minute, data, "{.status.capacity.storage}", size)
	}

	start := time.Now()
	fill("first", 80)
	awaitCapacity("600Mi")
	t.Logf("400Mi became 600Mi %v after the file system was filled", time.Since(start).Round(100*time.Millisecond))
	status(t, 20*time.Second, v, reason, "BelowThreshold")
	if got := getField(t, data, "{.spec.resources.requests.storage}"); got != "600Mi" {
		t.Fatalf("after one step the claim asks for %s", got)
	}

	fill("second", 92)
	awaitCapacity("700Mi")
	status(t, 20*time.Second, v, reason, "LimitReached")
	awaitEvents(t, 10*time.Second, ns, "involvedObject.name=data", "from 400Mi to 600Mi", "from 600Mi to 700Mi", "LimitReached")
	out, _ := cask("explain", ns+"/data") // an error is in the output
	must(t, containsWords(out, []string{"cannot grow automatically", "up to 700Mi"}))
	intact(t, ns)
}
