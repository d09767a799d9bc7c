//go:build e2e

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
)

// TestBusyVolumeGetsCPU: the request of a running pod rises, and no container restarts.
func TestBusyVolumeGetsCPU(t *testing.T) {
	t.Parallel()
	ns, v := writtenTo(t, single)
	sh(t, ns, "app", "dd if=/dev/zero of=/data/busy bs=4k count=200 oflag=dsync")
	awaitField(t, time.Minute, volumePods(v), "{.items[*].status.containerStatuses[*].resources.requests.cpu}", "50m 50m")
	awaitField(t, time.Second, volumePods(v), "{.items[*].status.containerStatuses[*].restartCount}", "0 0")
}

// TestClaimPreemptsNothing: a claim waits while an application has the memory that its replica
// needs, and says so. It fills a node, so it runs alone.
func TestClaimPreemptsNothing(t *testing.T) {
	ns, all := namespace(t), nodes(t)
	full := all[len(all)-1]
	awaitField(t, time.Minute, query{kind: "Pod"}, "{.items[*].metadata.deletionTimestamp}", "") // of earlier tests
	free := resource.MustParse(getField(t, query{kind: "Node", name: full}, "{.status.allocatable.memory}"))
	requests := fmt.Sprintf(`{.items[?(@.spec.nodeName==%q)].spec.containers[*].resources.requests.memory}`, full)
	for request := range strings.FieldsSeq(getField(t, query{kind: "Pod"}, requests)) {
		free.Sub(resource.MustParse(request))
	}
	apply(t, fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: large, namespace: %s}, spec: {nodeName: %q, terminationGracePeriodSeconds: 0, "+
		"containers: [{name: c, image: %q, imagePullPolicy: IfNotPresent, command: [sleep, infinity], resources: {requests: {memory: %d}}}]}}",
		ns, full, image, free.Value()-16<<20))
	ready(t, ns, "large")

	class(t, ns, map[string]string{"replicas": strconv.Itoa(len(all))})
	claim(t, ns, ns, "64Mi", "Block")
	volume := "pvc-" + getField(t, theClaim(ns, "data"), "{.metadata.uid}")
	awaitWords(t, 30*time.Second, theVolume(volume), `{.status.conditions[?(@.type=="Placed")].message}`, full+" is short of memory")
	if got := getField(t, thePod(ns, "large"), "{.status.phase}{.metadata.deletionTimestamp}"); got != "Running" {
		t.Fatalf("the application: %s", got)
	}
	deleteAndWait(t, thePod(ns, "large"))
	awaitBound(t, ns)
}
