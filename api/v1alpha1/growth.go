package v1alpha1

// VolumeGrowth says when the operator expands the volume's PersistentVolumeClaim. An annotation
// of the claim overrides the field of the same name.
type VolumeGrowth struct {
	// How full the file system may get, by bytes or by inodes, before the claim grows: 50% to
	// 99%. Defaults to 80%. The claim's annotation cask.storage/grow-at overrides it.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	GrowAt string `json:"growAt,omitempty"`
	// How much the claim grows in one step: a percentage of its capacity, or a size such as 5Gi.
	// Defaults to 20%. The claim's annotation cask.storage/grow-by overrides it.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	GrowBy string `json:"growBy,omitempty"`
	// Size up to which the claim grows automatically, such as 100Gi. When absent or off, it does
	// not grow. The claim's annotation cask.storage/grow-to overrides it.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	GrowTo string `json:"growTo,omitempty"`
}

// GrowOff is the value of GrowTo that turns automatic growth off.
const GrowOff = "off"

// Annotations of a PersistentVolumeClaim, with the values of the fields of VolumeGrowth.
const (
	AnnotationGrowAt = "cask.storage/grow-at"
	AnnotationGrowBy = "cask.storage/grow-by"
	AnnotationGrowTo = "cask.storage/grow-to"
)

// ConditionGrowable is False while a claim that should grow automatically cannot, and Unknown
// while it is being expanded. Other volumes do not have it (operator).
const ConditionGrowable = "Growable"

// The reasons of ConditionGrowable.
const (
	ReasonBelowThreshold     = "BelowThreshold" // True
	ReasonExpanding          = "Expanding"      // Unknown
	ReasonInvalidGrowth      = "InvalidGrowth"
	ReasonNoFileSystem       = "NoFileSystem"
	ReasonNotExpandable      = "NotExpandable"
	ReasonExpansionFailed    = "ExpansionFailed"
	ReasonLimitReached       = "LimitReached"
	ReasonReplicaUnavailable = "ReplicaUnavailable"
	ReasonPoolFull           = "PoolFull"
	ReasonRequestRefused     = "RequestRefused"
)
