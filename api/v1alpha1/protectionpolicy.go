package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// ProtectionPolicySpec says which claims get snapshots, when, and how many of them stay.
type ProtectionPolicySpec struct {
	// Label selector for the claims in the policy's namespace. An empty one selects all.
	Selector metav1.LabelSelector `json:"selector"`
	// When snapshots are taken, in the format of a CronJob: "0 * * * *" or "@daily".
	// +kubebuilder:validation:MaxLength=256
	Schedule string `json:"schedule"`
	// Time zone of the schedule and of keep, such as Europe/Berlin. UTC when absent.
	// +optional
	// +kubebuilder:validation:MaxLength=64
	TimeZone string `json:"timeZone,omitempty"`
	// Whether the snapshots of all claims are of one instant, as a VolumeGroupSnapshot.
	// +optional
	Together bool `json:"together,omitempty"`
	// Name of the VolumeSnapshotClass, or with together of the VolumeGroupSnapshotClass.
	// +kubebuilder:default=cask
	// +kubebuilder:validation:MaxLength=253
	ClassName string `json:"className,omitempty"`
	// Snapshots that stay. One stays if any rule keeps it, and the last good one always does.
	Keep Keep `json:"keep"`
	// Whether the policy takes and deletes nothing for now.
	// +optional
	Paused bool `json:"paused,omitempty"`
}

// Keep has the rules for the snapshots that stay. Periods without a snapshot do not count.
// +kubebuilder:validation:MinProperties=1
type Keep struct {
	// Number of newest snapshots.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Last int32 `json:"last,omitempty"`
	// Number of hours of which the newest snapshot stays.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Hourly int32 `json:"hourly,omitempty"`
	// Number of days of which the newest snapshot stays.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Daily int32 `json:"daily,omitempty"`
	// Number of weeks of which the newest snapshot stays.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Weekly int32 `json:"weekly,omitempty"`
	// Number of months of which the newest snapshot stays.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=200
	Monthly int32 `json:"monthly,omitempty"`
}

// ProtectedClaim is the state of one claim that a policy selects.
type ProtectedClaim struct {
	// Name of the PersistentVolumeClaim.
	Name string `json:"name"`
	// Name of its newest VolumeSnapshot or VolumeGroupSnapshot that is ready.
	// +optional
	LastGood string `json:"lastGood,omitempty"`
	// When that one was requested.
	// +optional
	LastGoodAt *metav1.Time `json:"lastGoodAt,omitempty"`
	// When the next one is due.
	// +optional
	Next *metav1.Time `json:"next,omitempty"`
	// Whether two scheduled times have passed without a good snapshot, or the schedule is invalid.
	// +optional
	Late bool `json:"late,omitempty"`
	// What keeps the next snapshot from being taken.
	// +optional
	WhyNot string `json:"whyNot,omitempty"`
}

// ProtectionPolicyStatus is what the operator says about a policy.
type ProtectionPolicyStatus struct {
	// The claims that the policy selects.
	// +listType=map
	// +listMapKey=name
	// +optional
	Claims []ProtectedClaim `json:"claims,omitempty"`
	// When a snapshot was last deleted early, because a pool ran short of space.
	// +optional
	LastEarlyDeletion *metav1.Time `json:"lastEarlyDeletion,omitempty"`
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

// ProtectionPolicy takes snapshots of claims on a schedule. They stay when it is deleted.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=cpp
// +kubebuilder:validation:XValidation:rule="size(self.metadata.name) <= 63",message="a ProtectionPolicy's name has at most 63 characters: it is a label of its snapshots"
// +kubebuilder:printcolumn:name="Schedule",type=string,JSONPath=`.spec.schedule`
// +kubebuilder:printcolumn:name="Protected",type=string,JSONPath=`.status.conditions[?(@.type=="Protected")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Protected")].reason`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type ProtectionPolicy struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Which claims get snapshots, when, and how many of them stay.
	Spec ProtectionPolicySpec `json:"spec"`
	// What the operator says about the policy.
	Status ProtectionPolicyStatus `json:"status,omitempty"`
}

// ProtectionPolicyList is a list of ProtectionPolicies.
// +kubebuilder:object:root=true
type ProtectionPolicyList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []ProtectionPolicy `json:"items"`
}
