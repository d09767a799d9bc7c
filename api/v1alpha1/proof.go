package v1alpha1

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Drill says when the backups of a policy are restored for a test.
type Drill struct {
	// When drills start, in cron format and in the policy's time zone: "0 3 * * sun" or "@weekly".
	// +kubebuilder:validation:MaxLength=256
	Schedule string `json:"schedule"`
	// Name of a suspended CronJob in the policy's namespace, whose Job checks the restored data.
	// It must have the annotation cask.storage/drill with the policy's name, and may mount only
	// temporary claims. These have the name CLAIM-drill-POLICY.
	// +optional
	// +kubebuilder:validation:MaxLength=52
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	CronJob string `json:"cronJob,omitempty"`
	// StorageClass of the temporary claims. Defaults to that of each live claim.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	StorageClassName string `json:"storageClassName,omitempty"`
	// How long one drill may take, from 1m to 7d. Defaults to 6h.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	Timeout string `json:"timeout,omitempty"`
}

const (
	// LabelDrill marks the temporary objects of drills. No policy selects a claim that has it.
	LabelDrill = "cask.storage/drill"
	// AnnotationDrill on a CronJob names the ProtectionPolicy that may run its Job.
	AnnotationDrill = "cask.storage/drill"
	// AnnotationDrillNow on a ProtectionPolicy asks for a drill of each claim. Each new value does, once.
	AnnotationDrillNow = "cask.storage/drill-now"
)

// Condition types of a ProtectionPolicy whose claims have backups.
const (
	ConditionVerified = "Verified" // no backup is damaged, and verification is on time
	ConditionProven   = "Proven"   // the last drill of each claim has passed, and none is overdue
)

// Reasons of the conditions Verified and Proven that also make Protected False.
const (
	ReasonBackupDamaged = "BackupDamaged" // the newest backup of a claim is damaged
	ReasonDrillFailed   = "DrillFailed"
)

// ProofStatus says what is known about the backups of a policy's claims.
type ProofStatus struct {
	// The claims that have backups, or get drills.
	// +listType=map
	// +listMapKey=name
	// +optional
	Claims []ClaimProof `json:"claims,omitempty"`
	// The drill in progress.
	// +optional
	Running *DrillRun `json:"running,omitempty"`
	// Schedule and time zone from which the times of the next drills were computed.
	// +optional
	Schedule string `json:"schedule,omitempty"`
}

// Of returns the entry of a claim, or nil. The status may be nil.
func (s *ProofStatus) Of(claim string) *ClaimProof {
	if s == nil {
		return nil
	}
	if i := slices.IndexFunc(s.Claims, func(c ClaimProof) bool { return c.Name == claim }); i >= 0 {
		return &s.Claims[i]
	}
	return nil
}

// ClaimProof is what is known about the backups of one claim.
type ClaimProof struct {
	// Name of the PersistentVolumeClaim.
	Name string `json:"name"`
	// Name of its Volume. A claim that gets another one begins without proof.
	Volume string `json:"volume"`
	// When its newest backup was taken.
	// +optional
	LastBackupAt *metav1.Time `json:"lastBackupAt,omitempty"`
	// When the last complete round of verification began. All that was stored before has been read since.
	// +optional
	VerifiedAt *metav1.Time `json:"verifiedAt,omitempty"`
	// When the newest backup was taken that has passed a drill.
	// +optional
	ProvenBackupAt *metav1.Time `json:"provenBackupAt,omitempty"`
	// Number of its backups that are damaged.
	// +optional
	Damaged int32 `json:"damaged,omitempty"`
	// Whether its newest backup is damaged.
	// +optional
	NewestDamaged bool `json:"newestDamaged,omitempty"`
	// How its last drill has ended.
	// +optional
	LastDrill *DrillResult `json:"lastDrill,omitempty"`
	// Why a drill has failed. It stays until a later one passes.
	// +optional
	Failure string `json:"failure,omitempty"`
	// When its next drill is due.
	// +optional
	NextDrill *metav1.Time `json:"nextDrill,omitempty"`
	// When it is overdue unless a drill passes: two scheduled times after the last one that has,
	// plus the timeout.
	// +optional
	OverdueAt *metav1.Time `json:"overdueAt,omitempty"`
}

// The outcomes of a drill.
const (
	DrillPassed = "Passed"
	DrillFailed = "Failed" // the backup is not usable, or not in time
	DrillNotRun = "NotRun" // nothing is known about the backup
)

// DrillResult is how a drill has ended.
type DrillResult struct {
	// Passed, Failed or NotRun.
	Outcome string `json:"outcome"`
	// Why it has not passed, as one word.
	// +optional
	Reason string `json:"reason,omitempty"`
	// What it has checked, or what is wrong.
	// +optional
	Message string `json:"message,omitempty"`
	// ID of the backup.
	// +optional
	Backup string `json:"backup,omitempty"`
	// When it began.
	StartedAt metav1.Time `json:"startedAt"`
	// Value of the policy's annotation cask.storage/drill-now at that time.
	// +optional
	Request string `json:"request,omitempty"`
	// How long each step took.
	// +optional
	// +listType=atomic
	Steps []DrillStep `json:"steps,omitempty"`
}

// The steps of a drill, in their order.
const (
	DrillProvision = "Provision" // until the temporary claims are bound
	DrillRestore   = "Restore"   // until all data is copied
	DrillCompare   = "Compare"
	DrillCheck     = "Check"   // of the file systems
	DrillReplay    = "Replay"  // a mount of each XFS with a dirty log
	DrillRecheck   = "Recheck" // of these
	DrillJob       = "Job"
	DrillCleanup   = "Cleanup"
)

// DrillStep is a step of a drill that has ended.
type DrillStep struct {
	// Provision, Restore, Compare, Check, Replay, Recheck, Job or Cleanup.
	Name string `json:"name"`
	// How long it took.
	Seconds int64 `json:"seconds"`
}

// DrillRun is a drill in progress.
type DrillRun struct {
	// When it began.
	StartedAt metav1.Time `json:"startedAt"`
	// Value of the policy's annotation cask.storage/drill-now at that time.
	// +optional
	Request string `json:"request,omitempty"`
	// The claims that it restores.
	// +listType=atomic
	Members []DrillMember `json:"members"`
	// Name of the CronJob whose Job it runs.
	// +optional
	CronJob string `json:"cronJob,omitempty"`
	// The present step.
	Step string `json:"step"`
	// When that step began.
	StepStartedAt metav1.Time `json:"stepStartedAt"`
	// What that step waits for.
	// +optional
	Waiting string `json:"waiting,omitempty"`
	// The steps that have ended.
	// +optional
	// +listType=atomic
	Steps []DrillStep `json:"steps,omitempty"`
}

// DrillMember is one claim of a drill in progress.
type DrillMember struct {
	// Name of the live claim.
	Claim string `json:"claim"`
	// Name of the live claim's Volume.
	Volume string `json:"volume"`
	// Name of the VolumeSnapshot or VolumeGroupSnapshot. The policy keeps it until the drill ends.
	Keeps string `json:"keeps"`
	// Name of the VolumeSnapshot that is restored.
	Snapshot string `json:"snapshot"`
	// ID of its backup.
	Backup string `json:"backup"`
	// When the backup was taken.
	TakenAt metav1.Time `json:"takenAt"`
	// Size of the backup, in bytes.
	Size int64 `json:"size"`
	// StorageClass of the temporary claim.
	StorageClass string `json:"storageClass"`
	// Node that the temporary claim is provisioned for, if its class waits for a consumer.
	// +optional
	Node string `json:"node,omitempty"`
	// Whether the claim's volume mode is Block.
	// +optional
	Block bool `json:"block,omitempty"`
	// Name of the temporary claim's Volume.
	// +optional
	Restored string `json:"restored,omitempty"`
	// Whether its file system must be mounted before it can be checked.
	// +optional
	NeedsReplay bool `json:"needsReplay,omitempty"`
}
