package resources

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/nodes"
)

// PriorityCritical is Kubernetes' class for what a node cannot do without. The
// kubelet (1.34) never evicts its pods when the node runs short of something,
// starts them even then, has the kernel kill them last (oom_score_adj -997), and
// at a graceful shutdown ends them only when the applications have ended and
// their volumes are unpublished. No class that an installation makes is as high:
// the kubelet's limit is 2,000,000,000, that of an own class half as much.
const PriorityCritical = "system-node-critical"

// selectLinux is the node selector of every pod. A Windows node need not have a taint.
func selectLinux() map[string]string {
	return map[string]string{corev1.LabelOSStable: string(corev1.Linux)}
}

// Tolerating is s for pods of volumes with replicas in these pools.
func (s Settings) Tolerating(pools ...v1alpha1.StoragePool) Settings {
	all := slices.Clone(ptr.Deref(s.VolumeTolerations, nil))
	for _, p := range pools {
		all = append(all, ptr.Deref(p.Spec.Tolerations, nil)...)
	}
	slices.SortFunc(all, func(a, b v1alpha1.Toleration) int { // another order would be another pod
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Operator, b.Operator), cmp.Compare(a.Value, b.Value), cmp.Compare(a.Effect, b.Effect))
	})
	sorted := slices.Compact(all)
	s.VolumeTolerations = &sorted
	return s
}

// tolerations are a pod's own and those that were asked for, in this order: the
// first one that matches a taint says how long a pod stays.
func (s Settings) tolerations(own []corev1.Toleration) []corev1.Toleration {
	return append(own, nodes.Tolerations(ptr.Deref(s.VolumeTolerations, nil))...)
}
