package volume

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
)

// trustIntactAfter is how long the condition Intact must have been True. A new target reports
// damage only after it has tried for some seconds to repair it.
const trustIntactAfter = 30 * time.Second

// keepsExtent reports whether the extent of a replica that has left must not be deleted yet.
func (p *pass) keepsExtent(r v1alpha1.VolumeReplica) bool {
	if !members.Left(p.want, r) || r.Releasing || r.Leaving == LeavingNotBuilt {
		return false
	}
	if named(p.Volume, v1alpha1.AnnotationDiscard, r.ID) || p.poolOf(r).GivenUp(r.Disk) || p.node(r.Node) == nil {
		return false
	}
	if members.MayHaveLastCopy(p.wantedVolume(), r) {
		return true
	}
	intact := meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionIntact)
	return intact != nil && !p.passed(intact.LastTransitionTime.Time, trustIntactAfter)
}

// holdsData reports whether a replica is part of the volume, or its extent is kept.
func (p *pass) holdsData(r v1alpha1.VolumeReplica) bool {
	return !members.Left(p.want, r) || p.keepsExtent(r)
}
