package scale

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/volume"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

func preferNone(int) string { return "" }

func (c *cluster) awaitRefused(n int, reason, words string) {
	c.Helper()
	c.await("volumes with "+reason, n, func() int {
		return c.countVolumes(func(v *v1alpha1.Volume) bool {
			placed := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
			return len(v.Status.Replicas) == 0 && placed != nil && placed.Reason == reason && strings.Contains(placed.Message, words)
		})
	})
}

// TestFullNodes: claims that come at once get the room that is left, and preempt nothing. A replica
// that has data gets its slot back, also from a pod that has taken it.
func TestFullNodes(t *testing.T) {
	const slots, apps = 10, 5 // on each node; a drain guard takes one more
	c := newCluster(t, forPods, slots, slots, slots)
	addApps := func(node string, n int) {
		for range n {
			c.must(c.api.Create(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", GenerateName: "app-"},
				Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "c", Image: "c"}}}}))
		}
	}
	countPods := func(options ...client.ListOption) int {
		var pods corev1.PodList
		c.must(c.api.List(t.Context(), &pods, options...))
		return len(pods.Items)
	}
	for _, node := range c.nodes {
		addApps(node, apps)
	}
	c.claim(8, preferNone)
	c.awaitServing(2) // a third one would need a fifth slot on the node of a target
	c.awaitRefused(6, volume.ReasonInsufficientResources, "is short of pod slots")
	c.awaitAvailable()
	if got := countPods(client.InNamespace("default")); got != 3*apps {
		t.Fatalf("%d of %d pods of applications are left", got, 3*apps)
	}

	replica := list(c, &corev1.PodList{}, client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleReplica}).Items[0].DeepCopy()
	onNode := client.MatchingFields{"spec.nodeName": replica.Spec.NodeName}
	c.operator.stop() // it would give room that appears for a moment to a claim
	addApps(replica.Spec.NodeName, slots+1-countPods(onNode))
	c.must(c.api.Delete(t.Context(), replica, client.GracePeriodSeconds(0)))
	c.await("the replica's next pod", 1, func() int { return countPods(onNode, client.MatchingLabels(replica.Labels)) })
}

// TestFewAddresses: no volume begins without addresses for all of its Services, and one whose
// Service is refused says so.
func TestFewAddresses(t *testing.T) {
	c := newCluster(t, forPods, 110, 110, 110)
	var cidrs networkingv1.ServiceCIDRList
	if err := c.api.List(t.Context(), &cidrs); meta.IsNoMatchError(err) {
		t.Skip("Kubernetes has ServiceCIDRs from 1.33")
	}
	addServices := func(n int) {
		for range n {
			waittest.NoError(t, func() error { // the API server may not have seen the last deletion yet
				return c.api.Create(t.Context(), &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", GenerateName: "other-"},
					Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}})
			})
		}
	}
	addServices(254 - 1 - 7) // the API server's range has 254 addresses, and one is its own
	c.claim(2, preferNone)
	c.awaitServing(1)
	c.awaitRefused(1, volume.ReasonNoServiceAddresses, "needs 4 Services")

	c.operator.stop() // until another Service has the address of a replica, and no other one is free
	lost := list(c, &corev1.ServiceList{}, client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleReplica}).Items[0].DeepCopy()
	c.must(c.api.Delete(t.Context(), lost))
	addServices(4)
	c.startOperator()
	c.await("volumes whose Service is refused", 1, func() int {
		return c.countVolumes(func(v *v1alpha1.Volume) bool {
			placed := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
			return placed.Reason == volume.ReasonServiceRefused && strings.Contains(placed.Message, "range is full")
		})
	})
}
