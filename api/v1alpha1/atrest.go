package v1alpha1

import "cmp"

// AtRest says how replicas keep the data on their disks.
type AtRest struct {
	// Whether the extents are encrypted (AES-256-XTS, with a LUKS2 header). When it is turned on
	// later, the replicas are replaced one at a time. It cannot be turned off.
	// +optional
	EncryptionAtRest bool `json:"encryptionAtRest,omitempty"`
	// Name of the Secret with the key, in the namespace of the volume's pods. It has the entry key,
	// and during a key change also entries whose names begin with previous. When absent, the
	// operator creates and uses the Secret cask-disk-key.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	EncryptionKeySecret string `json:"encryptionKeySecret,omitempty"`
	// Whether equal records of the volume and its snapshots are stored once. It is for archives:
	// writes take about ten times as much CPU time. It needs a recordSize of at least 64Ki.
	// +optional
	Deduplication bool `json:"deduplication,omitempty"`
}

// DefaultKeySecret is the Secret of encrypted volumes that name none. It has no owner, so it
// outlives their Volumes.
const DefaultKeySecret = "cask-disk-key" //nolint:gosec // a name

// KeySecret names the Secret with the key of an encrypted volume, and nothing for other volumes.
func (a AtRest) KeySecret() string {
	if !a.EncryptionAtRest {
		return ""
	}
	return cmp.Or(a.EncryptionKeySecret, DefaultKeySecret)
}

// KeyIDNone is the KeyID of a replica that is not encrypted.
const KeyIDNone = "none"

// ConditionEncrypted is True while every extent is encrypted with the current key. Only volumes
// with spec.encryptionAtRest have it (operator).
const ConditionEncrypted = "EncryptedAtRest"

// Reasons of ConditionEncrypted.
const (
	ReasonEncrypting = "Encrypting" // replicas that are not encrypted are being replaced
	ReasonKeyChanges = "KeyChanges" // replicas still need a previous key
	ReasonKeyMissing = "KeyMissing" // a replica needs a key that the Secret lacks
)

// VolumeSavings says how much space one replica saves. The figures change in steps of 2%.
type VolumeSavings struct {
	// Size of the records that have data, in bytes.
	DataBytes int64 `json:"dataBytes"`
	// Bytes of that data that compression saves.
	CompressionBytes int64 `json:"compressionBytes"`
	// Bytes that deduplication saves, in the volume and its snapshots.
	// +optional
	DeduplicationBytes int64 `json:"deduplicationBytes,omitempty"`
	// Whether the deduplication table has reached its limit. It then takes no new records.
	// +optional
	TableFull bool `json:"tableFull,omitempty"`
}
