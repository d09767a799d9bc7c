package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// MaxStoreName is how long the name of a BackupStore can be. It is a part of each backup's ID,
// which CSI limits to 128 bytes. The schema has the same number.
const MaxStoreName = 32

// The keys of a BackupStore's Secrets.
const (
	KeyAccessKeyID     = "AWS_ACCESS_KEY_ID"
	KeySecretAccessKey = "AWS_SECRET_ACCESS_KEY"
	KeySessionToken    = "AWS_SESSION_TOKEN" // optional
	KeyCA              = "ca.crt"            // optional: certificates to trust besides the public ones
	KeyIdentity        = "identity"          // in the Secret with the private key
)

// BackupStoreSpec says where backups go, who can read them, and who may create them.
// +kubebuilder:validation:XValidation:rule="has(self.prefix) == has(oldSelf.prefix) && (!has(self.prefix) || self.prefix == oldSelf.prefix)",message="the prefix cannot change, because existing backups are there; create another BackupStore"
type BackupStoreSpec struct {
	// Address of the S3 service, such as s3.eu-central-1.amazonaws.com or http://10.0.0.5:9000.
	// Without a scheme, HTTPS is used.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=512
	// +kubebuilder:validation:XValidation:rule="!self.contains('@')",message="the endpoint must not contain credentials; put them into the Secret"
	Endpoint string `json:"endpoint"`
	// Name of the bucket. It must exist.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=255
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="the bucket cannot change, because existing backups are there; create another BackupStore"
	Bucket string `json:"bucket"`
	// Directory in the bucket. Cask touches no object outside of it.
	// +optional
	// +kubebuilder:validation:MaxLength=256
	Prefix string `json:"prefix,omitempty"`
	// Region of the bucket. When empty, the service is asked.
	// +optional
	// +kubebuilder:validation:MaxLength=64
	Region string `json:"region,omitempty"`
	// Name of a Secret in Cask's namespace with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and
	// optionally AWS_SESSION_TOKEN and ca.crt.
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Secret string `json:"secret"`
	// Public age keys (age1...) that backups are encrypted to. The private key of any of them
	// restores a backup.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MaxLength=4096
	// +kubebuilder:validation:items:XValidation:rule="!self.contains('AGE-SECRET-KEY')",message="this is a private key; give its public key, which begins with age1"
	// +listType=atomic
	Recipients []string `json:"recipients"`
	// Name of a Secret in Cask's namespace with a private age key under the key identity.
	// Restores, drills and standby volumes need it. Backups do not.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	IdentitySecret string `json:"identitySecret,omitempty"`
	// Namespaces whose claims may use the store. An entry that ends with * matches each name that
	// begins so, and * alone matches all.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MinLength=1
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:items:Pattern=`^[-a-z0-9]*\*?$`
	// +listType=atomic
	Namespaces []string `json:"namespaces"`
	// Number of days for which objects are locked against deletion (S3 Object Lock, compliance
	// mode). The bucket must have Object Lock enabled. 0 locks nothing.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=3650
	LockDays int32 `json:"lockDays,omitempty"`
	// How long a deleted backup stays in the bucket and can be restored, such as 36h or 7d.
	// +kubebuilder:default="7d"
	// +kubebuilder:validation:MaxLength=32
	KeepDeleted string `json:"keepDeleted,omitempty"`
	// Time in which all stored parts are read and checked, a share each day: at least 1m, or never.
	// +kubebuilder:default="30d"
	// +kubebuilder:validation:MaxLength=32
	VerifyEvery string `json:"verifyEvery,omitempty"`
	// Limit for the traffic of each mover, in bytes per second, such as 10MB/s or 50Mi.
	// Unlimited when absent.
	// +optional
	// +kubebuilder:validation:MaxLength=32
	Bandwidth string `json:"bandwidth,omitempty"`
}

// BackupStoreStatus is the observed state of a store. The operator writes it.
type BackupStoreStatus struct {
	// When a mover last tried the bucket. That happens after each change of the spec, after a
	// backup has failed, and until the store is ready.
	// +optional
	ProbedAt *metav1.Time `json:"probedAt,omitempty"`
	// Conditions of the store: Ready and ConditionalWrites.
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ConditionConditionalWrites of a BackupStore says whether the service refuses to overwrite an
// object when it is asked not to (If-None-Match). Replication needs that.
const ConditionConditionalWrites = "ConditionalWrites"

// BackupStore is an S3 bucket for backups. A VolumeSnapshotClass with the parameter store sends
// its snapshots there. Deleting the BackupStore deletes nothing in the bucket.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:scope=Cluster,shortName=cstore
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,30}[a-z0-9])?$')",message="a BackupStore's name has at most 32 characters and no dot: it is a part of the IDs of backups"
// +kubebuilder:printcolumn:name="Endpoint",type=string,JSONPath=`.spec.endpoint`
// +kubebuilder:printcolumn:name="Bucket",type=string,JSONPath=`.spec.bucket`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type BackupStore struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Where backups go, who can read them, and who may create them.
	Spec BackupStoreSpec `json:"spec"`
	// Observed state of the store. Written by the operator.
	Status BackupStoreStatus `json:"status,omitempty"`
}

// BackupStoreList is a list of BackupStores.
// +kubebuilder:object:root=true
type BackupStoreList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []BackupStore `json:"items"`
}
