package explain

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
)

// Facts is what the API server knows about one volume.
type Facts struct {
	Now       time.Time
	System    string                        // the namespace of Cask's own pods
	Claim     *corev1.PersistentVolumeClaim // nil when none uses the volume
	Class     *storagev1.StorageClass       // of Claim; nil when it does not exist
	PV        *corev1.PersistentVolume      // nil when not made, or gone
	Volume    *v1alpha1.Volume              // nil when not made, or gone
	Consumers []corev1.Pod                  // pods that name Claim
	Pods      []corev1.Pod                  // of the target, the replicas and the share
	Nodes     []corev1.Node
	Pools     []v1alpha1.StoragePool
	Events    []corev1.Event // about Claim, PV and Volume, oldest first

	VolumeBackups []v1alpha1.Backup     // that this cluster has taken of Volume, newest first
	Replication   *v1alpha1.Replication // that Claim belongs to; nil when there is none

	Drills []v1alpha1.ProtectionPolicy // those that restore the backups of Claim in drills

	PodWarnings map[string]corev1.Event // the newest about each of Pods that is pending, by its name

	Paths       map[string]attachments.Attachment // by node; only those that their nodes have reported
	HostPaths   map[string]attachments.Attachment // the same for writers and clients
	RetiredPods []corev1.Pod                      // outdated attach pods that still serve the volume

	OutsideServices []corev1.Service // by which machines outside the cluster reach a share
}

func (f *Facts) node(name string) *corev1.Node {
	for i := range f.Nodes {
		if f.Nodes[i].Name == name {
			return &f.Nodes[i]
		}
	}
	return nil
}

// poolNode is a node's entry in a pool, nil when there is none.
func (f *Facts) poolNode(r v1alpha1.VolumeReplica) *v1alpha1.PoolNode {
	for _, p := range f.Pools {
		for i := range p.Status.Nodes {
			if p.Name == r.Pool && p.Status.Nodes[i].Name == r.Node {
				return &p.Status.Nodes[i]
			}
		}
	}
	return nil
}

// pod is the newest pod with all of these labels, nil when there is none.
func (f *Facts) pod(labels map[string]string) *corev1.Pod {
	var found *corev1.Pod
	for i := range f.Pods {
		p := &f.Pods[i]
		match := true
		for k, v := range labels {
			match = match && p.Labels[k] == v
		}
		if match && (found == nil || found.CreationTimestamp.Before(&p.CreationTimestamp)) {
			found = p
		}
	}
	return found
}

// targetPod is the pod that the status names while it is ready, and otherwise the newest.
func (f *Facts) targetPod() *corev1.Pod {
	for i := range f.Pods {
		if p := &f.Pods[i]; p.Name == f.Volume.Status.Target.Pod && podReady(p) && p.DeletionTimestamp == nil {
			return p
		}
	}
	return f.pod(map[string]string{v1alpha1.LabelRole: v1alpha1.RoleTarget})
}

func (f *Facts) replicaPod(id string) *corev1.Pod {
	return f.pod(map[string]string{v1alpha1.LabelRole: v1alpha1.RoleReplica, v1alpha1.LabelReplica: id})
}

// notReadySince is when a node stopped being ready; zero while it is.
func notReadySince(n *corev1.Node) (since time.Time, notReady bool) {
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady {
			return c.LastTransitionTime.Time, c.Status != corev1.ConditionTrue
		}
	}
	return time.Time{}, true
}
