package nodefailure

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	schedulingv1 "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// consumer is a pod on the node that uses Cask volumes.
type consumer struct {
	pod       *corev1.Pod
	volumes   []string // ours, by handle
	others    []string // what else it can write to, by the names in its spec
	whyPinned string   // why it cannot move; empty when it can
}

// listConsumers returns the pods that use Cask volumes and have not terminated.
func (s *State) listConsumers() []consumer {
	claims := s.mapClaimsToVolumes()
	var all []consumer
	for i := range s.Pods {
		p := &s.Pods[i]
		if p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed {
			continue
		}
		u := consumer{pod: p}
		for _, v := range p.Spec.Volumes {
			if name, ok := claims[p.Namespace+"/"+pv.ClaimOf(p, v)]; ok {
				u.volumes = append(u.volumes, name)
			} else if !isPodLocal(v) && canWriteTo(p, v.Name) {
				u.others = append(u.others, v.Name)
			}
		}
		if len(u.volumes) > 0 {
			u.whyPinned = s.whyPodCannotMove(u)
			all = append(all, u)
		}
	}
	return all
}

// mapClaimsToVolumes maps the namespace/name of each claim to its volume handle.
func (s *State) mapClaimsToVolumes() map[string]string {
	claims := map[string]string{}
	for i := range s.PVs {
		if volume, claim := handleOf(&s.PVs[i]), s.PVs[i].Spec.ClaimRef; volume != "" && claim != nil {
			claims[claim.Namespace+"/"+claim.Name] = volume
		}
	}
	return claims
}

// isPodLocal reports whether the kubelet creates a volume for one pod only, so that no other pod
// sees what is written there.
func isPodLocal(v corev1.Volume) bool {
	return v.EmptyDir != nil || v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil || v.Image != nil
}

// canWriteTo reports whether a container of the pod can write to one of its volumes.
func canWriteTo(p *corev1.Pod, volume string) bool {
	in := func(mounts []corev1.VolumeMount, devices []corev1.VolumeDevice) bool {
		return slices.ContainsFunc(mounts, func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly }) ||
			slices.ContainsFunc(devices, func(d corev1.VolumeDevice) bool { return d.Name == volume })
	}
	container := func(c corev1.Container) bool { return in(c.VolumeMounts, c.VolumeDevices) }
	return slices.ContainsFunc(p.Spec.InitContainers, container) || slices.ContainsFunc(p.Spec.Containers, container) ||
		slices.ContainsFunc(p.Spec.EphemeralContainers, func(c corev1.EphemeralContainer) bool { return in(c.VolumeMounts, c.VolumeDevices) })
}

// whyPodCannotMove says why a pod must stay on the node. It returns "" if the pod can move.
func (s *State) whyPodCannotMove(u consumer) string {
	name := u.pod.Namespace + "/" + u.pod.Name
	told := u.pod.DeletionTimestamp // its kubelet's time to end it is over then
	switch {
	case len(u.others) > 0:
		return fmt.Sprintf("pod %s can also write to %s, which Cask cannot fence", name, strings.Join(u.others, ", "))
	case s.kubeletResponds() && (told == nil || s.Now.Before(told.Add(s.Grace))):
		return fmt.Sprintf("the kubelet is running and stops pod %s itself", name)
	case told != nil:
		return ""
	case !isRecreatedElsewhere(u.pod):
		return fmt.Sprintf("no controller would start pod %s on another node; delete the pod to free its volumes", name)
	case !s.fitsAnotherNode(u.pod):
		return fmt.Sprintf("no other ready node is suitable for pod %s", name)
	}
	return ""
}

// isRecreatedElsewhere reports whether a controller can replace a deleted pod on another node.
func isRecreatedElsewhere(p *corev1.Pod) bool {
	c := metav1.GetControllerOf(p)
	return c != nil && c.Kind != "DaemonSet" && c.Kind != "Node"
}

// fitsAnotherNode reports whether another healthy node matches the pod's node affinity and
// tolerations.
func (s *State) fitsAnotherNode(p *corev1.Pod) bool {
	affinity := nodeaffinity.GetRequiredNodeAffinity(p)
	return slices.ContainsFunc(s.Nodes, func(n corev1.Node) bool {
		if !s.isHealthyPeer(n.Name) || n.Spec.Unschedulable {
			return false
		}
		matches, err := affinity.Match(&n)
		_, tainted := schedulingv1.FindMatchingUntoleratedTaint(logr.Discard(), n.Spec.Taints, p.Spec.Tolerations, func(t *corev1.Taint) bool {
			return t.Effect != corev1.TaintEffectPreferNoSchedule
		}, true) // a pod has the operators Lt and Gt only in a cluster that allows them
		return err == nil && matches && !tainted
	})
}

// listTargetPods returns the target pods on the node, by the name of their volume. A volume has
// two during an update.
func (s *State) listTargetPods() map[string][]corev1.Pod {
	targets := map[string][]corev1.Pod{}
	for i := range s.Pods {
		if p := &s.Pods[i]; p.Namespace == s.Namespace && p.Labels[v1alpha1.LabelRole] == v1alpha1.RoleTarget {
			volume := p.Labels[v1alpha1.LabelVolume]
			targets[volume] = append(targets[volume], *p)
		}
	}
	return targets
}
