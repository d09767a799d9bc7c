package moves

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// FollowAfter is how long a volume must be attached to a node before a replica follows.
const FollowAfter = 10 * time.Minute

// LacksLocalReplica reports whether a volume should have a replica on its attached node, and has none.
func LacksLocalReplica(v *v1alpha1.Volume) bool {
	a := v.Spec.Attachment
	return v.Spec.Locality == v1alpha1.LocalityReplica && a != nil && !HasReplicaOn(v, a.Node)
}

// WhyNotLocal explains what a volume waits for of which LacksLocalReplica is true.
func WhyNotLocal(c *Cluster, v *v1alpha1.Volume) string {
	_, why := newSurvey(c).follow(v)
	return cmp.Or(why, "it waits for its turn to move")
}

// follow returns the move that gives the attached node a replica, or why there is none now.
func (s *survey) follow(v *v1alpha1.Volume) (m Move, whyNot string) {
	a, seen := v.Spec.Attachment, v.Status.Locality
	pool := s.choosePool(v, a.Node)
	if why := s.whyStays(v); why != "" {
		return Move{}, why
	}
	if pool == nil {
		return Move{}, "the node has no room in the volume's pools, or takes no replicas now"
	}
	zone := pool.sites[a.Node].zone
	free := slices.DeleteFunc(slices.Clone(v.Status.Replicas), func(r v1alpha1.VolumeReplica) bool { return !KeepsZones(v, r, zone) })
	if len(free) == 0 {
		return Move{}, "a move to that node would take a replica from a zone that needs it"
	}
	if seen == nil || seen.Attachment != a.ID || s.Now.Sub(seen.Since.Time) < FollowAfter {
		return Move{}, fmt.Sprintf("one follows when the volume has been attached there for %.0f minutes", FollowAfter.Minutes())
	}
	r := slices.MaxFunc(free, func(x, y v1alpha1.VolumeReplica) int {
		return cmp.Or(countInZone(v, x.Zone)-countInZone(v, y.Zone), cmp.Compare(s.usageAt(x), s.usageAt(y)))
	})
	return Move{Volume: v.Name, Replica: r.ID, From: r.Node, To: a.Node, Pool: pool.Name, Reason: v1alpha1.MoveForLocality, Bytes: copySize(v)}, ""
}

// choosePool returns the pool with most room for a volume on a node, or nil.
func (s *survey) choosePool(v *v1alpha1.Volume, node string) (best *poolSurvey) {
	room := func(p *poolSurvey) int64 { return p.sites[node].bestDisk().available }
	for i := range s.Pools {
		p := s.pools[s.Pools[i].Name]
		if at := p.sites[node]; at == nil || !at.accepts(copySize(v)) || !placement.MayUse(&v.Spec, p.StoragePool) {
			continue
		}
		if best == nil || room(p) > room(best) {
			best = p
		}
	}
	return best
}

// usageAt counts a place that takes no replicas as full.
func (s *survey) usageAt(r v1alpha1.VolumeReplica) float64 {
	if at := s.siteOf(r); at != nil {
		return at.usage()
	}
	return 1
}
