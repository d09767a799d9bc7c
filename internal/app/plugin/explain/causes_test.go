package explain

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// TestFirstCause: what the node or Kubernetes knows comes before the replica's own error.
func TestFirstCause(t *testing.T) {
	for want, spoil := range map[string]func(*world){
		"file system of StoragePool default is full": func(w *world) { w.pool.Status.Nodes[0].Free = resource.MustParse("1Mi") },
		"disk /dev/d is full": func(w *world) {
			w.volume.Status.Replicas[0].Disk = "d"
			w.pool.Status.Nodes[0].Disks = &[]v1alpha1.PoolDisk{{ID: "d", Device: "/dev/d", State: v1alpha1.DiskReady, Capacity: resource.MustParse("1Gi")}}
		},
		"Evicted: The node was low on resource: memory": func(w *world) {
			w.reps[0].Status = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted", Message: "The node was low on resource: memory."}
		},
		"ran out of memory": func(w *world) {
			w.reps[0].Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "OOMKilled"}}}}
		},
		"FailedMount: hostPath type check failed": func(w *world) {
			w.reps[0].Status = corev1.PodStatus{Phase: corev1.PodPending}
			e := event("e", "Pod", w.reps[0].Name, corev1.Event{Type: corev1.EventTypeWarning, Source: corev1.EventSource{Component: "kubelet"},
				Reason: "FailedMount", Message: "hostPath type check failed"})
			e.Namespace = "cask-system"
			w.events = append(w.events, e)
		},
		"exceeded quota": func(w *world) {
			w.reps = w.reps[1:]
			w.volume.Status.Conditions = append(w.volume.Status.Conditions,
				metav1.Condition{Type: v1alpha1.ConditionPodsReady, Status: metav1.ConditionFalse, Reason: "PodRefused", Message: "exceeded quota"})
		},
	} {
		w := healthy()
		r := &w.volume.Status.Replicas[0]
		r.State, r.Reason, r.Message = v1alpha1.ReplicaFailed, "IOError", "pool is suspended after failed writes"
		spoil(w)
		f, err := Gather(t.Context(), fakeClient(t, w.objects()...), Name{Namespace: "shop", Name: "data", System: "cask-system"})
		if err != nil {
			t.Fatal(err)
		}
		if found := Findings(f); len(found) != 1 || !strings.Contains(found[0].Problem, want) {
			t.Errorf("found %+v, want %q", found, want)
		}
	}
}

// During an update, the newest target pod is not the one that serves.
func TestNewTargetCannotStart(t *testing.T) {
	next := pod("pvc-1-ctrl-new", v1alpha1.RoleTarget, "")
	next.CreationTimestamp = metav1.NewTime(now)
	next.Status = corev1.PodStatus{Phase: corev1.PodPending, ContainerStatuses: []corev1.ContainerStatus{
		{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}}}}
	f, err := Gather(t.Context(), fakeClient(t, append(healthy().objects(), next)...), Name{Namespace: "shop", Name: "data", System: "cask-system"})
	if err != nil {
		t.Fatal(err)
	}
	if got := f.targetPod().Name; got != "pvc-1-ctrl-x" {
		t.Errorf("the target is said to be %s", got)
	}
	const want = "The target pod pvc-1-ctrl-x still serves, but its successor pvc-1-ctrl-new cannot start: ImagePullBackOff"
	if found := Findings(f); len(found) != 1 || !strings.Contains(found[0].Problem, want) {
		t.Errorf("found %+v, want %q", found, want)
	}
}
