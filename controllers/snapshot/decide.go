package snapshot

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// maxUnusedAge is the age at which a temporary Snapshot is deleted if no volume has used it.
const maxUnusedAge = 10 * time.Minute

// Found is everything that a decision about one Snapshot depends on.
type Found struct {
	Now          time.Time
	Snapshot     *v1alpha1.Snapshot
	VolumeGone   bool
	Retired      bool     // only snapshots keep the Volume
	Users        []string // the Volumes that read from it, or will; sorted
	Uninstalling bool     // the kind itself is being deleted; looked up for deleted Snapshots only
}

// Plan is what one pass does.
type Plan struct {
	// Next is the object as it should be. Either its metadata or its status differs.
	Next   *v1alpha1.Snapshot
	Delete bool
	Again  time.Duration // look again after; 0 waits for a change
}

// Decide is the operator's whole policy for a Snapshot; see the package's doc. Pure.
func Decide(f Found) Plan {
	s := f.Snapshot.DeepCopy()
	if s.DeletionTimestamp != nil {
		decideDeletion(f, s)
		return Plan{Next: s}
	}
	recordIdentity(s)
	if !slices.Contains(s.Finalizers, v1alpha1.FinalizerSnapshot) || s.Labels[v1alpha1.LabelVolume] != s.Spec.Volume {
		s.Finalizers = slices.Compact(append(s.Finalizers, v1alpha1.FinalizerSnapshot))
		if s.Labels == nil {
			s.Labels = map[string]string{}
		}
		s.Labels[v1alpha1.LabelVolume] = s.Spec.Volume
		return Plan{Next: s}
	}
	used := len(s.Status.UsedBy) > 0
	s.Status.UsedBy = f.Users
	checkVolume(f, s)
	plan := Plan{Next: s}
	switch {
	case s.Labels[v1alpha1.LabelReplication] != "":
		plan.Delete = f.Retired
	case s.Annotations[v1alpha1.AnnotationTemporary] == "":
	case len(f.Users) > 0:
		plan.Delete = used && f.Retired
	case s.Recreated() && !used: // its clone may not be restored yet
	default:
		left := s.CreationTimestamp.Add(maxUnusedAge).Sub(f.Now)
		plan.Delete, plan.Again = used || left <= 0, max(left, 0)
	}
	return plan
}

// checkVolume follows the Volume of a Snapshot. One that returns may have other data, so its
// target must find the snapshot again, by its handle.
func checkVolume(f Found, s *v1alpha1.Snapshot) {
	c := meta.FindStatusCondition(s.Status.Conditions, v1alpha1.ConditionReady)
	wasMissing := c != nil && c.Reason == v1alpha1.ReasonVolumeMissing
	switch {
	case f.VolumeGone:
		setNotReady(s, v1alpha1.ReasonVolumeMissing, fmt.Sprintf("Volume %s does not exist; restore it, or delete this snapshot", s.Spec.Volume))
	case wasMissing && s.Annotations[v1alpha1.AnnotationHandle] != "":
		s.Status.Seq = 0
		setNotReady(s, "ContentUnknown", fmt.Sprintf("Volume %s exists again; wait until its target has found the snapshot", s.Spec.Volume))
	}
}

// decideDeletion changes a deleted Snapshot.
func decideDeletion(f Found, s *v1alpha1.Snapshot) {
	ours := slices.Index(s.Finalizers, v1alpha1.FinalizerSnapshot)
	switch {
	case ours < 0, f.Uninstalling:
	case f.VolumeGone, s.Status.Released:
		s.Finalizers = slices.Delete(s.Finalizers, ours, ours+1)
	case s.Status.Releasing:
	case len(f.Users) > 0:
		s.Status.UsedBy = slices.DeleteFunc(s.Status.UsedBy, func(name string) bool { return !slices.Contains(f.Users, name) })
		if len(s.Status.UsedBy) == 0 { // those that are left were too late: they get no content
			s.Status.Releasing = true
			return
		}
		setNotReady(s, "InUse", "it is deleted when these volumes have copied their content: "+strings.Join(s.Status.UsedBy, ", "))
	default:
		s.Status.UsedBy, s.Status.Releasing = nil, true
	}
}

func setNotReady(s *v1alpha1.Snapshot, reason, message string) {
	meta.SetStatusCondition(&s.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason,
		Message: message, ObservedGeneration: s.Generation})
}
