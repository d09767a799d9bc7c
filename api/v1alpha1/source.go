package v1alpha1

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

// FromBackup reports whether the source is a backup. Snapshot is then the backup's ID.
//
// The ID is in that field so that an earlier release, which knows no other one, cannot drop it or
// take the volume for empty: no Snapshot can have such a name.
func (s *VolumeSource) FromBackup() bool { return s != nil && strings.HasPrefix(s.Snapshot, "backup:") }

// RestoresFrom returns the ID of the backup that the volume still reads from, or "". That backup
// must stay in its store.
func (v *Volume) RestoresFrom() string {
	if !v.Copying() || !v.Spec.Source.FromBackup() {
		return ""
	}
	return v.Spec.Source.Snapshot
}

// AnnotationAcceptLoss on a restore or clone has a quantity, such as 32Mi. If all that is left to
// copy is damaged in the source, and is no more than that, the unreadable blocks become zeroes.
const AnnotationAcceptLoss = "cask.storage/accept-loss"

// AcceptedLoss returns the bytes that AnnotationAcceptLoss names, or 0.
func (v *Volume) AcceptedLoss() (uint64, error) {
	text, set := v.Annotations[AnnotationAcceptLoss]
	if !set {
		return 0, nil
	}
	q, err := resource.ParseQuantity(strings.TrimSpace(text))
	bytes, whole := q.AsInt64()
	if err != nil || !whole || bytes < 0 {
		return 0, fmt.Errorf("annotation %s has %q, which is no number of bytes such as 64Ki or 32Mi; correct or remove it", AnnotationAcceptLoss, text)
	}
	return uint64(bytes), nil
}
