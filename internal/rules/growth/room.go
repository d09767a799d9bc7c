package growth

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// Expansion is a size that the claim of a volume asks for.
type Expansion struct {
	Volume *v1alpha1.Volume
	Size   int64
}

// need is what each replica must still reserve.
func (e Expansion) need() int64 {
	const largest = 1 << 60 // a claim can ask for any size, and the extent of more would overflow
	return max(0, placement.Extent(min(e.Size, largest))-placement.Extent(e.Volume.CurrentSize()))
}

// replicas returns those that must make room.
func (e Expansion) replicas() []v1alpha1.VolumeReplica {
	status := &e.Volume.Status
	return slices.DeleteFunc(slices.Clone(status.Replicas), func(r v1alpha1.VolumeReplica) bool { return r.Released || members.Left(status, r) })
}

// CheckRoom returns the condition that says why an expansion would fail now, or nil. others are the
// expansions in progress, whose space the pools may not have reserved yet.
//
// A claim cannot take a request back entirely, so it makes none that is bound to fail. The CSI
// controller and the IO containers check again.
func CheckRoom(e Expansion, pools []v1alpha1.StoragePool, others []Expansion) *metav1.Condition {
	for _, r := range e.replicas() {
		available, ready := findAvailable(pools, r)
		connected := r.State == v1alpha1.ReplicaInSync || r.State == v1alpha1.ReplicaCatchingUp || r.State == v1alpha1.ReplicaRebuilding
		if !ready || !connected {
			return blocked(v1alpha1.ReasonReplicaUnavailable,
				"the claim cannot grow to %s while replica %s or its pool %s is unavailable on node %s; bring it back, or replace the replica", formatSize(e.Size), r.ID, r.Pool, r.Node)
		}
		if need := e.need(); need > 0 && need > available-sumNeeds(others, r, available) {
			return blocked(v1alpha1.ReasonPoolFull,
				"the claim cannot grow to %s: replica %s needs %dMi more than it has, and pool %s lacks that on node %s; add space there, move the replica, or choose a smaller step with the claim's annotation %s",
				formatSize(e.Size), r.ID, (need+mib-1)/mib, r.Pool, r.Node, v1alpha1.AnnotationGrowBy)
		}
	}
	return nil
}

// findAvailable returns the space that a replica's pool can still reserve on its node and disk.
func findAvailable(pools []v1alpha1.StoragePool, r v1alpha1.VolumeReplica) (bytes int64, ready bool) {
	for i := range pools {
		nodes := pools[i].Status.Nodes
		if pools[i].Name != r.Pool {
			continue
		}
		if j := slices.IndexFunc(nodes, func(n v1alpha1.PoolNode) bool { return n.Name == r.Node }); j >= 0 {
			n := nodes[j].On(r.Disk)
			return n.Available.Value(), n.Ready
		}
	}
	return 0, false
}

// sumNeeds is what expansions will take of the space that is available at a replica's place. One
// that does not fit there takes nothing, so a mistyped request does not hold up its neighbours.
func sumNeeds(expansions []Expansion, at v1alpha1.VolumeReplica, available int64) (sum int64) {
	shares := func(r v1alpha1.VolumeReplica) bool {
		return r.Node == at.Node && r.Pool == at.Pool && r.Disk == at.Disk
	}
	for _, e := range expansions {
		if need := e.need(); need <= available && slices.ContainsFunc(e.replicas(), shares) {
			sum += need
		}
	}
	return sum
}
