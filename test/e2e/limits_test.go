//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"
)

// TestLimits: the limit of a StorageClass slows a pod, explain says so, and a
// VolumeAttributesClass removes it while the pod runs.
func TestLimits(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	class(t, ns, map[string]string{"replicas": "1", "maxWriteBps": "10MB/s"})
	attributes(t, ns+"-free", `{maxWriteBps: none}`)
	claim(t, ns, ns, "200Mi", "Block")
	pod(t, ns, "app", nodes(t)[0], "Block")
	ready(t, ns, "app")
	v := volumeOf(t, ns)
	write := func() time.Duration { // 157 MB
		began := time.Now()
		// A single writer on a busy machine spends too little of its time at the limit.
		sh(t, ns, "app", "seq 0 25 125 | xargs -P 6 -I @ dd if=/dev/zero of=/dev/data bs=1M seek=@ count=25 oflag=direct")
		return time.Since(began)
	}
	const atLimit, throttled = 15 * time.Second, `{.status.conditions[?(@.type=="Throttled")].status}`
	if took := write(); took < atLimit || !hasLimit(t, v) {
		t.Errorf("157 MB at 10 MB/s took %v, or the target reports no limit", took)
	}
	status(t, 15*time.Second, v, throttled, "True")
	if out, _ := cask("explain", ns+"/data"); !strings.Contains(out, "maxWriteBps 10MB/s") || !strings.Contains(out, "at its limit") {
		t.Errorf("explain says:\n%s", out)
	}
	mergePatch(t, theClaim(ns, "data"), `{"spec":{"volumeAttributesClassName":"`+ns+`-free"}}`)
	status(t, time.Minute, v, "{.spec.replicas}{.spec.maxWriteBps}"+throttled, "1")
	// A busy machine can be as slow as the limit, so the target says whether it has one.
	t.Log("157 MB without a limit took", write())
	if hasLimit(t, v) {
		t.Error("the target still has a limit")
	}
}

func hasLimit(t *testing.T, volume string) bool {
	t.Helper()
	pod := kubectl(t, "get", "volume", volume, "-o", "jsonpath={.status.target.pod}")
	return strings.Contains(kubectl(t, "get", "--raw", "/api/v1/namespaces/cask-system/pods/"+pod+":9500/proxy/metrics"), "\ncask_volume_limit{")
}
