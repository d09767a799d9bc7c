package growth

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/settings"
)

const (
	mib = 1 << 20
	// maxUnspanned is how much of its device a file system may leave out. XFS drops a last
	// allocation group of less than 16Mi, and ext4 a last block group that cannot hold its metadata.
	maxUnspanned = 16 * mib
	// minStep makes the file system before a step too small for the capacity after it.
	minStep = 2 * maxUnspanned
)

// State is what is known about one volume.
type State struct {
	Volume   *v1alpha1.Volume
	Claim    *corev1.PersistentVolumeClaim // that is bound to it
	Class    *storagev1.StorageClass       // of Claim; nil when it does not exist
	Fullness attachments.Fullness          // of the current attachment; zero when not reported
}

// Decision is what the operator does about one volume.
type Decision struct {
	// Condition is v1alpha1.ConditionGrowable, or nil for a claim that does not grow.
	Condition *metav1.Condition
	// Request is the size that the claim should ask for now, if CheckRoom agrees; 0: none.
	Request int64
}

// Decide says whether a claim takes a step.
func Decide(s State) Decision {
	policy, err := settings.GrowthOf(s.Volume.Spec.VolumeGrowth, s.Claim.Annotations)
	switch {
	case err != nil:
		return Decision{Condition: blocked(v1alpha1.ReasonInvalidGrowth, "%v", err)}
	case policy.ToBytes == 0, s.Claim.DeletionTimestamp != nil:
		return Decision{}
	case !HasWritableFileSystem(s.Volume, s.Claim):
		if !settings.AnnotatesGrowth(s.Claim.Annotations) {
			return Decision{} // one class serves all kinds of claims
		}
		return Decision{Condition: blocked(v1alpha1.ReasonNoFileSystem,
			"only a file system that pods write to can grow automatically, and this volume is raw block or read-only; remove the claim's annotations cask.storage/grow-*")}
	case s.Class == nil:
		return Decision{Condition: blocked(v1alpha1.ReasonNotExpandable,
			"Kubernetes expands only claims whose StorageClass exists; create the claim's class with allowVolumeExpansion: true")}
	case s.Class.AllowVolumeExpansion == nil || !*s.Class.AllowVolumeExpansion:
		return Decision{Condition: blocked(v1alpha1.ReasonNotExpandable, "StorageClass %s does not allow expansion; set allowVolumeExpansion: true in it", s.Class.Name)}
	case s.Fullness.Percent() < policy.AtPercent:
		return Decision{Condition: condition(metav1.ConditionTrue, v1alpha1.ReasonBelowThreshold, Describe(policy))}
	}
	return decideStep(s, policy)
}

// decideStep is for a file system that is reported at or above its threshold.
func decideStep(s State, policy settings.Growth) Decision {
	request, capacity := Request(s.Claim), capacityOf(s.Claim)
	if why, failed := findFailure(s.Claim); failed && request > capacity {
		return Decision{Condition: blocked(v1alpha1.ReasonExpansionFailed,
			"the expansion to %s has failed, and no other begins before it has succeeded: %.1000s", formatSize(request), why)}
	}
	current := s.Fullness.Size >= capacity-maxUnspanned && s.Fullness.Size <= s.Volume.CurrentSize()
	if request > capacity || !current {
		return Decision{Condition: expanding(max(request, capacity))}
	}
	if capacity >= policy.ToBytes {
		return Decision{Condition: blocked(v1alpha1.ReasonLimitReached,
			"the file system is at least %s full, and the claim has reached its limit of %s; free space, or raise the limit with the claim's annotation %s",
			policy.At(), policy.To(), v1alpha1.AnnotationGrowTo)}
	}
	next := nextSize(capacity, policy)
	return Decision{Condition: expanding(next), Request: next}
}

// nextSize is for a capacity below the limit.
func nextSize(capacity int64, policy settings.Growth) int64 {
	step := max(policy.ByBytes, capacity*int64(policy.ByPercent)/100, minStep)
	return min((capacity+step+mib-1)/mib*mib, policy.ToBytes)
}

// Describe says in one clause how a claim grows.
func Describe(policy settings.Growth) string {
	return fmt.Sprintf("the claim grows by %s when its file system is %s full, up to %s", policy.By(), policy.At(), policy.To())
}

// HasWritableFileSystem reports whether a node can measure and grow what is on a volume.
func HasWritableFileSystem(v *v1alpha1.Volume, claim *corev1.PersistentVolumeClaim) bool {
	block := claim.Spec.VolumeMode != nil && *claim.Spec.VolumeMode == corev1.PersistentVolumeBlock
	writable := slices.ContainsFunc(claim.Spec.AccessModes, func(m corev1.PersistentVolumeAccessMode) bool { return m != corev1.ReadOnlyMany })
	return !block && writable && !v.Spec.ReadOnly
}

// Request is the size that a claim asks for.
func Request(claim *corev1.PersistentVolumeClaim) int64 {
	return claim.Spec.Resources.Requests.Storage().Value()
}

func capacityOf(claim *corev1.PersistentVolumeClaim) int64 {
	return claim.Status.Capacity.Storage().Value()
}

// IsExpanding reports whether a bound claim asks for more than it has, and may still get it.
func IsExpanding(claim *corev1.PersistentVolumeClaim) bool {
	_, failed := findFailure(claim)
	return claim.Status.Phase == corev1.ClaimBound && Request(claim) > capacityOf(claim) && !failed
}

// findFailure returns the error of an expansion. Without the feature RecoverVolumeExpansionFailure,
// Kubernetes records none, and the expansion looks like one in progress.
func findFailure(claim *corev1.PersistentVolumeClaim) (message string, failed bool) {
	for _, c := range claim.Status.Conditions {
		isError := c.Type == corev1.PersistentVolumeClaimControllerResizeError || c.Type == corev1.PersistentVolumeClaimNodeResizeError
		if isError && c.Status == corev1.ConditionTrue {
			return c.Message, true
		}
	}
	return "", false
}

// Refused is the condition after the API server has not accepted a request.
func Refused(request int64, err error) *metav1.Condition {
	return blocked(v1alpha1.ReasonRequestRefused, "the claim cannot ask for %s; this is retried: %.1000s", formatSize(request), err.Error())
}

func expanding(size int64) *metav1.Condition {
	return condition(metav1.ConditionUnknown, v1alpha1.ReasonExpanding, "the claim and its file system are being expanded to "+formatSize(size))
}

func blocked(reason, format string, args ...any) *metav1.Condition {
	return condition(metav1.ConditionFalse, reason, fmt.Sprintf(format, args...))
}

func condition(status metav1.ConditionStatus, reason, message string) *metav1.Condition {
	return &metav1.Condition{Type: v1alpha1.ConditionGrowable, Status: status, Reason: reason, Message: message}
}

func formatSize(bytes int64) string { return resource.NewQuantity(bytes, resource.BinarySI).String() }
