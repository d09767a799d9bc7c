package v1alpha1

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SnapshotSpec names the source of a snapshot.
// +kubebuilder:validation:XValidation:rule="has(self.group) == has(oldSelf.group) && (!has(self.group) || self.group == oldSelf.group)",message="the group of a snapshot cannot change"
// +kubebuilder:validation:XValidation:rule="!has(self.pull) || has(oldSelf.pull) && self.pull == oldSelf.pull",message="pull cannot change"
type SnapshotSpec struct {
	// Name of the Volume.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=50
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="the volume of a snapshot cannot change"
	Volume string `json:"volume"`
	// Group of snapshots of several volumes that are taken at the same point in time.
	// +optional
	Group *SnapshotGroup `json:"group,omitempty"`
	// Point of a Replication that a standby volume gets before the snapshot is taken. Set by the
	// operator.
	// +optional
	Pull *SnapshotPull `json:"pull,omitempty"`
}

// SnapshotGroup is the same in all snapshots of a group. They have its name in the label
// cask.storage/group.
type SnapshotGroup struct {
	// Identifier of this attempt to take the group. After an interruption all snapshots are
	// deleted, and new ones have another identifier.
	// +kubebuilder:validation:MaxLength=63
	Attempt string `json:"attempt"`
	// Number of snapshots in the group.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=32
	Members int32 `json:"members"`
}

// MaxGroup is the largest number of snapshots in a group. The schema has the same number.
const MaxGroup = 32

// The steps of a snapshot that others take part in, in their order.
const (
	StepPrepared = "Prepared" // the replicas have space
	StepFreezing = "Freezing" // the node is to freeze the file system
	StepQuiet    = "Quiet"    // it is frozen, or will not be
	StepHolding  = "Holding"  // writes wait for the other volumes of the group
	StepEnded    = "Ended"    // the condition Ready has the result
)

// SnapshotDifference is the result of the comparison requested by the annotation
// cask.storage/compare.
type SnapshotDifference struct {
	// Sequence number of the earlier snapshot in the history of the volume.
	Since int64 `json:"since"`
	// Size of the records that changed between the two snapshots.
	Bytes int64 `json:"bytes"`
}

// SnapshotStatus is the observed state of a snapshot. The target and the operator write
// it.
type SnapshotStatus struct {
	// Epoch of the target that recorded the snapshot. With seq it identifies the content.
	// +optional
	Epoch int64 `json:"epoch,omitempty"`
	// Sequence number of the snapshot in the history of the volume.
	// +optional
	Seq int64 `json:"seq,omitempty"`
	// Name of the snapshot in the replicas, if that is not the UID of this object: the object
	// was restored from a backup.
	// +optional
	StoredAs string `json:"storedAs,omitempty"`
	// Size of the volume when the snapshot was taken.
	// +optional
	Size *resource.Quantity `json:"size,omitempty"`
	// When the snapshot was taken.
	// +optional
	TakenAt *metav1.Time `json:"takenAt,omitempty"`
	// Progress of a snapshot that involves the node or other volumes: Prepared, Freezing,
	// Quiet, Holding or Ended.
	// +optional
	Step string `json:"step,omitempty"`
	// Whether the file system was frozen while the snapshot was taken. Written by its node,
	// a moment after the snapshot is ready.
	// +optional
	Frozen bool `json:"frozen,omitempty"`
	// Result of the comparison requested by the annotation cask.storage/compare.
	// +optional
	Difference *SnapshotDifference `json:"difference,omitempty"`
	// Bytes that were fetched for spec.pull. Absent until the snapshot has that point.
	// +optional
	PulledBytes *int64 `json:"pulledBytes,omitempty"`
	// Clones and restored volumes that still read data from the snapshot. It is dropped only
	// after the last of them has copied everything. Written by the operator.
	// +optional
	// +listType=set
	UsedBy []string `json:"usedBy,omitempty"`
	// Whether the target may drop the snapshot: the object is deleted, and nothing needs it.
	// Set by the operator.
	// +optional
	Releasing bool `json:"releasing,omitempty"`
	// Whether the volume no longer has the snapshot. Set by the target while releasing.
	// +optional
	Released bool `json:"released,omitempty"`
	// Conditions of the snapshot.
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// Snapshot is the content of a Volume at one point in time. It survives the deletion of
// the PVC. The condition Ready says whether it was taken, and if not, why.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:scope=Cluster,shortName=csnap
// +kubebuilder:printcolumn:name="Volume",type=string,JSONPath=`.spec.volume`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Size",type=string,JSONPath=`.status.size`
// +kubebuilder:printcolumn:name="Taken",type=date,JSONPath=`.status.takenAt`
// +kubebuilder:printcolumn:name="Seq",type=integer,priority=1,JSONPath=`.status.seq`
type Snapshot struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Source of the snapshot.
	Spec SnapshotSpec `json:"spec"`
	// Observed state of the snapshot. Written by the target and the operator.
	Status SnapshotStatus `json:"status,omitempty"`
}

// Taken reports whether the snapshot exists in its volume.
func (s *Snapshot) Taken() bool {
	return s.Status.Seq != 0 && !s.Status.Released && meta.IsStatusConditionTrue(s.Status.Conditions, ConditionReady)
}

// Handle identifies the content of a snapshot that was taken. CSI uses it as the ID.
func (s *Snapshot) Handle() string {
	return fmt.Sprintf("%s/%d.%d", s.Spec.Volume, s.Status.Epoch, s.Status.Seq)
}

// ReasonTooManySnapshots is the reason of a Snapshot that is not Ready because its volume has
// the maximum. With ReasonNoRoom, a pool lacks the space to keep the content.
const ReasonTooManySnapshots = "TooManySnapshots"

// ReasonVolumeMissing is the reason of a Snapshot that is not Ready because its Volume does not exist.
const ReasonVolumeMissing = "VolumeMissing"

// ReasonGroupInterrupted is the reason of a Snapshot that will never be taken, because its
// group could not be taken at one point in time.
const ReasonGroupInterrupted = "GroupInterrupted"

// SnapshotList is a list of Snapshots.
// +kubebuilder:object:root=true
type SnapshotList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []Snapshot `json:"items"`
}
