//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/retry"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/policytest"
)

// provoked counts the denials that tests have asked for, by policy.
var provoked = struct {
	sync.Mutex
	denials map[string]int
}{denials: map[string]int{}}

func countDenials() (map[string]int, error) {
	metrics, err := try("", "get", "--raw", "/metrics")
	return policytest.CountDenials([]byte(metrics)), err
}

// checkDenials fails if an admission policy has refused a write of Cask's programs. They try
// again after a refusal, so the tests may not have noticed.
func checkDenials(before map[string]int) error {
	now, err := countDenials()
	if err != nil {
		return err
	}
	provoked.Lock()
	defer provoked.Unlock()
	for policy := range now {
		now[policy] -= before[policy] + provoked.denials[policy]
	}
	if maps.DeleteFunc(now, func(_ string, count int) bool { return count <= 0 }); len(now) > 0 {
		return fmt.Errorf("admission policies have refused writes of Cask's programs: %v; search the logs of its pods for \"denied request\"", now)
	}
	return nil
}

// TestConfinedTokens: the tokens of running pods reach only their own volume and their own node.
// The chart's tests have all the other cases.
func TestConfinedTokens(t *testing.T) {
	t.Parallel()
	ns, own := written(t)
	volumes := v1alpha1.GroupVersion.WithResource("volumes")
	target := connectAsPod(t, volumePods(own, "cask.storage/role=target")).Resource(volumes)
	rewrite := func(name string) error {
		return retry.RetryOnConflict(retry.DefaultRetry, func() error {
			v, err := target.Get(t.Context(), name, metav1.GetOptions{})
			if err == nil {
				_, err = target.UpdateStatus(t.Context(), v, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
			}
			return err
		})
	}
	must(t, rewrite(own))
	expectDenial(t, "cask-confine-targets", rewrite(databaseVolume(t)))

	snapshot(t, ns, "one")
	name := getField(t, query{kind: "Snapshot", labels: "cask.storage/volume=" + own}, "{.items[0].metadata.name}")
	awaitField(t, deletion, query{kind: "Snapshot", name: name}, "{.status.frozen}", "true")
	otherNodes := "spec.nodeName!=" + getField(t, theVolume(own), "{.spec.attachment.node}")
	plugin := connectAsPod(t, query{kind: "Pod", ns: "cask-system", labels: "app.kubernetes.io/component=cask-csi-node", fields: otherNodes})
	_, err := plugin.Resource(v1alpha1.GroupVersion.WithResource("snapshots")).Patch(t.Context(), name, types.MergePatchType,
		[]byte(`{"status": {"frozen": false}}`), metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}, "status")
	expectDenial(t, "cask-confine-nodes", err)
}

// TestNodeRemoved: the database leaves a Node that was deleted. Kubernetes would wait six minutes
// with its volume, unless the operator may create and delete a placeholder of that Node.
func TestNodeRemoved(t *testing.T) {
	long(t)
	load(t)
	node, volume := databaseNode(t), databaseVolume(t)
	whole(t, volume, 200*time.Second)
	lab(t, "node-kill", number(node))
	t.Cleanup(func() { lab(t, "revive") })
	startDeletion(t, query{kind: "Node", name: node})
	moved(t, node)
	awaitGone(t, time.Minute, query{kind: "Node", name: node})
	lab(t, "node-up", number(node))
	whole(t, volume, 200*time.Second)
	nothingLost(t)
}

// connectAsPod returns a client with a new token of the first selected pod.
func connectAsPod(t *testing.T, pods query) dynamic.Interface {
	t.Helper()
	name, account, _ := strings.Cut(getField(t, pods, "{.items[0].metadata.name} {.items[0].spec.serviceAccountName}"), " ")
	admin, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	must(t, err)
	config := rest.AnonymousClientConfig(admin)
	config.BearerToken = kubectl(t, "-n", pods.ns, "create", "token", account, "--bound-object-kind=Pod", "--bound-object-name="+name)
	return dynamic.NewForConfigOrDie(config)
}

// expectDenial is for a write that fails exactly one validation of a policy.
func expectDenial(t *testing.T, policy string, err error) {
	t.Helper()
	if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), policy) {
		t.Fatalf("want a refusal by %s, got %v", policy, err)
	}
	provoked.Lock()
	defer provoked.Unlock()
	provoked.denials[policy]++
}
