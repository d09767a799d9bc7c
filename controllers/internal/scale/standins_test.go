package scale

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

const (
	claimSize = 1 << 30
	poolSize  = 1 << 40
	stepTime  = 50 * time.Millisecond
)

// await lets the stand-ins work until progress reaches its goal. It fails when that stands still.
func (c *cluster) await(what string, goal int, progress func() int) {
	c.Helper()
	for best, since := 0, time.Now(); ; {
		switch now := progress(); {
		case now >= goal:
			return
		case now > best:
			best, since = now, time.Now()
		case c.Failed():
			c.FailNow()
		case time.Since(since) > 3*waittest.Patience:
			c.Fatalf("%s: %d of %d", what, now, goal)
		}
		c.stepKubelets()
		c.stepTargets()
		c.stepPools()
		<-time.After(stepTime + time.Duration(c.claims)*time.Millisecond/2) // a step reads all volumes
	}
}

// awaitSilence waits until the operator and the CSI controller have come to rest.
func (c *cluster) awaitSilence() {
	c.Helper()
	began := time.Now()
	c.await("seconds without a write", 2, func() int { return int(min(time.Since(began), c.traffic.silence()) / time.Second) })
}

// stepTargets lets the target of each volume report. A write that fails is repeated in the next
// step, as in all stand-ins.
func (c *cluster) stepTargets() {
	running := map[string][]*corev1.Pod{} // by volume
	pods := list(c, &corev1.PodList{}).Items
	for i := range pods {
		if pod := &pods[i]; pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil && pod.Spec.NodeName != c.dead {
			running[pod.Labels[v1alpha1.LabelVolume]] = append(running[pod.Labels[v1alpha1.LabelVolume]], pod)
		}
	}
	for _, v := range list(c, &v1alpha1.VolumeList{}).Items {
		if target := c.findTarget(&v, running[v.Name]); target != nil && !c.hasReported(&v, target) {
			if c.api.Status().Update(c.Context(), c.describe(v.DeepCopy(), target)) == nil {
				c.served[target.UID] = true
			}
		}
	}
}

// findTarget returns the pod that has the volume's epoch, or takes it over. It returns nil until
// the replicas on all nodes that live have started.
func (c *cluster) findTarget(v *v1alpha1.Volume, running []*corev1.Pod) (target *corev1.Pod) {
	for _, r := range v.Status.Replicas {
		if r.Node != c.dead && !slices.ContainsFunc(running, func(pod *corev1.Pod) bool { return pod.Labels[v1alpha1.LabelReplica] == r.ID }) {
			return nil
		}
	}
	for _, pod := range running {
		switch {
		case pod.Labels[v1alpha1.LabelRole] != v1alpha1.RoleTarget:
		case !c.served[pod.UID]:
			return pod
		case pod.Name == v.Status.Target.Pod:
			target = pod
		}
	}
	return target
}

func attachmentID(v *v1alpha1.Volume) string {
	return ptr.Deref(v.Spec.Attachment, v1alpha1.VolumeAttachment{}).ID
}

func (c *cluster) replicaState(r v1alpha1.VolumeReplica) string {
	if r.Node == c.dead {
		return v1alpha1.ReplicaOffline
	}
	return v1alpha1.ReplicaInSync
}

func (c *cluster) hasReported(v *v1alpha1.Volume, target *corev1.Pod) bool {
	return v.Status.Target.Pod == target.Name && v.Status.Target.Attachment == attachmentID(v) &&
		!slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.State != c.replicaState(r) })
}

// describe writes the status of a target that serves, with as many conditions as a real one has.
func (c *cluster) describe(v *v1alpha1.Volume, target *corev1.Pod) *v1alpha1.Volume {
	st := &v.Status
	if st.Target.Pod != target.Name {
		st.Epoch++
	}
	st.State, st.Initialized, st.Size = v1alpha1.VolumeHealthy, true, &v.Spec.Size
	st.Target.Pod, st.Target.Node, st.Target.Attachment = target.Name, target.Spec.NodeName, attachmentID(v)
	healthy := members.AllInSync()
	for i := range st.Replicas {
		if st.Replicas[i].State = c.replicaState(st.Replicas[i]); st.Replicas[i].Node == c.dead {
			st.State, healthy.Status, healthy.Reason = v1alpha1.VolumeDegraded, metav1.ConditionFalse, "ReplicaOffline"
		}
	}
	meta.SetStatusCondition(&st.Conditions, healthy)
	for _, name := range []string{v1alpha1.ConditionServing, v1alpha1.ConditionIntact, v1alpha1.ConditionSettled, v1alpha1.ConditionResized, v1alpha1.ConditionPrefix} {
		meta.SetStatusCondition(&st.Conditions, metav1.Condition{Type: name, Status: metav1.ConditionTrue, Reason: name, Message: "a stand-in plays the target"})
	}
	return v
}

// stepPools reports the extents of all replicas.
func (c *cluster) stepPools() {
	extents := map[string]int64{}
	for _, v := range list(c, &v1alpha1.VolumeList{}).Items {
		for _, r := range v.Status.Replicas {
			extents[r.Node]++
		}
	}
	pool := list(c, &v1alpha1.StoragePoolList{}).Items[0].DeepCopy()
	before := pool.Status.Nodes
	pool.Status.Nodes = nil
	bytes := func(n int64) resource.Quantity { return *resource.NewQuantity(n, resource.BinarySI) }
	for _, node := range slices.Sorted(slices.Values(c.nodes)) {
		promised := extents[node] * placement.Extent(claimSize)
		pool.Status.Nodes = append(pool.Status.Nodes, v1alpha1.PoolNode{Name: node, Ready: true, Handles: true, Extents: int32(extents[node]),
			Capacity: bytes(poolSize), Free: bytes(poolSize - c.written), Promised: bytes(promised), Available: bytes(poolSize - promised)})
	}
	if !equality.Semantic.DeepEqual(before, pool.Status.Nodes) {
		_ = c.api.Status().Update(c.Context(), pool)
	}
}

func (c *cluster) countVolumes(is func(*v1alpha1.Volume) bool) (n int) {
	for _, v := range list(c, &v1alpha1.VolumeList{}).Items {
		if is(&v) {
			n++
		}
	}
	return n
}

// awaitServing waits until n volumes serve from nodes that live, and their claims are bound.
func (c *cluster) awaitServing(n int) {
	c.Helper()
	c.await("volumes that serve", n, func() int {
		return c.countVolumes(func(v *v1alpha1.Volume) bool {
			return meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionServing) && v.Status.Target.Node != c.dead && v.Status.Provisioning == ""
		})
	})
}

// awaitAvailable waits until Kubernetes has nothing more to report about Deployments.
func (c *cluster) awaitAvailable() {
	c.Helper()
	c.await("available Deployments", len(list(c, &appsv1.DeploymentList{}).Items), func() int {
		return len(slices.DeleteFunc(list(c, &appsv1.DeploymentList{}).Items, func(d appsv1.Deployment) bool { return d.Status.AvailableReplicas == 0 }))
	})
}
