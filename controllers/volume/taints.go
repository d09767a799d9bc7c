package volume

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/nodes"
)

// poolsInUse returns the pools of the volume's replicas. The target gets their tolerations:
// otherwise it could not run in a cluster that taints all its storage nodes.
func (p *pass) poolsInUse() []v1alpha1.StoragePool {
	return slices.DeleteFunc(slices.Clone(p.Pools), func(pool v1alpha1.StoragePool) bool {
		return !slices.ContainsFunc(p.inUse(), func(r v1alpha1.VolumeReplica) bool { return r.Pool == pool.Name })
	})
}

// describeTaint says which taint keeps a new pod of a replica off its node; empty if none does.
func (p *pass) describeTaint(r v1alpha1.VolumeReplica) string {
	n := p.node(r.Node)
	i := slices.IndexFunc(p.Pools, func(pool v1alpha1.StoragePool) bool { return pool.Name == r.Pool })
	if n == nil || i < 0 {
		return ""
	}
	closed := nodes.Closed(n, ptr.Deref(p.settings.Tolerating(p.Pools[i]).VolumeTolerations, nil))
	if closed == nil || closed.Reason != v1alpha1.ClosedTainted {
		return ""
	}
	return closed.Message
}

// reportTaint explains why a replica cannot start after its node was tainted. A pod that is
// already scheduled is not affected.
func (p *pass) reportTaint(r v1alpha1.VolumeReplica, pod *corev1.Pod) {
	taint := p.describeTaint(r)
	if taint == "" || pod != nil && pod.Spec.NodeName != "" {
		return
	}
	p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionFalse, v1alpha1.ReasonNodeTainted, fmt.Sprintf(
		"replica %[1]s cannot start: its node %[2]s %[3]s; remove the taint, add a toleration to StoragePool %[4]s, "+
			"or move the replica to another node with `kubectl annotate --overwrite volume %[5]s %[6]s=%[1]s`",
		r.ID, r.Node, taint, r.Pool, p.Volume.Name, v1alpha1.AnnotationReplace))
}
