// Package description says what a target stores about its Volume in each extent, so that the
// objects can be created again from the disks alone. It is the field "volume" of a
// replication.Description, and has that version. Fields can only be added. It has no keys. Pure.
package description

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// Volume describes a Volume, its claim and its snapshots.
type Volume struct {
	// UID and Created tell this object from earlier and later ones of its name.
	UID     types.UID   `json:"uid"`
	Created metav1.Time `json:"created,omitzero"`
	// Labels and Annotations are those that a recovered Volume must have too.
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
	// Spec has no attachments, writers or clients.
	Spec v1alpha1.VolumeSpec `json:"spec"`
	// Deleted says that only the recycle bin or its snapshots keep the volume.
	Deleted   bool        `json:"deleted,omitempty"`
	Binding   *pv.Binding `json:"binding,omitempty"`
	Source    *Source     `json:"source,omitempty"`
	Snapshots []Snapshot  `json:"snapshots,omitempty"` // ascending by Seq
}

// Source is the snapshot that a copy reads from.
type Source struct {
	Volume string `json:"volume"`
	Seq    int64  `json:"seq"`
}

// Snapshot names a snapshot that was taken.
type Snapshot struct {
	Name           string      `json:"name"`
	StoredAs       string      `json:"storedAs"`
	Epoch          int64       `json:"epoch"`
	Seq            int64       `json:"seq"`
	TakenAt        metav1.Time `json:"takenAt,omitzero"`
	VolumeSnapshot string      `json:"volumeSnapshot,omitempty"` // NAMESPACE/NAME
}

// Of describes a Volume. The snapshots come from SnapshotOf, in any order.
func Of(v *v1alpha1.Volume, snapshots []Snapshot) Volume {
	d := Volume{UID: v.UID, Created: v.CreationTimestamp, Spec: *v.Spec.DeepCopy(), Deleted: isDeleted(v), Binding: pv.BindingOf(v),
		Labels: pick(v.Labels, v1alpha1.LabelStandby), Annotations: pick(v.Annotations, v1alpha1.AnnotationSite, v1alpha1.AnnotationImported)}
	d.Spec.Attachment, d.Spec.Readers, d.Spec.PreferredNode = nil, nil, v.PinnedNode()
	d.Spec.Writers, d.Spec.Clients = nil, nil
	if s := v.Status.Source; s != nil && s.Seq != 0 {
		d.Source = &Source{Volume: s.Volume, Seq: s.Seq}
	}
	d.Snapshots = slices.SortedFunc(slices.Values(snapshots), func(a, b Snapshot) int { return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.Name, b.Name)) })
	return d
}

func isDeleted(v *v1alpha1.Volume) bool { return v.InBin() || v.Retired() }

func pick(from map[string]string, keys ...string) map[string]string {
	picked := maps.Clone(from)
	maps.DeleteFunc(picked, func(key, _ string) bool { return !slices.Contains(keys, key) })
	return picked
}

// SnapshotOf describes a Snapshot, if it is worth that. Those that Cask takes for its own work are
// not: each change of a description costs the replicas a transaction group.
func SnapshotOf(s *v1alpha1.Snapshot) (Snapshot, bool) {
	if s.Status.Seq == 0 || s.Status.Released || s.Annotations[v1alpha1.AnnotationTemporary] != "" || len(s.OwnerReferences) > 0 {
		return Snapshot{}, false
	}
	d := Snapshot{Name: s.Name, StoredAs: s.StoredName(), Epoch: s.Status.Epoch, Seq: s.Status.Seq, VolumeSnapshot: s.Annotations[v1alpha1.AnnotationVolumeSnapshot]}
	if s.Status.TakenAt != nil {
		d.TakenAt = *s.Status.TakenAt
	}
	return d, true
}

// Summary is the part of a description that decides who gets the data after a recovery. A sleeping
// volume wakes when it changes. A volume that is about to be deleted with its claim need not.
func Summary(v *v1alpha1.Volume) string {
	parts := []string{"no claim"}
	if b := pv.BindingOf(v); b != nil {
		parts[0] = "claim " + b.Claim().String()
		if b.Released && b.ReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
			parts = append(parts, "released")
		}
	}
	if isDeleted(v) {
		parts = append(parts, "deleted")
	}
	if _, ok := v.Labels[v1alpha1.LabelStandby]; ok {
		parts = append(parts, "standby")
	}
	return strings.Join(parts, ", ")
}

// Encode returns the JSON of a description.
func (d Volume) Encode() []byte {
	text, _ := json.Marshal(d) // no field can fail
	return text
}

// Parse reads what Encode has written.
func Parse(text []byte) (*Volume, error) {
	var d Volume
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("the description of the volume is not valid: %w", err)
	}
	return &d, nil
}
