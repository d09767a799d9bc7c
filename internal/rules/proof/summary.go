package proof

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Summary is what is known about the stored backups of a volume or claim.
type Summary struct {
	Newest  *v1alpha1.Backup   // nil: there is none
	Damaged []*v1alpha1.Backup // newest first
	// Read and CoveredAt are of the newest backup's series: whether any share has been read, and
	// when the last complete round began.
	Read      bool
	CoveredAt *metav1.Time
	// DueAt is when the first of the present rounds of verification should be complete. It is zero
	// if verification is off.
	DueAt   time.Time
	Problem string // why that round does not advance
}

// Summarize ignores backups that are imported, deleted or not stored yet.
func Summarize(all []*v1alpha1.Backup) (s Summary) {
	series := map[[2]string][]*v1alpha1.Backup{}
	for _, b := range all {
		key := [2]string{b.Spec.Store, b.Spec.Series}
		series[key] = append(series[key], b)
	}
	stored := slices.DeleteFunc(slices.Clone(all), func(b *v1alpha1.Backup) bool { return !Counts(b) })
	slices.SortFunc(stored, NewestFirst)
	for _, b := range stored {
		key := [2]string{b.Spec.Store, b.Spec.Series}
		p := cmp.Or(Progress(series[key]), new(v1alpha1.SeriesVerification))
		delete(series, key)
		if s.Newest == nil {
			s.Newest, s.Read, s.CoveredAt = b, p.ReadAt != nil, p.CoveredAt.DeepCopy()
		}
		if b.Damaged() {
			s.Damaged = append(s.Damaged, b)
		}
		if p.DueAt != nil && (s.DueAt.IsZero() || p.DueAt.Time.Before(s.DueAt)) {
			s.DueAt, s.Problem = p.DueAt.Time, p.Problem
		}
	}
	return s
}

// NewestFirst orders backups that are not imported.
func NewestFirst(a, b *v1alpha1.Backup) int {
	return cmp.Or(b.Spec.Source.TakenAt.Compare(a.Spec.Source.TakenAt.Time), cmp.Compare(b.Spec.Source.Seq, a.Spec.Source.Seq), cmp.Compare(a.Name, b.Name))
}

// Counts reports whether a backup is one that this cluster has stored and still keeps.
func Counts(b *v1alpha1.Backup) bool {
	return b.Stored() && !b.Imported() && b.DeletionTimestamp == nil
}

// NewestDamaged reports whether a restore of the newest backup would lack data.
func (s Summary) NewestDamaged() bool { return s.Newest != nil && s.Newest.Damaged() }

// Slack is how long a round of verification may be overdue before it is late. The alert has the
// same time.
const Slack = 24 * time.Hour

// Late reports whether verification has fallen behind.
func (s Summary) Late(now time.Time) bool {
	return !s.DueAt.IsZero() && !now.Before(s.DueAt.Add(Slack))
}

// TakenAt returns when a backup that Counts was taken, and nil for nil.
func TakenAt(b *v1alpha1.Backup) *metav1.Time {
	if b == nil {
		return nil
	}
	return b.Spec.Source.TakenAt.DeepCopy()
}

// Progress returns the state of verification from the Backups of one series, or nil.
func Progress(series []*v1alpha1.Backup) (latest *v1alpha1.SeriesVerification) {
	for _, b := range series {
		if p := b.Status.Verification; p != nil && (latest == nil || p.Revision > latest.Revision) {
			latest = p
		}
	}
	return latest
}
