package volume

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// A pod's CPU request is also its share of a node whose CPUs are all in use. The small request of an
// idle volume would make I/O slow there. So the pods of a busy volume are resized in place.
//
// A kubelet evicts other pods to resize a critical one. So a request is raised only where there is
// room, and by one pass at a time (allot.go).

// busyMilliCPU is the least request of each pod of a busy volume.
const busyMilliCPU = 50

// resize gives the only container of a pod another CPU request.
type resize struct {
	pod      *corev1.Pod
	milliCPU int64
}

func (p *pass) isBusy() bool {
	return meta.IsStatusConditionTrue(p.want.Conditions, v1alpha1.ConditionBusy) ||
		slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.State == v1alpha1.ReplicaRebuilding })
}

// resizePods plans the CPU requests of the target and the replicas.
func (p *pass) resizePods() {
	usual := map[string]int64{v1alpha1.RoleTarget: p.settings.TargetLimits.CPU.MilliValue(), v1alpha1.RoleReplica: p.settings.ReplicaLimits.CPU.MilliValue()}
	added := map[string]int64{} // by node
	for i := range p.Pods {
		pod := &p.Pods[i]
		want := usual[pod.Labels[v1alpha1.LabelRole]]
		if want == 0 || want >= busyMilliCPU || !canResize(pod) {
			continue
		}
		node, have := pod.Spec.NodeName, pod.Spec.Containers[0].Resources.Requests.Cpu().MilliValue()
		if p.isBusy() {
			want = busyMilliCPU
		}
		if have == want || have > busyMilliCPU { // a higher one is from earlier settings, or from someone else
			continue
		}
		if more := added[node] + want - have; p.requestRoom(node, placement.Requests{MilliCPU: more}) == "" {
			added[node] = max(0, more)
			p.plan.resizes = append(p.plan.resizes, resize{pod, want})
		}
	}
}

// canResize: only a kubelet that can resize containers reports their resources.
func canResize(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && pod.Status.Phase == corev1.PodRunning &&
		slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return c.Resources != nil })
}

// applyResizes only logs a failure: the volume works without them, and the next pass tries again.
func (r *Reconciler) applyResizes(ctx context.Context, resizes []resize) {
	for _, x := range resizes {
		patch := fmt.Appendf(nil, `{"spec":{"containers":[{"name":%q,"resources":{"requests":{"cpu":%q}}}]}}`,
			x.pod.Spec.Containers[0].Name, resource.NewMilliQuantity(x.milliCPU, resource.DecimalSI))
		err := r.Client.SubResource("resize").Patch(ctx, x.pod.DeepCopy(), client.RawPatch(types.StrategicMergePatchType, patch))
		if client.IgnoreNotFound(err) != nil {
			ctrl.LoggerFrom(ctx).Error(err, "change the CPU request", "pod", x.pod.Name)
		}
		delete(r.census.nodes, x.pod.Spec.NodeName)
	}
}
