package scale

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/volume"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

var (
	volumeCount = flag.Int("volumes", 20, "number of volumes of TestGrowth, a multiple of 10")
	nodeCount   = flag.Int("nodes", 5, "number of nodes of TestGrowth; each has room for 26 volumes")
)

// atOnce is how many claims Kubernetes' provisioner works on.
const atOnce = 100

// measure logs the cost of some work, until all is at rest again.
func (c *cluster) measure(what string, work func()) cost {
	c.Helper()
	began := time.Now()
	work()
	took := time.Since(began).Round(100 * time.Millisecond)
	sum := c.awaitSilence()
	c.Logf("%s: %v, %d requests, %d writes, %d KiB read: %v", what, took, sum.total, sum.writes, sum.bytes>>10, sum.requests)
	return sum
}

// addVolumes creates volumes in batches of one size, so that their costs can be compared.
func (c *cluster) addVolumes(n int) cost {
	c.Helper()
	return c.measure(fmt.Sprintf("volumes %d to %d", c.claims+1, c.claims+n), func() {
		for ; n > 0; n -= atOnce {
			c.claim(min(n, atOnce))
			c.awaitServing(c.claims)
		}
	})
}

// awaitAvailable waits until Kubernetes has nothing more to report about Deployments.
func (c *cluster) awaitAvailable() {
	c.Helper()
	c.await("available Deployments", len(list(c, &appsv1.DeploymentList{}).Items), func() int {
		return len(slices.DeleteFunc(list(c, &appsv1.DeploymentList{}).Items, func(d appsv1.Deployment) bool { return d.Status.AvailableReplicas == 0 }))
	})
}

// rest lets all nodes send heartbeats and report less free space.
func (c *cluster) rest(rounds int) {
	for range rounds {
		c.written += 1 << 30
		for _, node := range c.nodes {
			c.reportNode(node, corev1.ConditionTrue)
		}
		c.stepPools()
		<-time.After(2 * stepTime)
	}
}

func liveHeap() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func TestGrowth(t *testing.T) {
	all, tenth := *volumeCount, *volumeCount/10
	c := newCluster(t, *nodeCount, 110)
	if all > 50 { // the API server's own range has 254 addresses
		c.must(c.api.Create(t.Context(), &networkingv1.ServiceCIDR{ObjectMeta: metav1.ObjectMeta{Name: "more"}, Spec: networkingv1.ServiceCIDRSpec{CIDRs: []string{"10.96.0.0/16"}}}))
	}
	c.measure("start", func() { c.rest(1) })
	heap := liveHeap()
	first := c.addVolumes(tenth)
	t.Logf("heap of the operator and the stand-ins: %d KiB more", int64(liveHeap()-heap)>>10)
	c.addVolumes(all - 2*tenth)
	c.measure("Deployments become available", c.awaitAvailable)
	last := c.addVolumes(tenth)
	t.Logf("heap of the operator and the stand-ins: %d KiB more", int64(liveHeap()-heap)>>10)
	// Timing decides how many events share a pass. A cost that grew with the volumes would be several times as high.
	if last.total > 2*first.total || last.writes > 2*first.writes {
		t.Errorf("the last %d volumes cost more than twice as much as the first", tenth)
	}
	c.measure("Deployments become available", c.awaitAvailable)

	// A pass reads two Secrets. Each volume has one every two minutes at most, and none for a report.
	began := time.Now()
	idle := c.measure("at rest", func() { c.rest(10) })
	if most := 2 * all * (1 + int(time.Since(began)/(2*time.Minute))); idle.writes > 0 || idle.total > most {
		t.Errorf("at rest: %d writes and %d requests, want none and at most %d", idle.writes, idle.total, most)
	}

	victim := list(c, &v1alpha1.VolumeList{}).Items[0].Status.Target.Node
	hit := c.countVolumes(func(v *v1alpha1.Volume) bool {
		return v.Status.Target.Node == victim || slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.Node == victim })
	})
	death := c.measure(fmt.Sprintf("a node with %d volumes dies", hit), func() {
		c.killNode(victim)
		c.awaitServing(all)
	})
	if death.total > hit*first.total/tenth {
		t.Errorf("the loss of a node costs more requests than the creation of its volumes")
	}
}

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
	c := newCluster(t, 3, slots)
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
	c.claim(8)
	c.awaitServing(2) // a third one would need a fifth slot on the node of a target
	c.awaitRefused(6, volume.ReasonInsufficientResources, "is short of pod slots")
	c.awaitAvailable()
	if got := countPods(client.InNamespace("default")); got != 3*apps {
		t.Fatalf("%d of %d pods of applications are left", got, 3*apps)
	}

	replica := list(c, &corev1.PodList{}, client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleReplica}).Items[0].DeepCopy()
	onNode := client.MatchingFields{"spec.nodeName": replica.Spec.NodeName}
	c.stopOperator() // it would give room that appears for a moment to a claim
	addApps(replica.Spec.NodeName, slots+1-countPods(onNode))
	c.must(c.api.Delete(t.Context(), replica, client.GracePeriodSeconds(0)))
	c.await("the replica's next pod", 1, func() int { return countPods(onNode, client.MatchingLabels(replica.Labels)) })
}

// TestFewAddresses: no volume begins without addresses for all of its Services, and one whose
// Service is refused says so.
func TestFewAddresses(t *testing.T) {
	c := newCluster(t, 3, 110)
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
	c.claim(2)
	c.awaitServing(1)
	c.awaitRefused(1, volume.ReasonNoServiceAddresses, "needs 4 Services")

	c.stopOperator() // until another Service has the address of a replica, and no other one is free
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
