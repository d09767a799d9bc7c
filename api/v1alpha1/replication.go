package v1alpha1

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ReplicationSpec says which PVCs are replicated, and through which store.
// +kubebuilder:validation:XValidation:rule="has(self.origin) == has(oldSelf.origin) && (!has(self.origin) || self.origin == oldSelf.origin)",message="origin cannot change: create another Replication"
type ReplicationSpec struct {
	// Label selector for the PVCs in the Replication's namespace, at most 32. An empty selector
	// matches all of them. A standby creates the PVCs that the primary has selected.
	Selector metav1.LabelSelector `json:"selector"`
	// Name of the BackupStore. Both sites must reach the same bucket and prefix through it.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Store string `json:"store"`
	// Role that this site begins with: primary or standby. A later change has no effect. Only
	// kubectl cask promote, demote and resync change status.phase.
	// +kubebuilder:validation:Enum=primary;standby
	Role string `json:"role"`
	// Time from one point to the next.
	// +optional
	// +kubebuilder:default="1m"
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('10s') && duration(self) <= duration('24h')",message="interval must be from 10s to 24h, such as 30s or 5m"
	Interval *metav1.Duration `json:"interval,omitempty"`
	// Number of points that stay in the store. Each can be restored like a backup.
	// +optional
	// +kubebuilder:default=30
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000
	Keep int32 `json:"keep,omitempty"`
	// Replication that began the series, as NAMESPACE/NAME, if that differs from this one's
	// namespace and name. A primary in another namespace must list this one in shareWith.
	// +optional
	// +kubebuilder:validation:MaxLength=127
	// +kubebuilder:validation:XValidation:rule="self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?/[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')",message="origin must be NAMESPACE/NAME, such as shop/db"
	Origin string `json:"origin,omitempty"`
	// Other namespaces whose Replications may follow and take over this one's data.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=8
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:items:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	ShareWith []string `json:"shareWith,omitempty"`
	// StorageClass of the PVCs that a standby creates. Defaults to the class that each has at
	// the primary.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	StorageClassName string `json:"storageClassName,omitempty"`
	// VolumeSnapshotClass of the snapshots that keep this site's data before a resync.
	// +kubebuilder:default=cask
	// +kubebuilder:validation:MaxLength=253
	SnapshotClassName string `json:"snapshotClassName,omitempty"`
}

// The values of ReplicationSpec.Role.
const (
	RolePrimary = "primary"
	RoleStandby = "standby"
)

// The phases of a Replication. Standby, Demoting and Superseded are also values of LabelStandby.
const (
	PhasePrimary    = "Primary"    // publishes points
	PhaseDemoting   = "Demoting"   // waits until its claims are detached, and publishes a last point
	PhaseStandby    = "Standby"    // applies points
	PhasePromoting  = "Promoting"  // takes the series over, and applies its newest point
	PhaseSuperseded = "Superseded" // was the primary until another site took the series over
	PhaseRefused    = "Refused"    // was to be the primary, but the series has always been another's
	PhaseResyncing  = "Resyncing"  // keeps its data in snapshots, and becomes a standby
)

// ReplicationPhases lists all phases.
func ReplicationPhases() []string {
	return []string{PhasePrimary, PhaseDemoting, PhaseStandby, PhasePromoting, PhaseSuperseded, PhaseRefused, PhaseResyncing}
}

// ReplicationPoint is one instant of all claims of a Replication.
type ReplicationPoint struct {
	// Unique ID of the point.
	ID string `json:"id"`
	// Number of the point in its series.
	// +optional
	Number int64 `json:"number,omitempty"`
	// ID of the first point since the store was last empty, or lost points.
	// +optional
	History string `json:"history,omitempty"`
	// Site that owns the series.
	// +optional
	Owner string `json:"owner,omitempty"`
	// When its snapshots were requested, by the clock of the primary.
	// +optional
	Time *metav1.Time `json:"time,omitempty"`
	// Whether it is the last point of a primary that was demoted.
	// +optional
	Released bool `json:"released,omitempty"`
	// Whether no claim was attached at that time.
	// +optional
	Idle bool `json:"idle,omitempty"`
}

// ReplicationMember is a claim in a point.
type ReplicationMember struct {
	// Name of the PersistentVolumeClaim.
	Claim string `json:"claim"`
	// Name of its Volume at this site.
	Volume string `json:"volume"`
	// Size that it has in the point.
	// +optional
	Bytes int64 `json:"bytes,omitempty"`
}

// ReplicationRound is a set of Snapshots, one for each member, and the point that they have.
type ReplicationRound struct {
	ReplicationPoint `json:",inline"`

	// Value of the Snapshots' label cask.storage/round.
	Round string `json:"round"`
	// Why they are taken: Publish, Pull, Promote or Measure.
	Purpose string `json:"purpose"`
	// When they were requested.
	Began metav1.Time `json:"began"`
	// Digest of what can change an idle volume.
	// +optional
	Digest string `json:"digest,omitempty"`
	// The claims, in the order of their names.
	// +listType=atomic
	Members []ReplicationMember `json:"members"`
}

// The values of ReplicationRound.Purpose.
const (
	PurposePublish = "Publish" // a new point
	PurposePull    = "Pull"    // a point from the store
	PurposePromote = "Promote" // the content that hosts will get
	PurposeMeasure = "Measure" // what a superseded site has not published
)

// ReplicationTakeover is a promotion that a person has requested.
type ReplicationTakeover struct {
	// ID of the present attempt to record it in the store.
	ID string `json:"id"`
	// Site that the series is taken from. If another one has it, the promotion fails.
	// +optional
	From string `json:"from,omitempty"`
	// Phase that the Replication had before.
	Phase string `json:"phase"`
	// Whether that site need not have released the series.
	// +optional
	Force bool `json:"force,omitempty"`
	// Whether the promotion uses the data of this site, and does not wait for the store.
	// +optional
	Local bool `json:"local,omitempty"`
	// Whether the volumes have their final content.
	// +optional
	Applied bool `json:"applied,omitempty"`
}

// ReplicatedClaim is the state of one PVC of a Replication.
type ReplicatedClaim struct {
	// Name of the PersistentVolumeClaim.
	Name string `json:"name"`
	// Name of its Volume.
	// +optional
	Volume string `json:"volume,omitempty"`
	// Whether it has data of its own, which only a resync overwrites.
	// +optional
	Diverged bool `json:"diverged,omitempty"`
	// Size of the records that were written here since the last point that this site has.
	// +optional
	UnpublishedBytes *int64 `json:"unpublishedBytes,omitempty"`
	// Name of the VolumeSnapshot with the content from before the last resync.
	// +optional
	Kept string `json:"kept,omitempty"`
}

// ReplicationAnswer is the result of a request of kubectl cask.
type ReplicationAnswer struct {
	// Value that status.token had when the request was made.
	Token string `json:"token"`
	// Why the request was refused, or has failed.
	// +optional
	Refused string `json:"refused,omitempty"`
}

// ReplicationStatus is the observed state of a Replication. The operator writes it.
type ReplicationStatus struct {
	// Primary, Demoting, Standby, Promoting, Superseded, Refused or Resyncing.
	// +optional
	Phase string `json:"phase,omitempty"`
	// Name of this site in the store.
	// +optional
	Site string `json:"site,omitempty"`
	// Value that the next request must name. It changes with each request and each phase, so
	// a request that is applied again has no effect.
	// +optional
	Token string `json:"token,omitempty"`
	// Result of the last request.
	// +optional
	Answer *ReplicationAnswer `json:"answer,omitempty"`
	// Newest point that this site has seen in the store.
	// +optional
	Stored *ReplicationPoint `json:"stored,omitempty"`
	// Newest point that this site has published or applied.
	// +optional
	Point *ReplicationRound `json:"point,omitempty"`
	// Whether the primary's claims are detached, and unchanged since that point.
	// +optional
	Idle bool `json:"idle,omitempty"`
	// The round that is in progress.
	// +optional
	Round *ReplicationRound `json:"round,omitempty"`
	// Why the last round failed.
	// +optional
	Failure string `json:"failure,omitempty"`
	// Earliest time of the next round.
	// +optional
	Next *metav1.Time `json:"next,omitempty"`
	// The promotion that is in progress, or that the store has not recorded yet.
	// +optional
	Takeover *ReplicationTakeover `json:"takeover,omitempty"`
	// The PVCs of this site.
	// +listType=map
	// +listMapKey=name
	// +optional
	Claims []ReplicatedClaim `json:"claims,omitempty"`
	// How far the verification of the stored points is. The primary verifies them.
	// +optional
	Verification *SeriesVerification `json:"verification,omitempty"`
	// Conditions of the Replication: Ready, StoreReadable and Intact.
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ConditionStoreReadable is False while a Replication does not know the newest point in its store.
const ConditionStoreReadable = "StoreReadable"

// Replication copies a group of PVCs to another cluster, through a BackupStore. Each site has
// one. Deleting it deletes no claim and no point, and promotes nothing.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=crepl
// +kubebuilder:validation:XValidation:rule="size(self.metadata.name) <= 63",message="a Replication's name has at most 63 characters"
// +kubebuilder:printcolumn:name="Phase",type=string,JSONPath=`.status.phase`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Point",type=integer,JSONPath=`.status.point.number`
// +kubebuilder:printcolumn:name="Point Age",type=date,JSONPath=`.status.point.time`
// +kubebuilder:printcolumn:name="Store",type=string,priority=1,JSONPath=`.spec.store`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type Replication struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Which PVCs are replicated, and through which store.
	Spec ReplicationSpec `json:"spec"`
	// Observed state of the Replication. Written by the operator.
	Status ReplicationStatus `json:"status,omitempty"`
}

// Interval is the time from one point to the next.
func (r *Replication) Interval() time.Duration {
	if r.Spec.Interval == nil {
		return time.Minute
	}
	return r.Spec.Interval.Duration
}

// Origin names the Replication that began the series, as NAMESPACE/NAME.
func (r *Replication) Origin() string {
	if r.Spec.Origin == "" {
		return r.Namespace + "/" + r.Name
	}
	return r.Spec.Origin
}

// Lag is the age of this site's point. It is 0 while the primary is idle. Before the first
// point it is the age of the object.
func (r *Replication) Lag(now time.Time) time.Duration {
	st, since := &r.Status, r.CreationTimestamp.Time
	if st.Idle {
		return 0
	}
	if st.Point != nil && st.Point.Time != nil {
		since = st.Point.Time.Time
	}
	return max(0, now.Sub(since))
}

// ReplicationList is a list of Replications.
// +kubebuilder:object:root=true
type ReplicationList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []Replication `json:"items"`
}
