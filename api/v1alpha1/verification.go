package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SeriesVerification is how far the verification of a series is. A round reads all of its parts,
// one share after the other.
type SeriesVerification struct {
	// Number of updates. Of the Backups of a series, the one with the highest has the present state.
	Revision int64 `json:"revision"`
	// When the present round began.
	RoundStartedAt metav1.Time `json:"roundStartedAt"`
	// How much of the present round is done, in thousandths.
	// +optional
	Permille int32 `json:"permille,omitempty"`
	// When the last share began that was read to its end.
	// +optional
	ReadAt *metav1.Time `json:"readAt,omitempty"`
	// UID of the last mover pod whose report is recorded.
	// +optional
	Mover string `json:"mover,omitempty"`
	// When the last complete round began. It has read all parts that existed then.
	// +optional
	CoveredAt *metav1.Time `json:"coveredAt,omitempty"`
	// When the present round should be complete. Absent while verification is off.
	// +optional
	DueAt *metav1.Time `json:"dueAt,omitempty"`
	// Value of the store's annotation cask.storage/verify that was last carried out.
	// +optional
	Request string `json:"request,omitempty"`
	// Why the last attempt has failed.
	// +optional
	Problem string `json:"problem,omitempty"`
	// When the next attempt starts after a failure.
	// +optional
	RetryAt *metav1.Time `json:"retryAt,omitempty"`
}

// Reasons of the condition Intact of a Backup or a Replication. It is absent until verification has
// found damage, or has read everything.
const (
	ReasonPartsVerified = "PartsVerified" // True
	ReasonPartsDamaged  = "PartsDamaged"  // False
)

// Verified reports whether verification has read all parts of the backup, and knows of no damage.
func (b *Backup) Verified() bool {
	return meta.IsStatusConditionTrue(b.Status.Conditions, ConditionIntact)
}

// Damaged reports whether verification has found that a part of the backup is damaged or missing.
func (b *Backup) Damaged() bool {
	return meta.IsStatusConditionFalse(b.Status.Conditions, ConditionIntact)
}
