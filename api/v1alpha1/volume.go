package v1alpha1

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// VolumeSpec is the desired state of a volume, which users declare with a StorageClass and
// a PersistentVolumeClaim.
// +kubebuilder:validation:XValidation:rule="!(has(self.pool) && has(self.poolSelector))",message="set pool or poolSelector, not both"
// +kubebuilder:validation:XValidation:rule="self.durability == oldSelf.durability && self.compression == oldSelf.compression && self.recordSize == oldSelf.recordSize",message="durability, compression and recordSize cannot change yet"
// +kubebuilder:validation:XValidation:rule="!has(self.zones) || size(self.zones) == 0 || self.consistency == 'quorum'",message="zones are for consistency quorum: one and all count replicas in any zone"
// +kubebuilder:validation:XValidation:rule="!has(self.minVoters) || self.minVoters <= self.replicas",message="minVoters must not be more than replicas"
// +kubebuilder:validation:XValidation:rule="self.frontend == oldSelf.frontend",message="frontend cannot change"
// +kubebuilder:validation:XValidation:rule="(has(self.authentication) ? self.authentication : 'none') == (has(oldSelf.authentication) ? oldSelf.authentication : 'none')",message="authentication cannot change: copy the data to a volume of another StorageClass"
// +kubebuilder:validation:XValidation:rule="!has(self.authentication) || self.authentication == 'none' || self.frontend == 'nvme'",message="authentication nodes is only for frontend nvme"
// +kubebuilder:validation:XValidation:rule="self.frontend == 'iscsi' || !has(self.initiators) && !has(self.authenticationSecret)",message="initiators and authenticationSecret are for frontend iscsi: with frontend nvme only attached nodes may connect"
// +kubebuilder:validation:XValidation:rule="has(self.source) == has(oldSelf.source) && (!has(self.source) || self.source.snapshot == oldSelf.source.snapshot && quantity(string(self.source.size)).compareTo(quantity(string(oldSelf.source.size))) == 0)",message="source cannot change: create another volume"
// +kubebuilder:validation:XValidation:rule="(has(self.readOnly) && self.readOnly) == (has(oldSelf.readOnly) && oldSelf.readOnly)",message="readOnly cannot change: create another volume"
// +kubebuilder:validation:XValidation:rule="has(self.readOnly) && self.readOnly ? has(self.source) && !has(self.attachment) : !has(self.readers)",message="a readOnly volume has a source, and readers in place of an attachment"
// +kubebuilder:validation:XValidation:rule="!has(self.locality) || self.locality != 'strict' || self.replicas == 1 && has(self.preferredNode) && size(self.preferredNode) > 0",message="locality strict needs replicas 1 and a preferredNode"
// +kubebuilder:validation:XValidation:rule="!has(self.locality) || self.locality != 'strict' || has(oldSelf.locality) && oldSelf.locality == 'strict'",message="locality cannot become strict: clone the claim into a StorageClass with locality strict"
// +kubebuilder:validation:XValidation:rule="!has(self.writers) || !has(self.attachment) && !has(self.readers) && !(has(self.readOnly) && self.readOnly) && !(has(self.share) && self.share)",message="writers exclude an attachment, readOnly and share"
// +kubebuilder:validation:XValidation:rule="!(has(self.share) && self.share) || has(self.authentication) && self.authentication == 'nodes' && !(has(self.readOnly) && self.readOnly)",message="a share needs authentication nodes, and cannot be readOnly"
// +kubebuilder:validation:XValidation:rule="!has(self.clients) || has(self.share) && self.share",message="only a share has clients"
// +kubebuilder:validation:XValidation:rule="!has(self.clients) || !has(self.encryption) || self.encryption != 'tls' || has(oldSelf.encryption) && oldSelf.encryption == 'tls'",message="encryption cannot become tls while a share has clients, which have mounted it without: stop the pods that use it first"
// +kubebuilder:validation:XValidation:rule="has(self.encryptionAtRest) && self.encryptionAtRest || !(has(oldSelf.encryptionAtRest) && oldSelf.encryptionAtRest)",message="encryptionAtRest cannot be turned off: clone the claim into another StorageClass"
// +kubebuilder:validation:XValidation:rule="!has(self.encryptionKeySecret) || has(self.encryptionAtRest) && self.encryptionAtRest",message="encryptionKeySecret needs encryptionAtRest"
// +kubebuilder:validation:XValidation:rule="(has(self.deduplication) && self.deduplication) == (has(oldSelf.deduplication) && oldSelf.deduplication)",message="deduplication cannot change: clone the claim into another StorageClass"
// +kubebuilder:validation:XValidation:rule="!(has(self.deduplication) && self.deduplication) || self.recordSize in ['64Ki', '128Ki']",message="deduplication needs a recordSize of 64Ki or 128Ki"
type VolumeSpec struct {
	// Size of the block device that the application sees, in bytes; a multiple of 1Mi. It
	// can grow at any time. A larger size that the volume has not reached yet can be
	// lowered again, down to status.size. (CEL does not treat some sizes from 100Ti as
	// integers; these are accepted unchecked.)
	// +kubebuilder:validation:XValidation:rule="quantity(string(self)).compareTo(quantity('1Mi')) >= 0 && (quantity(string(self)).isInteger() ? quantity(string(self)).asInteger() % 1048576 == 0 : quantity(string(self)).compareTo(quantity('1Ti')) >= 0)",message="size must be a positive multiple of 1Mi"
	Size resource.Quantity `json:"size"`
	// Number of replicas, each on a different node. It can change at any time: a new replica
	// is rebuilt before it votes, and a removed one loses its vote before its pod and its
	// extent are deleted.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=7
	// +kubebuilder:default=3
	Replicas int32 `json:"replicas,omitempty"`
	// Number of replicas that must have a write before it is acknowledged: one, quorum (more
	// than half) or all. With one, status.exposed shows how many writes would be lost with
	// that replica.
	// +kubebuilder:validation:Enum=one;quorum;all
	// +kubebuilder:default=quorum
	Consistency string `json:"consistency,omitempty"`
	// Zones that the quorum is counted in, by the nodes' label topology.kubernetes.io/zone:
	// local is more than half of the replicas in the target's zone, each is more than half
	// in every zone. When empty, all replicas count, whatever their zone.
	// +optional
	// +kubebuilder:validation:Enum="";local;each
	Zones string `json:"zones,omitempty"`
	// Minimum number of voting replicas. Below it, I/O is suspended instead of continuing
	// without the failed replicas. Defaults to more than half of replicas.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=7
	MinVoters *int32 `json:"minVoters,omitempty"`
	// How long the node of a replica may be unavailable before the replica is replaced by a
	// new one on another node. When absent, a replica is replaced only when its node is
	// removed from the cluster. The same time applies to a failed or missing disk, but there
	// it defaults to 10 minutes.
	// +optional
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1s')",message="replaceAfter must be at least 1s; omit it to wait indefinitely"
	ReplaceAfter *metav1.Duration `json:"replaceAfter,omitempty"`
	// How long the volume must be unused before it sleeps: it then has no pods until something
	// needs it. When absent, the volume never sleeps. Volumes that are created for PVCs have 10m
	// unless their StorageClass sets another value.
	// +optional
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('10s')",message="sleepAfter must be at least 10s; omit it to keep the volume awake"
	SleepAfter *metav1.Duration `json:"sleepAfter,omitempty"`
	// How long the volume stays in the recycle bin after its claim is deleted. It is purged
	// earlier if another volume needs its space. When absent, the data is deleted with the claim.
	// +optional
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1s')",message="keepDeleted must be at least 1s; omit it to delete the data with the claim"
	KeepDeleted *metav1.Duration `json:"keepDeleted,omitempty"`
	// When a write reaches stable storage: flush is at the next flush, as with any disk
	// that has a write cache; always is before the write is acknowledged.
	// +kubebuilder:validation:Enum=flush;always
	// +kubebuilder:default=flush
	Durability string `json:"durability,omitempty"`
	// Compression algorithm for the data on the replicas.
	// +kubebuilder:validation:Enum=lz4;zstd;"off"
	// +kubebuilder:default=lz4
	Compression string `json:"compression,omitempty"`
	// Unit in which the replicas read, checksum, compress and write data. For a smaller write
	// they must read the rest of the record (read-modify-write).
	// +kubebuilder:validation:Enum="4Ki";"8Ki";"16Ki";"32Ki";"64Ki";"128Ki"
	// +kubebuilder:default="8Ki"
	RecordSize string `json:"recordSize,omitempty"`
	// Protocol between hosts and the volume's target: nvme (NVMe/TCP) or iscsi. Nodes can
	// attach volumes with either. A volume that lists initiators is for them, not for pods.
	// +kubebuilder:validation:Enum=nvme;iscsi
	// +kubebuilder:default=nvme
	Frontend string `json:"frontend,omitempty"`
	// iSCSI names of initiators that are not pods. They may log in while the volume is not
	// attached to a node. A name is not authentication: set authenticationSecret too.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:MaxLength=223
	// +kubebuilder:validation:items:Pattern=`^(iqn|eui|naa)\.[-.:a-z0-9]+$`
	Initiators []string `json:"initiators,omitempty"`
	// Name of the Secret with the CHAP credentials that initiators must present. It is in
	// the namespace of the volume's pods, and has the keys of a Secret of type
	// kubernetes.io/iscsi-chap: node.session.auth.username and node.session.auth.password,
	// and with the suffix _in the credentials that the target presents to the initiators.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	AuthenticationSecret string `json:"authenticationSecret,omitempty"`
	// How a node authenticates to the volume's target. With none (the default when absent),
	// the target checks only the node's name. With nodes, the node must also have the volume's
	// keys (bidirectional DH-HMAC-CHAP). The operator creates the keys in the Secret
	// <volume>-auth in the namespace of the volume's pods. Volumes that are created for PVCs
	// use nodes unless their StorageClass sets none.
	// +optional
	// +kubebuilder:validation:Enum=none;nodes
	Authentication string `json:"authentication,omitempty"`
	// Encryption of the volume's traffic: none (the default) or tls (TLS 1.3). It covers target and
	// replicas, and with authentication nodes also new attachments in user space. Target and replicas
	// authenticate each other in either case. A change restarts the volume's pods one at a time.
	// +optional
	// +kubebuilder:validation:Enum=none;tls
	Encryption string `json:"encryption,omitempty"`
	// Name of the StoragePool for the replicas. Any pool when empty.
	// +optional
	// +kubebuilder:validation:MaxLength=50
	Pool string `json:"pool,omitempty"`
	// Whether replicas in other pools move to spec.pool, one at a time. Otherwise spec.pool
	// applies only to new replicas.
	// +optional
	MoveToPool bool `json:"moveToPool,omitempty"`
	// Label selector for the StoragePools that may hold replicas. Any pool when absent.
	// +optional
	PoolSelector *metav1.LabelSelector `json:"poolSelector,omitempty"`
	// Node that the first consumer was scheduled to. A replica and the target are placed
	// there if possible.
	// +optional
	PreferredNode string `json:"preferredNode,omitempty"`
	// What follows the pod that uses the volume. With target (the default), the target moves to
	// the pod's node at attach. With replica, one replica follows too. With strict, the only
	// replica and the pod stay on preferredNode. With none, nothing moves.
	// +optional
	// +kubebuilder:validation:Enum=none;target;replica;strict
	Locality string `json:"locality,omitempty"`
	// PersistentVolumeClaim that the volume was created for, as <namespace>/<name>. Empty
	// when unknown.
	// +optional
	// +kubebuilder:validation:MaxLength=317
	Claim string `json:"claim,omitempty"`
	// The one node that may use the volume now. Set by the CSI controller. The target
	// admits no other host.
	// +optional
	Attachment *VolumeAttachment `json:"attachment,omitempty"`
	// Snapshot that the volume is cloned or restored from. The volume can be used immediately,
	// and copies the data in the background. Without a source the volume starts empty.
	// +optional
	Source *VolumeSource `json:"source,omitempty"`
	// When a clone or restored volume copies the data of its source. With background (the
	// default), it starts after 10 minutes. With linked, it starts only when the source is
	// deleted.
	// +optional
	// +kubebuilder:validation:Enum=background;linked
	Clone string `json:"clone,omitempty"`
	// Whether the volume serves the data of its source and rejects writes. Such a volume is a
	// linked clone, and several nodes can use it.
	// +optional
	ReadOnly bool `json:"readOnly,omitempty"`
	// The nodes that may use a readOnly volume now. Set by the CSI controller.
	// +optional
	// +listType=map
	// +listMapKey=node
	// +kubebuilder:validation:MaxItems=24
	Readers []VolumeAttachment `json:"readers,omitempty"`
	// The nodes that may write to a raw block volume with ReadWriteMany now, in place of an
	// attachment.
	// +optional
	// +kubebuilder:validation:XValidation:rule="size(self) <= 24",message="at most 24 nodes can write"
	Writers Hosts `json:"writers,omitempty"`
	// Whether the volume is a file system that several nodes share. Its attachment is then that of
	// the share's pod.
	// +optional
	Share bool `json:"share,omitempty"`
	// The nodes that may mount the share now.
	// +optional
	Clients Hosts `json:"clients,omitempty"`

	AtRest       `json:",inline"`
	ShareAccess  `json:",inline"`
	IOLimits     `json:",inline"`
	VolumeGrowth `json:",inline"`
}

// MaxReaders is the number of nodes that a target has connections for. The schema has the same.
const MaxReaders = 24

// The values of Clone.
const (
	CloneBackground = "background"
	CloneLinked     = "linked"
)

// VolumeSource names the snapshot that a volume is cloned or restored from.
type VolumeSource struct {
	// Name of the Snapshot, or ID of the backup.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Snapshot string `json:"snapshot"`
	// Size of the snapshot. The volume has at least this size.
	Size resource.Quantity `json:"size"`
}

// VolumeSourceStatus describes the source of a clone or restored volume, and how much is
// copied.
type VolumeSourceStatus struct {
	// Name of the Volume that the snapshot was taken from.
	Volume string `json:"volume"`
	// Sequence number of the snapshot in the history of that volume.
	Seq int64 `json:"seq"`
	// Address at which that volume's target serves its snapshots, as host:port.
	Address string `json:"address"`
	// Whether the snapshot is deleted, so that copying starts immediately. Otherwise it starts
	// after some minutes, so volumes that exist only for a backup copy nothing.
	// +optional
	Urgent bool `json:"urgent,omitempty"`
	// Amount of data that is not copied yet, and is still read from the snapshot. Written by
	// the target.
	// +optional
	Remaining *resource.Quantity `json:"remaining,omitempty"`
	// Whether everything is copied. The snapshot is then no longer needed. Written by the
	// target.
	// +optional
	Copied bool `json:"copied,omitempty"`
}

// VolumeAttachment allows one node to use a volume.
type VolumeAttachment struct {
	// Name of the node.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[^:]+$`
	Node string `json:"node"`
	// Unique ID of this attachment. A host that reconnects with an older ID is rejected.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=64
	// +kubebuilder:validation:Pattern=`^[^:]+$`
	ID string `json:"id"`
	// Whether the volume is attached read-only.
	ReadOnly bool `json:"readOnly,omitempty"`
}

// The replica states, as the target sees them.
const (
	ReplicaInSync     = "InSync"     // has every operation, counts
	ReplicaCatchingUp = "CatchingUp" // receives the operations it missed
	ReplicaRebuilding = "Rebuilding" // receives the blocks it missed; does not count
	ReplicaOffline    = "Offline"    // not connected
	ReplicaFailed     = "Failed"     // refused or broken; see reason
	ReplicaUnknown    = "Unknown"    // no target has spoken to it yet
)

// VolumeReplica is one copy of the volume. The operator writes id, node, pool, zone,
// address, leaving and releasing; the target writes state, reason, message and keyID; the IO
// container writes reservedBytes and released.
type VolumeReplica struct {
	// Identifier of the replica, unique within the volume and never reused: r0, r1, …
	ID string `json:"id"`
	// Name of the node that has the replica.
	Node string `json:"node"`
	// Name of the StoragePool that has the replica's extent.
	Pool string `json:"pool"`
	// ID of the disk that has the extent, in a pool of devices.
	// +optional
	Disk string `json:"disk,omitempty"`
	// Zone of the node, from its label topology.kubernetes.io/zone.
	Zone string `json:"zone,omitempty"`
	// Address of the replica's Service, as host:port.
	Address string `json:"address,omitempty"`
	// State of the replica as the target sees it: InSync, CatchingUp, Rebuilding, Offline,
	// Failed or Unknown.
	State string `json:"state,omitempty"`
	// Short reason for the state.
	Reason string `json:"reason,omitempty"`
	// Explanation of the state, or progress of the replica.
	Message string `json:"message,omitempty"`
	// ID of the key that the extent needs, or none if it is not encrypted. Absent until the replica
	// has reported it, and without spec.encryptionAtRest.
	// +optional
	// +kubebuilder:validation:MaxLength=64
	KeyID string `json:"keyID,omitempty"`
	// Space that the pool reserves for the replica, including the space for its snapshots.
	// Absent while that is no more than the volume itself needs. A new replica gets the same
	// amount.
	// +optional
	ReservedBytes int64 `json:"reservedBytes,omitempty"`
	// Why this replica is being removed from the volume. Empty when it is not. The target
	// removes it from the voters, and it cannot become a voter again while this field is set.
	// The operator clears the field only while the replica still votes.
	// +optional
	Leaving string `json:"leaving,omitempty"`
	// Whether the extent may be deleted: the replica is leaving, is no longer a voter, and has
	// no pod.
	// +optional
	Releasing bool `json:"releasing,omitempty"`
	// Whether the extent is permanently deleted. The IO container of node and pool deletes
	// the extent and then sets this field. It does so only while this entry names its own
	// node and pool, and only in two cases: the Volume has a deletionTimestamp and its
	// condition Deleting is True with reason ReleasingExtents; or the entry is releasing
	// and not among the voters. By then the operator has seen that the replica's last pod
	// is gone. An extent that does not exist counts as deleted. When every entry is
	// released, or its node is no longer in the cluster, the operator removes the
	// finalizer. Nothing else ever causes an extent to be deleted, not even the absence of
	// the Volume.
	// +optional
	Released bool `json:"released,omitempty"`
}

// VolumeTarget says where the volume is served. The target writes it in the same update
// that acquires its epoch.
type VolumeTarget struct {
	// Name of the target's pod.
	Pod string `json:"pod,omitempty"`
	// Name of the node that the target's pod runs on.
	Node string `json:"node,omitempty"`
	// Zone of the node. Written by the operator.
	Zone string `json:"zone,omitempty"`
	// Address of the frontend, as host:port. It belongs to a Service that outlives the pod.
	// Written by the operator.
	Address string `json:"address,omitempty"`
	// ID of the only attachment whose hosts may be connected to this target. The hosts of
	// all others have been disconnected. It is set before the first host of an attachment
	// is admitted, and cleared only after the last one was disconnected: when empty, this
	// target serves no host.
	Attachment string `json:"attachment,omitempty"`
	// IDs of the entries of spec.writers whose hosts may be connected, with the same promise as
	// attachment.
	// +optional
	// +listType=set
	Writers []string `json:"writers,omitempty"`
	// Whether the target accepts TLS from nodes. Those of v0.2.0 and earlier do not.
	// +optional
	TLS bool `json:"tls,omitempty"`
	// ID of the oldest attachment and a digest of the keys that it received, as ID:digest.
	// Written by the operator.
	// +optional
	Keys string `json:"keys,omitempty"`
}

// The volume states.
const (
	VolumePending   = "Pending"   // not placed, or never served
	VolumeHealthy   = "Healthy"   // serving, every replica in sync
	VolumeDegraded  = "Degraded"  // serving, but a replica is not in sync, or hosts may get no data or wrong data
	VolumeSuspended = "Suspended" // I/O waits for replicas
	VolumeAsleep    = "Asleep"    // unused, and without pods
	VolumeDeleting  = "Deleting"
)

// VolumeStatus is the observed state of the volume. The fields epoch, holder, initialized,
// lostEpoch, voters, level, voterZones, localZone and refused are the replication record:
// they change by compare-and-swap only, and editing them by hand loses data.
type VolumeStatus struct {
	// Fencing generation of the newest target.
	// +kubebuilder:validation:Minimum=0
	Epoch int64 `json:"epoch,omitempty"`
	// Target instance that acquired the epoch.
	Holder string `json:"holder,omitempty"`
	// Whether the volume may have data. Set before the first write is accepted; after that, an
	// empty replica does not count for the quorum.
	Initialized bool `json:"initialized,omitempty"`
	// Epoch of the last recovery that may have lost acknowledged writes that were not
	// flushed; 0 if there was none. Hosts that had the volume open before it get I/O
	// errors.
	// +kubebuilder:validation:Minimum=0
	// +optional
	LostEpoch int64 `json:"lostEpoch,omitempty"`
	// IDs of the replicas that count for the quorum.
	// +optional
	Voters []string `json:"voters,omitempty"`
	// Persistent reservations that must survive a restart of the target, as hosts requested,
	// in the format of its frontend. Only the holder writes them.
	// +optional
	// +kubebuilder:validation:MaxLength=65536
	Reservations string `json:"reservations,omitempty"`
	// Consistency level that is in effect now: one, quorum, all, local or each.
	// +optional
	Level string `json:"level,omitempty"`
	// Zones that the voters are counted in, by replica ID.
	// +optional
	VoterZones map[string]string `json:"voterZones,omitempty"`
	// Zone whose voters count at the level local.
	// +optional
	LocalZone string `json:"localZone,omitempty"`
	// Why targets reject this replication record: replicas or a running target know a newer
	// one. Restore the newest record, then clear this field.
	// +optional
	Refused string `json:"refused,omitempty"`
	// Number for the ID of the next replica.
	// +optional
	NextReplica int32 `json:"nextReplica,omitempty"`
	// UID of this object while the volume is known to be new and its claim has never been
	// bound. If the claim is deleted in that time, the operator deletes the Volume.
	// +optional
	Provisioning string `json:"provisioning,omitempty"`
	// Summary of the conditions: Pending, Healthy, Degraded, Suspended, Asleep or Deleting.
	State string `json:"state,omitempty"`
	// Replicas in sync out of all replicas, such as "2/3".
	InSync string `json:"inSync,omitempty"`
	// Voters in sync out of all voters, such as "2/3".
	Voting string `json:"voting,omitempty"`
	// Order of magnitude of the acknowledged operations that only one replica had at some time
	// during the last few seconds. They would have been lost with that replica.
	// +optional
	Exposed int64 `json:"exposed,omitempty"`
	// Source of a clone or restored volume. Absent for a volume that started empty.
	// +optional
	Source *VolumeSourceStatus `json:"source,omitempty"`
	// The last request to roll back to a snapshot.
	// +optional
	Rollback *VolumeRollback `json:"rollback,omitempty"`
	// Size that hosts may use now. It becomes spec.size when every replica has space for it.
	// +optional
	Size *resource.Quantity `json:"size,omitempty"`
	// Space that compression and deduplication save on each replica. Absent while there is no data.
	// +optional
	Savings *VolumeSavings `json:"savings,omitempty"`
	// Change of the consistency level or of the voters that is in progress.
	// +optional
	Change string `json:"change,omitempty"`
	// Where the volume is served. The target writes it in the same update that acquires its
	// epoch.
	// +optional
	Target VolumeTarget `json:"target,omitempty"`
	// Where the share is served. Absent for other volumes.
	// +optional
	Share *VolumeShare `json:"share,omitempty"`
	// Replicas of the volume, including those that are being removed.
	// +listType=map
	// +listMapKey=id
	// +optional
	Replicas []VolumeReplica `json:"replicas,omitempty"`
	// Where the volume is used, or was used last. Written by the operator.
	// +optional
	Locality *VolumeLocality `json:"locality,omitempty"`
	// The last request to move a replica, for locality or rebalancing, and its result.
	// +optional
	Move *VolumeMove `json:"move,omitempty"`
	// Result of the last comparison of the replicas.
	// +optional
	Verification *VolumeVerification `json:"verification,omitempty"`
	// When the last scrub ended that the volume was woken for.
	// +optional
	Scrubbed *metav1.Time `json:"scrubbed,omitempty"`
	// Whether the volume sleeps, or why it does not. Absent without spec.sleepAfter.
	// +optional
	Sleep *VolumeSleep `json:"sleep,omitempty"`
	// The last request to repair replicas that differ, and its result.
	// +optional
	Repair *VolumeRepair `json:"repair,omitempty"`
	// What the extents say about the volume's claim, for a recovery from the disks alone. Absent
	// until a target has described the volume to its replicas.
	// +optional
	Described string `json:"described,omitempty"`
	// Conditions of the volume.
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// VolumeRollback asks the target to roll the volume back to one of its snapshots. It is
// not in the spec, because a restore of the object would then repeat the rollback.
type VolumeRollback struct {
	// Name of the Snapshot.
	Snapshot string `json:"snapshot"`
	// UID of the Snapshot.
	UID string `json:"uid"`
	// Time after which the rollback must not begin, so that a status restored from a backup
	// does not repeat it. A rollback that has begun is finished at any time.
	// +kubebuilder:validation:Format=date-time
	// +optional
	StartDeadline string `json:"startDeadline,omitempty"`
	// Whether the target has finished. Until then no node can attach the volume.
	// +optional
	Ended bool `json:"ended,omitempty"`
	// Why the rollback failed.
	// +optional
	Failed string `json:"failed,omitempty"`
}

// VolumeVerification is the result of a comparison of the replicas.
type VolumeVerification struct {
	// Last value of the annotation cask.storage/verify that was handled.
	// +optional
	Request string `json:"request,omitempty"`
	// When the comparison ended.
	Ended metav1.Time `json:"ended"`
	// Release of Cask that completed the comparison. After an upgrade, the replicas are compared within an hour.
	// +optional
	Release string `json:"release,omitempty"`
	// Why the comparison was not completed. Empty when it was.
	// +optional
	Failed string `json:"failed,omitempty"`
	// Sequence number of the operation at which the replicas were compared.
	Seq int64 `json:"seq"`
	// IDs of the replicas that were compared.
	// +optional
	Replicas []string `json:"replicas,omitempty"`
	// Bytes that the data occupies on all replicas.
	HeldBytes int64 `json:"heldBytes"`
	// Bytes of block pointers that were read.
	ReadBytes int64 `json:"readBytes"`
	// Bytes of data that were read because the block pointers differ.
	ComparedBytes int64 `json:"comparedBytes"`
	// Bytes of that data that at least one replica could not read.
	UnreadableBytes int64 `json:"unreadableBytes"`
	// Replicas whose content differs from that of most others, and where. A replica stays listed until it is compared again.
	// +optional
	// +listType=map
	// +listMapKey=id
	Differ []VolumeDifference `json:"differ,omitempty"`
}

// VolumeDifference says where the content of a replica differs from that of the others.
type VolumeDifference struct {
	// ID of the replica.
	ID string `json:"id"`
	// Number of bytes that differ.
	Bytes int64 `json:"bytes"`
	// Ranges that differ, as offset+length in bytes.
	// +kubebuilder:validation:MaxLength=2048
	Extents string `json:"extents"`
}

// The condition types of a Volume.
const (
	ConditionPlaced    = "Placed"      // every replica has a node (operator)
	ConditionServing   = "Serving"     // a target has a quorum and accepts I/O (target)
	ConditionHealthy   = "Healthy"     // every replica is in sync (target)
	ConditionPrefix    = "Complete"    // False after an unclean recovery: unflushed writes may be missing (target)
	ConditionSettled   = "Settled"     // level and voters are as the spec says (target)
	ConditionResized   = "Resized"     // the size is as the spec says (target)
	ConditionIntact    = "Intact"      // False while a replica has damage that stays: blocks that it cannot read (target)
	ConditionRecorded  = "Recorded"    // False while the replication's record, in the status, is not what the target wrote (target)
	ConditionSame      = "Identical"   // False when the last comparison found replicas to differ (target)
	ConditionPodsReady = "PodsReady"   // every pod of the volume is ready (operator)
	ConditionSecret    = "SecretReady" // hosts can authenticate, with spec.authenticationSecret or the keys of spec.authentication (operator)
	// ConditionSource is False while a restore or clone cannot read what it has not copied
	// yet. It is removed when everything is copied (target).
	ConditionSource = "SourceReadable"
	// ConditionPeers is False while target and replicas also serve peers that do not
	// authenticate with the volume's key: some of its pods run a release without keys
	// (operator).
	ConditionPeers     = "PeersAuthenticated"
	ConditionUpdated   = "Updated"   // False while pods of the volume are to be restarted for a new version or setting (operator)
	ConditionDeleting  = "Deleting"  // what deletion waits for (operator)
	ConditionDrainable = "Drainable" // False while a drain waits for a replica that the volume needs, with how far its replacement is (operator)
)

// ReasonNoRoom is the reason of ConditionDrainable when no other node can take a
// replica that the volume needs: see AnnotationAllowPause.
const ReasonNoRoom = "NoRoom"

// ReasonReleasingExtents is the reason of ConditionDeleting that lets the IO containers
// delete the extents of a Volume; see VolumeReplica.Released.
const ReasonReleasingExtents = "ReleasingExtents"

// ReasonHasSnapshots is the reason of ConditionDeleting while only snapshots keep a deleted
// Volume.
const ReasonHasSnapshots = "HasSnapshots"

// The keys in the authentication Secret of an iSCSI volume, as in a Secret of type
// kubernetes.io/iscsi-chap: the credentials of initiators, and those of the target for
// mutual CHAP.
const (
	KeyCHAPUser         = "node.session.auth.username"
	KeyCHAPSecret       = "node.session.auth.password"
	KeyCHAPMutualUser   = KeyCHAPUser + "_in"
	KeyCHAPMutualSecret = KeyCHAPSecret + "_in"
	MaxSecret           = 4096 // bytes of each
)

// The keys in the authentication Secret of an NVMe volume, in the format of nvme
// gen-dhchap-key: the key of hosts, and that of the target.
const (
	KeyDHCHAPHost       = "dhchap.host"
	KeyDHCHAPController = "dhchap.controller"
)

// AuthSecretName names the Secret with the keys of a volume whose nodes authenticate.
// StorageClasses write the same name as ${pv.name}-auth.
func AuthSecretName(volume string) string { return volume + "-auth" }

// PeerSecretName names the Secret with the key that the volume's target and replicas use
// to authenticate each other.
func PeerSecretName(volume string) string { return volume + "-peers" }

// NodeKeySecret names the Secret with the key that the CSI controller seals the
// keys of volumes with, for the node that a volume is attached to.
const NodeKeySecret = "cask-node-key"

// The values of Encryption.
const (
	EncryptionNone = "none"
	EncryptionTLS  = "tls"
)

// The values of Authentication.
const (
	AuthenticationNone  = "none"
	AuthenticationNodes = "nodes"
)

// DefaultRecordSize is the record size of volumes that set none.
const DefaultRecordSize = "8Ki"

// RecordSizes lists the valid record sizes.
func RecordSizes() []string { return []string{"4Ki", "8Ki", "16Ki", "32Ki", "64Ki", "128Ki"} }

// RecordBytes is the record size in bytes.
func (s *VolumeSpec) RecordBytes() int64 {
	q := resource.MustParse(cmp.Or(s.RecordSize, DefaultRecordSize)) // one of RecordSizes
	return q.Value()
}

// NodesAuthenticate reports whether nodes must authenticate.
func (v *Volume) NodesAuthenticate() bool { return v.Spec.Authentication == AuthenticationNodes }

// The frontends.
const (
	FrontendNVMe  = "nvme"
	FrontendISCSI = "iscsi"
)

// FrontendPort is where the volume's target listens.
func (v *Volume) FrontendPort() int {
	if v.Spec.Frontend == FrontendISCSI {
		return PortISCSI
	}
	return PortNVMe
}

// Volume is one replicated block device. It backs the PersistentVolumes that have its name
// as their volumeHandle.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:scope=Cluster,shortName=cvol
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z]([-a-z0-9]{0,48}[a-z0-9])?$')",message="a Volume's name starts with a letter, ends with a letter or digit, has only lowercase letters, digits and '-', and at most 50 of them: the names of its pods are derived from it"
// +kubebuilder:validation:XValidation:rule="quantity(string(self.spec.size)).compareTo(quantity(string(oldSelf.spec.size))) >= 0 || has(self.status) && has(self.status.size) && quantity(string(self.spec.size)).compareTo(quantity(string(self.status.size))) >= 0",message="a volume can grow, not shrink: copy its data to a smaller volume"
// +kubebuilder:validation:XValidation:rule="!has(self.status) || !has(self.status.rollback) || has(self.status.rollback.ended) && self.status.rollback.ended || !has(self.spec.attachment) && !has(self.spec.readers) && !has(self.spec.initiators)",message="a volume cannot be in use during a rollback"
// +kubebuilder:printcolumn:name="Claim",type=string,JSONPath=`.spec.claim`
// +kubebuilder:printcolumn:name="State",type=string,JSONPath=`.status.state`
// +kubebuilder:printcolumn:name="In Sync",type=string,JSONPath=`.status.inSync`
// +kubebuilder:printcolumn:name="Voting",type=string,JSONPath=`.status.voting`
// +kubebuilder:printcolumn:name="Level",type=string,JSONPath=`.status.level`
// +kubebuilder:printcolumn:name="Exposed",type=integer,JSONPath=`.status.exposed`
// +kubebuilder:printcolumn:name="Size",type=string,JSONPath=`.status.size`
// +kubebuilder:printcolumn:name="Wanted",type=string,priority=1,JSONPath=`.spec.size`
// +kubebuilder:printcolumn:name="Consistency",type=string,priority=1,JSONPath=`.spec.consistency`
// +kubebuilder:printcolumn:name="Zones",type=string,priority=1,JSONPath=`.spec.zones`
// +kubebuilder:printcolumn:name="Min Voters",type=integer,priority=1,JSONPath=`.spec.minVoters`
// +kubebuilder:printcolumn:name="Change",type=string,priority=1,JSONPath=`.status.change`
// +kubebuilder:printcolumn:name="Target",type=string,JSONPath=`.status.target.node`
// +kubebuilder:printcolumn:name="Attached",type=string,JSONPath=`.spec.attachment.node`
// +kubebuilder:printcolumn:name="Frontend",type=string,priority=1,JSONPath=`.spec.frontend`
// +kubebuilder:printcolumn:name="Address",type=string,priority=1,JSONPath=`.status.target.address`
// +kubebuilder:printcolumn:name="Epoch",type=integer,priority=1,JSONPath=`.status.epoch`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.status=="False")].reason`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type Volume struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Desired state of the volume, which users declare with a StorageClass and a
	// PersistentVolumeClaim.
	Spec VolumeSpec `json:"spec"`
	// Observed state of the volume. The fields epoch, holder, initialized, lostEpoch,
	// voters, level, voterZones, localZone and refused are the replication record: they
	// change by compare-and-swap only, and editing them by hand loses data.
	Status VolumeStatus `json:"status,omitempty"`
}

// CurrentSize is the size of the volume in bytes: what hosts may use, or its initial size
// if no target has reported one yet. A larger spec.size is only a request.
func (v *Volume) CurrentSize() int64 {
	if v.Status.Size != nil {
		return v.Status.Size.Value()
	}
	return v.Spec.Size.Value()
}

// Releasing reports whether the extents of the volume are to be deleted now;
// see VolumeReplica.Released.
func (v *Volume) Releasing() bool {
	if v.DeletionTimestamp == nil {
		return false
	}
	for _, c := range v.Status.Conditions {
		if c.Type == ConditionDeleting {
			return c.Status == metav1.ConditionTrue && c.Reason == ReasonReleasingExtents
		}
	}
	return false
}

// Copying reports whether the volume is a clone or restored volume that still needs its
// source.
func (v *Volume) Copying() bool {
	return v.Spec.Source != nil && (v.Status.Source == nil || !v.Status.Source.Copied)
}

// Linked reports whether the volume copies its source only when that is deleted.
func (v *Volume) Linked() bool { return v.Spec.Clone == CloneLinked || v.Spec.ReadOnly }

// Attachments lists the attachments of all nodes that have the volume as a block device. See also Users.
func (v *Volume) Attachments() []VolumeAttachment {
	if a := v.Spec.Attachment; a != nil {
		return []VolumeAttachment{*a}
	}
	if len(v.Spec.Writers) > 0 {
		return v.Spec.Writers.Attachments()
	}
	return v.Spec.Readers
}

// InUse reports whether a host has the volume, or may get it without a new attachment.
func (v *Volume) InUse() bool {
	connected := v.Status.Target.Attachment != "" || len(v.Status.Target.Writers) > 0
	return len(v.Users()) > 0 || connected || len(v.Spec.Initiators) > 0 || v.Annotations[AnnotationFenced] != ""
}

// RollingBack reports whether a rollback to a snapshot is in progress.
func (v *Volume) RollingBack() bool { return v.Status.Rollback != nil && !v.Status.Rollback.Ended }

// Retired reports whether the volume is gone for its users, and only its snapshots keep it.
func (v *Volume) Retired() bool {
	return v.DeletionTimestamp != nil && slices.ContainsFunc(v.Status.Conditions, func(c metav1.Condition) bool {
		return c.Type == ConditionDeleting && c.Status == metav1.ConditionFalse && c.Reason == ReasonHasSnapshots
	})
}

// VolumeList is a list of Volumes.
// +kubebuilder:object:root=true
type VolumeList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []Volume `json:"items"`
}
