package volume

import (
	"fmt"
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// With locality strict, the PersistentVolume keeps pods on one node, and so the replica never
// leaves that node. It is the only copy, so it holds a drain until a pause is accepted. The target
// is not pinned: the pod needs it to unmount while the node is drained.

// selectSites returns the sites on the node and in the pool that a demand names.
func (d Demand) selectSites(all []Site) ([]Site, error) {
	if d.Node == "" {
		return all, nil
	}
	all = slices.DeleteFunc(all, func(s Site) bool { return s.Node != d.Node || d.Pool != "" && s.Pool != d.Pool })
	if len(all) > 0 {
		return all, nil
	}
	next := "add the node to a pool"
	if d.Pool == "" {
		next = "the volume has locality strict, so bring that node back, or delete the claim and its pod to start with an empty volume"
	}
	return nil, &Unplaced{ReasonMoreReplicasThanNodes, fmt.Sprintf("volume %s needs node %s, which is in none of its pools; %s", d.Volume, d.Node, next)}
}

// acceptsPause reports whether the volume's I/O may stop for a drain of a node.
func (p *pass) acceptsPause(node string) bool {
	return named(p.Volume, v1alpha1.AnnotationAllowPause, node) && !p.isUsedOnPinnedNode(node)
}

// isUsedOnPinnedNode reports whether a pod on that node still has to write back its data.
func (p *pass) isUsedOnPinnedNode(node string) bool {
	a := p.Volume.Spec.Attachment
	used := a != nil && a.Node == node || p.Volume.Spec.Writers.On(node) != nil
	return p.Volume.PinnedNode() == node && used
}

// explainPinnedHold says why the replica of a strict volume cannot be evicted.
func (p *pass) explainPinnedHold(r *v1alpha1.VolumeReplica) (reason, message string) {
	if named(p.Volume, v1alpha1.AnnotationAllowPause, r.Node) {
		return reasonIOWaits, fmt.Sprintf("replica %s on %s leaves when the pod that uses the volume has ended", r.ID, r.Node)
	}
	return v1alpha1.ReasonNoRoom, fmt.Sprintf("replica %s on %s is the only copy, and locality strict keeps it on that node%s", r.ID, r.Node, p.acceptPause(r.Node))
}
