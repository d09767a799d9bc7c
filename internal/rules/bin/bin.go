package bin

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
)

const recordVersion = 1

// Record is the value of v1alpha1.AnnotationBinRecord.
type Record struct {
	Version int `json:"version"`
	// Volume is the UID of the object that was marked.
	Volume types.UID `json:"volume"`
	// Initiators are those of the Volume's spec. They have no access to a deleted volume.
	Initiators []string `json:"initiators,omitempty"`
}

// RecordOf reads the record of a volume.
func RecordOf(v *v1alpha1.Volume) (Record, error) {
	var r Record
	if err := json.Unmarshal([]byte(v.Annotations[v1alpha1.AnnotationBinRecord]), &r); err != nil {
		return Record{}, fmt.Errorf("annotation %s of volume %s is missing or damaged: %w", v1alpha1.AnnotationBinRecord, v.Name, err)
	}
	if r.Version != recordVersion {
		return Record{}, fmt.Errorf("annotation %s of volume %s has version %d, which this release does not know", v1alpha1.AnnotationBinRecord, v.Name, r.Version)
	}
	return r, nil
}

// Put moves a volume into the bin. released is its PersistentVolume, or nil.
func Put(v *v1alpha1.Volume, released *corev1.PersistentVolume, now time.Time) {
	if released != nil && released.Spec.ClaimRef != nil {
		b := pv.Describe(released, nil)
		v.Spec.Claim = b.Claim().String()
		if known := pv.BindingOf(v); known == nil || known.Claim() != b.Claim() { // the operator's has the claim's labels too
			metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationBinding, b.Encode())
		}
	}
	text, _ := json.Marshal(Record{Version: recordVersion, Volume: v.UID, Initiators: v.Spec.Initiators}) // no field can fail
	v.Spec.Initiators = nil
	metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationBinRecord, string(text))
	metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationDeleted, now.UTC().Format(time.RFC3339))
}

// TakeOut begins an undelete: nothing purges the volume any more. claim is NAMESPACE/NAME.
func TakeOut(v *v1alpha1.Volume, claim string) {
	if r, err := RecordOf(v); err == nil && v.InBin() {
		v.Spec.Initiators = r.Initiators
	}
	v.Spec.Claim = claim
	delete(v.Annotations, v1alpha1.AnnotationDeleted)
	if v.Annotations[v1alpha1.AnnotationBinRecord] == "" {
		metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationBinRecord, "{}")
	}
}

// Forget ends an undelete.
func Forget(v *v1alpha1.Volume) { delete(v.Annotations, v1alpha1.AnnotationBinRecord) }

// Holds reports whether a volume is in the bin, and has not been purged.
func Holds(v *v1alpha1.Volume) bool { return v.InBin() && v.DeletionTimestamp == nil }

// Undeleting reports whether an undelete has begun, and has not finished.
func Undeleting(v *v1alpha1.Volume) bool {
	return !v.InBin() && v.DeletionTimestamp == nil && v.Annotations[v1alpha1.AnnotationBinRecord] != ""
}

// Condition returns the operator's note that a volume is in the bin, or nil.
func Condition(st *v1alpha1.VolumeStatus) *metav1.Condition {
	c := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionDeleting)
	if c == nil || c.Reason != v1alpha1.ReasonInRecycleBin {
		return nil
	}
	return c
}

// Since is when a volume came into the bin, by the later of two clocks. It is zero if neither is known.
func Since(v *v1alpha1.Volume) time.Time {
	marked, _ := time.Parse(time.RFC3339, v.Annotations[v1alpha1.AnnotationDeleted])
	if c := Condition(&v.Status); c != nil && c.LastTransitionTime.After(marked) {
		return c.LastTransitionTime.Time
	}
	return marked
}

// CanExpire reports whether the operator may purge a volume by itself, in time or for space.
func CanExpire(v *v1alpha1.Volume) bool {
	if !Holds(v) || v.Spec.KeepDeleted == nil || Condition(&v.Status) == nil {
		return false
	}
	_, errMark := time.Parse(time.RFC3339, v.Annotations[v1alpha1.AnnotationDeleted])
	r, errRecord := RecordOf(v)
	return errMark == nil && errRecord == nil && r.Volume == v.UID
}

// Until is when the time of a volume ends. ok is CanExpire.
func Until(v *v1alpha1.Volume) (until time.Time, ok bool) {
	if !CanExpire(v) {
		return time.Time{}, false
	}
	return Since(v).Add(v.Spec.KeepDeleted.Duration), true
}

// Skips reads v1alpha1.AnnotationSkipBin.
func Skips(claim *corev1.PersistentVolumeClaim) (bool, error) {
	value, annotated := claim.Annotations[v1alpha1.AnnotationSkipBin]
	skip, err := strconv.ParseBool(strings.ToLower(strings.TrimSpace(value)))
	if annotated && err != nil {
		return false, fmt.Errorf("claim %s/%s: annotation %s is %q; write true or false", claim.Namespace, claim.Name, v1alpha1.AnnotationSkipBin, value)
	}
	return skip, nil
}

// KeepsData reports whether a PersistentVolume forbids the deletion of its volume's data.
func KeepsData(p corev1.PersistentVolume) bool {
	released := p.Status.Phase == corev1.VolumeReleased || p.Status.Phase == corev1.VolumeFailed
	return !released || p.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
}

// GainsFromPurge reports whether a node or disk gets the space that a purge frees there. One that
// reports none available may have reserved more than it has, by an unknown amount.
func GainsFromPurge(report v1alpha1.PoolNode) bool {
	return report.Ready && report.Available.Sign() > 0
}
