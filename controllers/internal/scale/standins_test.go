package scale

import (
	"fmt"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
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
		case time.Since(since) > 2*waittest.Patience:
			c.Fatalf("%s: %d of %d", what, now, goal)
		}
		c.stepKubelets()
		c.stepTargets()
		c.stepPools()
		<-time.After(stepTime)
	}
}

// awaitSilence returns what the operator and the CSI controller have sent until they came to rest.
func (c *cluster) awaitSilence() cost {
	c.Helper()
	began := time.Now()
	c.await("seconds without a request", 2, func() int { return int(min(time.Since(began), c.traffic.silence()) / time.Second) })
	return c.traffic.take()
}

// claim creates claims, and provisions and binds each as soon as it is placed.
func (c *cluster) claim(n int) {
	for range n {
		c.claims++
		pvc := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: fmt.Sprint("data", c.claims)},
			Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{"storage": *resource.NewQuantity(claimSize, resource.BinarySI)}}}}
		c.must(c.api.Create(c.Context(), pvc))
		c.calls.Go(func() { // ends with the test's context
			if err := c.provision(pvc); err != nil && c.Context().Err() == nil {
				c.Errorf("claim %s: %v", pvc.Name, err)
			}
		})
	}
}

func (c *cluster) provision(pvc *corev1.PersistentVolumeClaim) error {
	name := "pvc-" + string(pvc.UID)
	_, err := c.csi.CreateVolume(c.Context(), &csi.CreateVolumeRequest{Name: name, CapacityRange: &csi.CapacityRange{RequiredBytes: claimSize},
		Parameters: map[string]string{"csi.storage.k8s.io/pvc/namespace": pvc.Namespace, "csi.storage.k8s.io/pvc/name": pvc.Name},
		VolumeCapabilities: []*csi.VolumeCapability{{
			AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
			AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER}}}})
	if err != nil {
		return err
	}
	pvc.Spec.VolumeName = name
	return c.api.Update(c.Context(), pvc)
}

// stepKubelets reports each scheduled pod as ready, and ends those that are deleted. A write that
// fails is repeated in the next step, as in all stand-ins.
func (c *cluster) stepKubelets() {
	for _, pod := range list(c, &corev1.PodList{}).Items {
		switch {
		case pod.Spec.NodeName == "" || pod.Spec.NodeName == c.dead:
		case pod.DeletionTimestamp != nil:
			_ = c.api.Delete(c.Context(), pod.DeepCopy(), client.GracePeriodSeconds(0))
		case pod.Status.Phase != corev1.PodRunning:
			next := pod.DeepCopy()
			next.Status.Phase = corev1.PodRunning
			next.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}}
			_ = c.api.Status().Update(c.Context(), next)
		}
	}
}

// stepTargets lets each new target take its epoch and report that it serves.
func (c *cluster) stepTargets() {
	for _, pod := range list(c, &corev1.PodList{}, client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleTarget}).Items {
		v := new(v1alpha1.Volume)
		c.must(c.cached.Get(c.Context(), client.ObjectKey{Name: pod.Labels[v1alpha1.LabelVolume]}, v))
		if pod.Status.Phase != corev1.PodRunning || pod.Spec.NodeName == c.dead || v.Status.Target.Pod == pod.Name {
			continue
		}
		v = v.DeepCopy()
		st := &v.Status
		st.Epoch++
		st.State, st.Initialized, st.Target.Pod, st.Target.Node = v1alpha1.VolumeHealthy, true, pod.Name, pod.Spec.NodeName
		for i := range st.Replicas {
			if st.Replicas[i].State = v1alpha1.ReplicaInSync; st.Replicas[i].Node == c.dead {
				st.Replicas[i].State, st.State = v1alpha1.ReplicaUnknown, v1alpha1.VolumeDegraded
			}
		}
		meta.SetStatusCondition(&st.Conditions, metav1.Condition{Type: v1alpha1.ConditionServing, Status: metav1.ConditionTrue, Reason: "Serving"})
		_ = c.api.Status().Update(c.Context(), v)
	}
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

// reportNode writes the condition Ready of a node.
func (c *cluster) reportNode(name string, ready corev1.ConditionStatus) {
	var n corev1.Node
	c.must(c.api.Get(c.Context(), client.ObjectKey{Name: name}, &n))
	condition := &n.Status.Conditions[0]
	if condition.LastHeartbeatTime = metav1.NewTime(time.Now().Add(time.Duration(c.written>>30) * time.Second)); condition.Status != ready {
		condition.Status, condition.LastTransitionTime = ready, metav1.Now()
	}
	c.must(c.api.Status().Update(c.Context(), &n))
}

// killNode does what Kubernetes does when a kubelet falls silent.
func (c *cluster) killNode(name string) {
	c.dead = name
	c.reportNode(name, corev1.ConditionUnknown)
	c.patch(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}, `{"spec":{"taints":[{"key":"node.kubernetes.io/unreachable","effect":"NoSchedule"}]}}`)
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
