package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// ProtectionPolicySpec says which PVCs get snapshots, when, and how many are retained.
type ProtectionPolicySpec struct {
	// Label selector for the PVCs in the policy's namespace. An empty selector matches all of
	// them.
	Selector metav1.LabelSelector `json:"selector"`
	// When snapshots are taken, in cron format, as in a CronJob: "0 * * * *" or "@daily".
	// +kubebuilder:validation:MaxLength=256
	Schedule string `json:"schedule"`
	// Time zone of the schedule and of keep, such as Europe/Berlin. Defaults to UTC.
	// +optional
	// +kubebuilder:validation:MaxLength=64
	TimeZone string `json:"timeZone,omitempty"`
	// Whether the snapshots of all PVCs are taken at the same point in time, as a
	// VolumeGroupSnapshot.
	// +optional
	Together bool `json:"together,omitempty"`
	// Name of the VolumeSnapshotClass, or of the VolumeGroupSnapshotClass if together is set.
	// +kubebuilder:default=cask
	// +kubebuilder:validation:MaxLength=253
	ClassName string `json:"className,omitempty"`
	// Retention rules. A snapshot is retained if any rule keeps it. The last good snapshot is
	// always retained.
	Keep Keep `json:"keep"`
	// Whether the policy is paused: it takes no snapshots and deletes none.
	// +optional
	Paused bool `json:"paused,omitempty"`
	// When the newest backups are restored into temporary claims and checked.
	// +optional
	Drill *Drill `json:"drill,omitempty"`
}

// Keep has the retention rules. Periods without a snapshot do not count.
// +kubebuilder:validation:MinProperties=1
type Keep struct {
	// Number of most recent snapshots to keep.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Last int32 `json:"last,omitempty"`
	// Number of hourly snapshots to keep: the newest of each hour.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Hourly int32 `json:"hourly,omitempty"`
	// Number of daily snapshots to keep: the newest of each day.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Daily int32 `json:"daily,omitempty"`
	// Number of weekly snapshots to keep: the newest of each week.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Weekly int32 `json:"weekly,omitempty"`
	// Number of monthly snapshots to keep: the newest of each month.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Monthly int32 `json:"monthly,omitempty"`
}

// ProtectedClaim is the state of one PVC that a policy selects.
type ProtectedClaim struct {
	// Name of the PersistentVolumeClaim.
	Name string `json:"name"`
	// Name of its newest VolumeSnapshot or VolumeGroupSnapshot that is ready.
	// +optional
	LastGood string `json:"lastGood,omitempty"`
	// When that snapshot was requested.
	// +optional
	LastGoodAt *metav1.Time `json:"lastGoodAt,omitempty"`
	// When the next snapshot is due. Absent while the volume is unused and has not changed since the last one.
	// +optional
	Next *metav1.Time `json:"next,omitempty"`
	// Whether two scheduled times have passed without a good snapshot, or the schedule is invalid.
	// +optional
	Late bool `json:"late,omitempty"`
	// Why the next snapshot cannot be taken.
	// +optional
	WhyNot string `json:"whyNot,omitempty"`
}

// ProtectionPolicyStatus is the observed state of a policy. The operator writes it.
type ProtectionPolicyStatus struct {
	// The PVCs that the policy selects.
	// +listType=map
	// +listMapKey=name
	// +optional
	Claims []ProtectedClaim `json:"claims,omitempty"`
	// When a snapshot was last deleted early, because a pool was low on space.
	// +optional
	LastEarlyDeletion *metav1.Time `json:"lastEarlyDeletion,omitempty"`
	// What verification and drills have found about the claims' backups.
	// +optional
	Proof *ProofStatus `json:"proof,omitempty"`
	// Conditions of the policy.
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// The condition types of a ProtectionPolicy.
const (
	ConditionProtected   = "Protected"   // no claim is late
	ConditionEnoughSpace = "EnoughSpace" // False while snapshots are deleted early
)

// ProtectionPolicy takes snapshots of PVCs on a schedule. Deleting the policy does not
// delete its snapshots.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=cpp
// +kubebuilder:validation:XValidation:rule="size(self.metadata.name) <= 63",message="a ProtectionPolicy's name has at most 63 characters: it is a label of its snapshots"
// +kubebuilder:printcolumn:name="Schedule",type=string,JSONPath=`.spec.schedule`
// +kubebuilder:printcolumn:name="Protected",type=string,JSONPath=`.status.conditions[?(@.type=="Protected")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Protected")].reason`
// +kubebuilder:printcolumn:name="Proven",type=string,JSONPath=`.status.conditions[?(@.type=="Proven")].status`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type ProtectionPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Which PVCs get snapshots, when, and how many are retained.
	Spec ProtectionPolicySpec `json:"spec"`
	// Observed state of the policy. Written by the operator.
	Status ProtectionPolicyStatus `json:"status,omitempty"`
}

// ProtectionPolicyList is a list of ProtectionPolicies.
// +kubebuilder:object:root=true
type ProtectionPolicyList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []ProtectionPolicy `json:"items"`
}
