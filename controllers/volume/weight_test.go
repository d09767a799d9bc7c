package volume

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/placement"
)

func TestResizePods(t *testing.T) {
	for name, c := range map[string]struct {
		busy, oldKubelet bool
		request          string
		free             int64 // on node0, which has the target and a replica
		want             string
	}{
		"idle":           {request: "10m", free: 80, want: "map[]"},
		"busy":           {busy: true, request: "10m", free: 80, want: "map[node0:[50 50] node1:[50] node2:[50]]"},
		"room for one":   {busy: true, request: "10m", free: 79, want: "map[node0:[50] node1:[50] node2:[50]]"},
		"raised":         {busy: true, request: "50m", want: "map[]"},
		"idle again":     {request: "50m", want: "map[node0:[10 10] node1:[10] node2:[10]]"},
		"set by another": {request: "200m", want: "map[]"},
		"an old kubelet": {busy: true, oldKubelet: true, request: "10m", free: 80, want: "map[]"},
	} {
		b := newBench(t)
		b.serve()
		b.s.Nodes[0].Status.Allocatable = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}
		b.s.Room.Loads = map[string]placement.Requests{"node0": {MilliCPU: 1000 - c.free}}
		if c.busy {
			meta.SetStatusCondition(&b.s.Volume.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionBusy, Status: metav1.ConditionTrue, Reason: "ManyRequests"})
		}
		for i := range b.s.Pods {
			pod, has := &b.s.Pods[i], corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(c.request)}}
			pod.Spec.Containers, pod.Status.Phase = []corev1.Container{{Resources: has}}, corev1.PodRunning
			if !c.oldKubelet {
				pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Resources: &has}}
			}
		}
		plan, _ := b.pass()
		got := map[string][]int64{}
		for _, x := range plan.resizes {
			got[x.pod.Spec.NodeName] = append(got[x.pod.Spec.NodeName], x.milliCPU)
		}
		if fmt.Sprint(got) != c.want || len(plan.roomOn) < len(plan.resizes) {
			t.Errorf("%s: %v, with the room on %v", name, got, plan.roomOn)
		}
	}
}
