package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ConditionThrottled is present, and True, while requests wait for the volume's I/O limits most of
// the time. It stays for a minute after that (target).
const ConditionThrottled = "Throttled"

// ConditionBusy is present, and True, for 10 minutes after the volume has had 10 or more requests a
// second (target). Its pods then request more CPU.
const ConditionBusy = "Busy"

// IOLimits are the highest rates at which hosts may use a volume. They can change at any time.
type IOLimits struct {
	// Limit for reads and writes together, in operations per second: 100 to 10000000. Unlimited
	// when absent or 0.
	// +optional
	// +kubebuilder:validation:XValidation:rule="self == 0 || self >= 100 && self <= 10000000",message="must be from 100 (the least that a file system needs) to 10000000, or 0 for no limit"
	MaxIops int64 `json:"maxIops,omitempty"`
	// Limit for reads, with the same values as maxIops.
	// +optional
	// +kubebuilder:validation:XValidation:rule="self == 0 || self >= 100 && self <= 10000000",message="must be from 100 (the least that a file system needs) to 10000000, or 0 for no limit"
	MaxReadIops int64 `json:"maxReadIops,omitempty"`
	// Limit for writes and discards, with the same values as maxIops.
	// +optional
	// +kubebuilder:validation:XValidation:rule="self == 0 || self >= 100 && self <= 10000000",message="must be from 100 (the least that a file system needs) to 10000000, or 0 for no limit"
	MaxWriteIops int64 `json:"maxWriteIops,omitempty"`
	// Limit for reads and writes together, in bytes per second: 10M to 1Ti. Unlimited when absent
	// or 0.
	// +optional
	// +kubebuilder:validation:XValidation:rule="[quantity(string(self))].all(q, q == quantity('0') || !q.isLessThan(quantity('10M')) && !q.isGreaterThan(quantity('1Ti')))",message="must be from 10M (the least that a file system needs) to 1Ti, or 0 for no limit"
	MaxBps *resource.Quantity `json:"maxBps,omitempty"`
	// Limit for reads, with the same values as maxBps.
	// +optional
	// +kubebuilder:validation:XValidation:rule="[quantity(string(self))].all(q, q == quantity('0') || !q.isLessThan(quantity('10M')) && !q.isGreaterThan(quantity('1Ti')))",message="must be from 10M (the least that a file system needs) to 1Ti, or 0 for no limit"
	MaxReadBps *resource.Quantity `json:"maxReadBps,omitempty"`
	// Limit for writes, with the same values as maxBps.
	// +optional
	// +kubebuilder:validation:XValidation:rule="[quantity(string(self))].all(q, q == quantity('0') || !q.isLessThan(quantity('10M')) && !q.isGreaterThan(quantity('1Ti')))",message="must be from 10M (the least that a file system needs) to 1Ti, or 0 for no limit"
	MaxWriteBps *resource.Quantity `json:"maxWriteBps,omitempty"`
	// For how long the unused part of each limit is saved: 100ms (the default) to 1h. With
	// maxIops 1000 and burst 10s, an idle volume can do 10000 operations at full speed.
	// +optional
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('100ms') && duration(self) <= duration('1h')",message="must be from 100ms to 1h; omit it for 100ms"
	Burst *metav1.Duration `json:"burst,omitempty"`
}
