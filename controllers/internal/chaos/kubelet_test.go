package chaos

import (
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// process is the container of a target, a replica, a share or a drain guard.
type process struct {
	pod     *corev1.Pod
	node    *node
	size    int64 // of its volume
	ended   bool
	hostKey string       // that a target or a share has read at its start
	target  *leader      // nil for the others
	server  *shareServer // the same for a share

	// Only for a replica:
	mount   keyMount
	format  format    // of its extent
	exitsAt time.Time // zero unless it lacks its key
}

func (p *process) stop() {
	if p.target.stop(); p.server != nil {
		p.server.stop()
	}
}

// trouble keeps the new pods of a replica from working for a while.
type trouble struct {
	phase corev1.PodPhase // Pending: the image is pulled. Running: the container crashes.
	until time.Time
}

func readyNode(name string) *corev1.Node {
	room := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("64"), corev1.ResourceMemory: resource.MustParse("256Gi"), corev1.ResourcePods: resource.MustParse("110")}
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name, corev1.LabelOSStable: "linux"}},
		Status: corev1.NodeStatus{Capacity: room, Allocatable: room,
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}}},
	}
}

// stepKubelets starts and stops the containers of all nodes. A write that fails is repeated in the next step.
func (w *world) stepKubelets() {
	running := map[types.UID]*process{}
	for _, pod := range list(w, &corev1.PodList{}).Items {
		n := w.node(pod.Spec.NodeName)
		switch {
		case pod.Spec.NodeName == "":
		case n == nil || pod.DeletionTimestamp != nil:
			w.finishPod(&pod)
		default:
			if p := w.runPod(&pod, n); p != nil {
				running[pod.UID] = p
			}
		}
	}
	for uid, p := range w.processes {
		if p.ended = running[uid] != p; p.ended {
			p.stop()
		}
	}
	w.processes = running
}

func (w *world) finishPod(pod *corev1.Pod) {
	w.reportPod(pod, corev1.PodFailed, false)
	if pod.DeletionGracePeriodSeconds == nil || *pod.DeletionGracePeriodSeconds > 0 {
		_ = w.api.Delete(w.Context(), pod, client.GracePeriodSeconds(0), client.Preconditions{UID: &pod.UID})
	}
}

// startProcess starts the pod's container. previous is nil the first time.
func (w *world) startProcess(pod *corev1.Pod, n *node, previous *process) *process {
	p := &process{node: n, size: claimSize}
	if previous != nil {
		p.mount = previous.mount
	}
	if v := new(v1alpha1.Volume); w.find("", pod.Labels[v1alpha1.LabelVolume], v) {
		p.size = v.CurrentSize()
	}
	if pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleTarget {
		p.hostKey = w.hostKey(pod.Labels[v1alpha1.LabelVolume])
		p.target = w.newLeader(pod, p)
	}
	if pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleShare {
		p.hostKey, p.server = w.hostKey(pod.Labels[v1alpha1.LabelVolume]), w.newServer(pod)
	}
	return p
}

// runPod returns the pod's process, nil while it does not run.
func (w *world) runPod(pod *corev1.Pod, n *node) *process {
	p := w.processes[pod.UID]
	if p == nil || p.ended {
		t := w.troubles[pod.Labels[v1alpha1.LabelVolume]+"-rep-"+pod.Labels[v1alpha1.LabelReplica]]
		if time.Now().Before(t.until) {
			w.reportPod(pod, t.phase, false)
			return nil
		}
		isShare := pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleShare
		if !w.mountable(pod, n) || isShare && !w.hasDisk(pod) {
			w.reportPod(pod, pod.Status.Phase, false)
			return nil
		}
		p = w.startProcess(pod, n, p)
	}
	p.pod = pod
	if pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleReplica {
		w.stepReplica(p)
	}
	waits := p.target != nil && !p.target.serving && !p.target.standsBy()
	w.reportPod(pod, corev1.PodRunning, !waits && !p.isLockedOut())
	return p
}

func (w *world) mountable(pod *corev1.Pod, n *node) bool {
	return !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		if v.HostPath != nil {
			_, err := os.Stat(n.hostPath(v.HostPath.Path))
			return err != nil
		}
		required := v.Secret != nil && !ptr.Deref(v.Secret.Optional, false)
		return required && !w.find(pod.Namespace, v.Secret.SecretName, &corev1.Secret{})
	})
}

func (w *world) hostKey(volume string) string {
	var s corev1.Secret
	w.find(v1alpha1.Namespace, v1alpha1.AuthSecretName(volume), &s)
	return string(s.Data[v1alpha1.KeyDHCHAPHost])
}

func (w *world) reportPod(pod *corev1.Pod, phase corev1.PodPhase, ready bool) {
	if pod.Status.Phase == phase && podReady(pod) == ready {
		return
	}
	c := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.Now()}
	if ready {
		c.Status = corev1.ConditionTrue
	}
	next := pod.DeepCopy()
	next.Status.Phase, next.Status.Conditions = phase, []corev1.PodCondition{c}
	_ = w.api.Status().Update(w.Context(), next)
}

func podReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// dial returns the process that a new connection to an address reaches, nil if there is none.
// A connection that exists outlives its Service.
func (w *world) dial(address string) *process {
	host, port, _ := net.SplitHostPort(address)
	for _, svc := range list(w, &corev1.ServiceList{}, client.UnsafeDisableDeepCopy).Items {
		i := slices.IndexFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return strconv.Itoa(int(p.Port)) == port })
		if svc.Spec.ClusterIP != host || i < 0 || len(svc.Spec.Selector) == 0 {
			continue
		}
		for _, p := range w.processes {
			selected := labels.SelectorFromSet(svc.Spec.Selector).Matches(labels.Set(p.pod.Labels))
			published := podReady(p.pod) || svc.Spec.PublishNotReadyAddresses
			if selected && published && svc.Spec.Ports[i].TargetPort.String() == p.pod.Spec.Containers[0].Ports[0].Name {
				return p
			}
		}
	}
	return nil
}
