package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Labels of backups and movers.
const (
	LabelStore  = "cask.storage/store"  // Backup, mover: name of the BackupStore
	LabelSeries = "cask.storage/series" // Backup, mover: the series in that store
	LabelMover  = "cask.storage/mover"  // mover: its subcommand
)

// AnnotationBackupSeries on a Snapshot has <store>/<series>, and says that it exists only until it
// is uploaded there. The operator then deletes it.
const AnnotationBackupSeries = "cask.storage/backup-series"

// AnnotationUploading on such a Snapshot says that a mover reads it, which keeps its volume awake.
const AnnotationUploading = "cask.storage/uploading"

// ForBackup reports whether the snapshot exists only for an upload.
func (s *Snapshot) ForBackup() bool { return s.Annotations[AnnotationBackupSeries] != "" }

// RoleMover is the LabelRole of pods that use a BackupStore.
const RoleMover = "mover"

// FinalizerBackup holds a Backup until its deletion is recorded in the bucket.
const FinalizerBackup = "cask.storage/backup"

// BackupSpec names a backup in its store, and what it is taken from.
// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="the spec of a backup cannot change"
type BackupSpec struct {
	// Name of the BackupStore.
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	Store string `json:"store"`
	// Name of the series in the store: the backups of one volume, or of one Replication.
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Series string `json:"series"`
	// Name of the point in the series.
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Point string `json:"point"`
	// Name of the volume in a point that has several.
	// +optional
	// +kubebuilder:validation:MaxLength=63
	Member string `json:"member,omitempty"`
	// The snapshot to upload. Without it the backup is imported: the object only describes what
	// the bucket has, and deleting it deletes nothing there.
	// +optional
	Source *BackupSource `json:"source,omitempty"`
}

// BackupSource is a snapshot that was taken for a backup.
type BackupSource struct {
	// Name of the Volume.
	// +kubebuilder:validation:MaxLength=50
	Volume string `json:"volume"`
	// Name of the Snapshot. It is deleted after the upload.
	// +kubebuilder:validation:MaxLength=253
	Snapshot string `json:"snapshot"`
	// Epoch of the snapshot. With seq it identifies the content.
	Epoch int64 `json:"epoch"`
	// Sequence number of the snapshot in the history of the volume.
	Seq int64 `json:"seq"`
	// Size of the volume when the snapshot was taken.
	Size resource.Quantity `json:"size"`
	// When the snapshot was taken.
	TakenAt metav1.Time `json:"takenAt"`
	// Whether the whole snapshot is read, and not only what has changed since the last backup.
	// +optional
	Full bool `json:"full,omitempty"`
	// Number of backups in its group, whose name is in the label cask.storage/group.
	// +optional
	GroupSize int32 `json:"groupSize,omitempty"`
	// The claim of the volume at that time.
	// +optional
	Claim BackupClaim `json:"claim,omitzero"`
}

// BackupClaim has what a restore needs to create a claim like the one that was backed up.
type BackupClaim struct {
	// Namespace of the PersistentVolumeClaim.
	// +optional
	Namespace string `json:"namespace,omitempty"`
	// Name of the PersistentVolumeClaim.
	// +optional
	Name string `json:"name,omitempty"`
	// Its StorageClass.
	// +optional
	StorageClass string `json:"storageClass,omitempty"`
	// Its volume mode: Filesystem or Block.
	// +optional
	VolumeMode string `json:"volumeMode,omitempty"`
	// Type of its file system.
	// +optional
	FSType string `json:"fsType,omitempty"`
	// Its access modes.
	// +optional
	// +listType=atomic
	AccessModes []string `json:"accessModes,omitempty"`
	// Its labels.
	// +optional
	Labels map[string]string `json:"labels,omitempty"`
}

// BackupStatus is the observed state of a backup. The operator writes it.
type BackupStatus struct {
	// The claim that was backed up, as <namespace>/<name>.
	// +optional
	Claim string `json:"claim,omitempty"`
	// Size of the volume.
	// +optional
	Size *resource.Quantity `json:"size,omitempty"`
	// When the snapshot was taken.
	// +optional
	TakenAt *metav1.Time `json:"takenAt,omitempty"`
	// Bytes that the upload has read from the snapshot.
	// +optional
	ReadBytes int64 `json:"readBytes,omitempty"`
	// Bytes that the upload has sent to the bucket.
	// +optional
	SentBytes int64 `json:"sentBytes,omitempty"`
	// When the upload last made progress.
	// +optional
	ProgressAt *metav1.Time `json:"progressAt,omitempty"`
	// Bytes that no replica could read. The backup lacks them, and a restore reports them.
	// +optional
	LostBytes int64 `json:"lostBytes,omitempty"`
	// Number of attempts at the upload that have failed.
	// +optional
	Failures int32 `json:"failures,omitempty"`
	// When the series is maintained next: expired backups are removed, and locks renewed. The
	// newest Backup of the series has it.
	// +optional
	MaintainAt *metav1.Time `json:"maintainAt,omitempty"`
	// Number of attempts at that, or at a deletion, that have failed in a row.
	// +optional
	MaintenanceFailures int32 `json:"maintenanceFailures,omitempty"`
	// How far the verification of the series is. The newest Backup of the series has it.
	// +optional
	Verification *SeriesVerification `json:"verification,omitempty"`
	// Conditions of the backup: Ready, Intact and Maintained.
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ConditionMaintained is present, and False, on the newest Backup of a series while deletions or
// the maintenance of the series fail.
const ConditionMaintained = "Maintained"

// Reasons of a Backup's condition Ready, and ReasonQueued while it waits for another mover to end.
// While an upload is retried, the reason names its failure.
const (
	ReasonStored    = "Stored"    // True: the bucket has the backup
	ReasonUploading = "Uploading" // a mover runs
	ReasonAbandoned = "Abandoned" // final: the bucket lacks the backup or has it as deleted, and there is no snapshot to upload
	ReasonDeleted   = "Deleted"   // final: the bucket has recorded the deletion
)

// Backup is the content of a volume at one point in time, in a BackupStore. The CSI controller
// creates it for a VolumeSnapshot. After the upload it needs neither the Volume nor its pools.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:scope=Cluster,shortName=cbackup
// +kubebuilder:printcolumn:name="Claim",type=string,JSONPath=`.status.claim`
// +kubebuilder:printcolumn:name="Store",type=string,JSONPath=`.spec.store`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Intact",type=string,JSONPath=`.status.conditions[?(@.type=="Intact")].status`
// +kubebuilder:printcolumn:name="Size",type=string,JSONPath=`.status.size`
// +kubebuilder:printcolumn:name="Taken",type=date,JSONPath=`.status.takenAt`
// +kubebuilder:printcolumn:name="Sent",type=integer,priority=1,JSONPath=`.status.sentBytes`
// +kubebuilder:printcolumn:name="Series",type=string,priority=1,JSONPath=`.spec.series`
// +kubebuilder:printcolumn:name="Point",type=string,priority=1,JSONPath=`.spec.point`
type Backup struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Where the backup is, and what it is taken from.
	Spec BackupSpec `json:"spec"`
	// Observed state of the backup. Written by the operator.
	Status BackupStatus `json:"status,omitempty"`
}

// Stored reports whether the bucket has the backup.
func (b *Backup) Stored() bool {
	return meta.IsStatusConditionTrue(b.Status.Conditions, ConditionReady)
}

// Imported reports whether the object only describes what the bucket has.
func (b *Backup) Imported() bool { return b.Spec.Source == nil }

// Reason is that of the condition Ready, or empty.
func (b *Backup) Reason() string {
	if c := meta.FindStatusCondition(b.Status.Conditions, ConditionReady); c != nil {
		return c.Reason
	}
	return ""
}

// Pending reports whether the backup is not stored yet, and still can be.
func (b *Backup) Pending() bool {
	return b.DeletionTimestamp == nil && !b.Stored() && b.Reason() != ReasonAbandoned
}

// InTrouble reports whether a pending backup waits for more than its turn or its mover.
func (b *Backup) InTrouble() bool {
	reason := b.Reason()
	return b.Pending() && reason != "" && reason != ReasonQueued && reason != ReasonUploading
}

// BackupList is a list of Backups.
// +kubebuilder:object:root=true
type BackupList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []Backup `json:"items"`
}
