package moves

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// retryAfter is how long a failed move keeps others away.
const retryAfter = time.Hour

// WhyUnsteady says why no move of a volume may begin now. It is empty if one may.
func WhyUnsteady(v *v1alpha1.Volume) string {
	st := &v.Status
	changes := func(r v1alpha1.VolumeReplica) bool { return r.Leaving != "" || !members.Votes(st, r) }
	switch {
	case v.DeletionTimestamp != nil:
		return "the volume is being deleted"
	case st.State != v1alpha1.VolumeHealthy && st.State != v1alpha1.VolumeAsleep, isDegraded(v),
		meta.IsStatusConditionFalse(st.Conditions, v1alpha1.ConditionIntact):
		return "the volume is not healthy"
	case len(st.Replicas) != int(v.Spec.Replicas), slices.ContainsFunc(st.Replicas, changes), st.Change != "":
		return "the volume's replicas are changing"
	case v.RollingBack():
		return "the volume is being rolled back"
	case meta.IsStatusConditionFalse(st.Conditions, v1alpha1.ConditionUpdated): // an older target would drop status.move
		return "the volume's pods are being updated"
	}
	return ""
}

// KeepsZones reports whether replica r may move to a node in zone. A volume that counts its quorum
// by zones keeps the number of replicas in each. Any other is never spread less evenly.
func KeepsZones(v *v1alpha1.Volume, r v1alpha1.VolumeReplica, zone string) bool {
	if r.Zone == zone {
		return true
	}
	return v.Spec.Zones == "" && zone != "" && countInZone(v, zone) < countInZone(v, r.Zone)
}

func countInZone(v *v1alpha1.Volume, zone string) (n int) {
	for _, r := range v.Status.Replicas {
		if r.Zone == zone {
			n++
		}
	}
	return n
}

// IsLocal reports whether a replica must stay where it is because of the volume's locality.
func IsLocal(v *v1alpha1.Volume, r v1alpha1.VolumeReplica) bool {
	switch {
	case v.Spec.Locality == v1alpha1.LocalityStrict:
		return true
	case v.Spec.Locality == v1alpha1.LocalityNone:
		return false
	case v.Spec.Attachment != nil:
		return r.Node == v.Spec.Attachment.Node
	case len(v.Spec.Writers) > 0:
		return v.Spec.Writers.On(r.Node) != nil
	}
	last := v.Status.Locality
	return v.Spec.Locality == v1alpha1.LocalityReplica && last != nil && r.Node == last.Node
}

// HasReplicaOn reports whether a node has a replica of the volume.
func HasReplicaOn(v *v1alpha1.Volume, node string) bool {
	return slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.Node == node })
}

// copySize is the space that a new replica needs. All replicas of a volume count with it, so
// that a move does not change the sum.
func copySize(v *v1alpha1.Volume) int64 {
	var reserved int64
	for _, r := range v.Status.Replicas {
		reserved = max(reserved, r.ReservedBytes)
	}
	return placement.Copy(placement.BaseExtent(v), reserved)
}

// isDegraded does not count the new replica of a move, which is behind for a while.
func isDegraded(v *v1alpha1.Volume) bool {
	st := &v.Status
	switch {
	case v.DeletionTimestamp != nil:
		return false
	case st.State == v1alpha1.VolumeAsleep: // the state hides what is missing
		return len(st.Replicas) < int(v.Spec.Replicas) || hasReplicaBehind(st)
	case st.State != v1alpha1.VolumeDegraded:
		return st.State == v1alpha1.VolumeSuspended
	}
	return !st.Moving() || st.Move.Replacement == "" || hasReplicaBehind(st)
}

func hasReplicaBehind(st *v1alpha1.VolumeStatus) bool {
	return slices.ContainsFunc(st.Replicas, func(r v1alpha1.VolumeReplica) bool {
		isCopy := st.Moving() && r.ID == st.Move.Replacement
		return !isCopy && !members.Left(st, r) && r.State != v1alpha1.ReplicaInSync
	})
}

func failedRecently(v *v1alpha1.Volume, now time.Time) bool {
	m := v.Status.Move
	return m != nil && m.Failed != "" && m.Ended != nil && now.Sub(m.Ended.Time) < retryAfter
}
