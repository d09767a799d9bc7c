package volume

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/moves"
)

// diskPatience is spec.replaceAfter for a disk, when the volume has none.
const diskPatience = 10 * time.Minute

// poolOf returns an empty pool when that of the replica does not exist.
func (p *pass) poolOf(r v1alpha1.VolumeReplica) *v1alpha1.StoragePool {
	if i := slices.IndexFunc(p.Pools, func(pool v1alpha1.StoragePool) bool { return pool.Name == r.Pool }); i >= 0 {
		return &p.Pools[i]
	}
	return new(v1alpha1.StoragePool)
}

// diskLost reports whether it is time to replace a replica because of its disk.
func (p *pass) diskLost(r v1alpha1.VolumeReplica) bool {
	e, _ := poolNode(p.poolOf(r), r.Node)
	d, reported := e.Disk(r.Disk)
	if !reported {
		return p.poolOf(r).GivenUp(r.Disk)
	}
	after := ptr.Deref(p.Volume.Spec.ReplaceAfter, metav1.Duration{Duration: diskPatience})
	return d.Lost() && d.Since != nil && p.passed(d.Since.Time, after.Duration)
}

// mover returns the replica that should move now, or "". Unlike a lost replica, it stays until the
// volume is complete without it, so a move never reduces redundancy.
func (p *pass) mover() string {
	if p.want.Moving() {
		return p.want.Move.Replica
	}
	return p.findMisplaced()
}

// activeMover is mover, but without a requested move that has not begun.
func (p *pass) activeMover() string {
	if p.want.Moving() && p.want.Move.Replacement == "" {
		return p.findMisplaced()
	}
	return p.mover()
}

// retireMover lets the replica leave whose copy is complete.
func (p *pass) retireMover(id string) {
	p.markLeaving([]string{id}, nil, map[string]string{id: LeavingMoved}, 1)
	if m := p.want.Move; p.want.Moving() && m.Replacement != "" {
		m.Ended = new(metav1.NewTime(p.Now))
	}
}

// findMisplaced returns the next replica that must leave its disk, node or pool, or "". A move
// within a node finishes first. Next is a replica that is not in sync, because it would delay the
// others.
func (p *pass) findMisplaced() string {
	var all []*v1alpha1.VolumeReplica
	for _, r := range p.want.Replicas {
		if r.Leaving == LeavingMoved && members.Votes(p.want, r) {
			return ""
		}
		if moves.IsMisplaced(p.Volume, r, p.poolOf(r)) && r.Leaving == "" && p.lost(r) == "" {
			all = append(all, &r)
		}
	}
	if all == nil {
		return ""
	}
	return slices.MinFunc(all, func(a, b *v1alpha1.VolumeReplica) int {
		return cmp.Or(first(p.sharesNode(a), p.sharesNode(b)), first(a.State != v1alpha1.ReplicaInSync, b.State != v1alpha1.ReplicaInSync))
	}).ID
}

// countNodesInSync counts the nodes on which one of these replicas stays, votes and is in sync.
func (p *pass) countNodesInSync(ids []string) int {
	on := map[string]bool{}
	for _, id := range ids {
		if r := p.replica(id); r.Leaving == "" && r.State == v1alpha1.ReplicaInSync && members.Votes(p.want, *r) {
			on[r.Node] = true
		}
	}
	return len(on)
}

// sharesNode reports whether another replica stays on the node of r, as during a move.
func (p *pass) sharesNode(r *v1alpha1.VolumeReplica) bool {
	return slices.ContainsFunc(p.want.Replicas, func(o v1alpha1.VolumeReplica) bool { return o.ID != r.ID && o.Node == r.Node && o.Leaving == "" })
}
