package v1alpha1

import (
	"crypto/sha256"
	"fmt"
)

// DriverName is the CSI driver's.
const DriverName = "csi.cask.storage"

// Namespace is where Cask's own pods run unless told otherwise.
const Namespace = "cask-system"

// MaxVolumeName is how long the name of a Volume can be. The longest name that is derived
// from it is that of a replica's Service, <volume>-rep-r<number>, a DNS label of 63 bytes
// at most: with 50 there are numbers of seven digits. The schema of Volumes has the same
// number.
const MaxVolumeName = 50

// Labels on what belongs to a Volume or a StoragePool.
const (
	LabelVolume  = "cask.storage/volume"  // name of the Volume
	LabelRole    = "cask.storage/role"    // RoleTarget, RoleReplica, RoleIOC or RoleGuard
	LabelReplica = "cask.storage/replica" // ID of the replica in its Volume
	LabelPool    = "cask.storage/pool"    // name of the StoragePool
	LabelNode    = "cask.storage/node"    // drain guard: NodeLabel of its node
)

// Labels on snapshots.
const (
	LabelGroup  = "cask.storage/group"  // Snapshot: name of its group
	LabelFreeze = "cask.storage/freeze" // Snapshot: NodeLabel of the node that is to freeze the file system
	LabelPolicy = "cask.storage/policy" // VolumeSnapshot, VolumeGroupSnapshot: the ProtectionPolicy that may delete it
)

// NodeLabel stands for a node in a label, which its name can be too long for.
func NodeLabel(node string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(node))) }

// AnnotationFreezeNode on a Snapshot names the node that LabelFreeze stands for. Admission
// policies, which cannot compute NodeLabel, let only that node write the status.
const AnnotationFreezeNode = "cask.storage/freeze-node"

// AnnotationCompare on a Snapshot has the seq of an earlier one, and asks for status.difference.
const AnnotationCompare = "cask.storage/compare"

// Values of LabelRole.
const (
	RoleTarget  = "target"
	RoleReplica = "replica"
	RoleIOC     = "ioc"
	RoleGuard   = "drain-guard"
)

// Finalizers. Each holds its object until the data below it is accounted for.
const (
	FinalizerData     = "cask.storage/data"     // on Volumes: until every extent is released
	FinalizerReplicas = "cask.storage/replicas" // on StoragePools: until no Volume has a replica there
	FinalizerSnapshot = "cask.storage/snapshot" // on Snapshots: until the Volume has dropped the snapshot
)

// AnnotationReplace on a Volume names replicas, separated by commas, to replace on another
// node: for disks that broke without their node leaving the cluster. IDs are never used
// again, so it may stay.
const AnnotationReplace = "cask.storage/replace-replica"

// AnnotationDiscard on a Volume names leaving replicas, separated by commas, whose extents
// are deleted although they may have the last copy of some data.
const AnnotationDiscard = "cask.storage/discard-replica"

// AnnotationAllowPause on a Volume names nodes, separated by commas, that may be
// drained although the volume's I/O then waits until they are back. It counts
// while such a node is cordoned, each time again until it is removed.
const AnnotationAllowPause = "cask.storage/allow-pause"

// AnnotationVerify on a Volume asks for a comparison of its replicas. Any value that
// is not status.verification.request does, once.
const AnnotationVerify = "cask.storage/verify"

// AnnotationTemporary on a Snapshot says that it was created for a clone. It is deleted
// when no volume uses it.
const AnnotationTemporary = "cask.storage/temporary"

// ClonePrefix begins the name of the Snapshot that a clone of a volume is made from. The name of
// the clone follows.
const ClonePrefix = "clone-"

// AnnotationUnused on a Volume says that no node has used it, so that its first node need
// not read all of it before formatting it. The CSI controller sets it to UnusedYet at
// creation, to the attachment's ID when the first node gets the volume, and removes it
// with the next. It is a hint: it is never the only reason to format a volume.
const (
	AnnotationUnused = "cask.storage/unused"
	UnusedYet        = "true"
)

// Annotations of the handling of failed nodes.
const (
	// AnnotationFenced on a Volume keeps the attachment that was withdrawn
	// from a failed node: it is given back when the node returns before
	// another had the volume. A client that changes spec.attachment otherwise
	// removes it in the same update.
	AnnotationFenced = "cask.storage/fenced-attachment"
	// AnnotationTainted on a Node marks its out-of-service taint as ours,
	// to be removed by us.
	AnnotationTainted = "cask.storage/out-of-service"
)

// Ports of a volume's pods and Services.
const (
	PortNVMe        = 4420 // target: NVMe/TCP, or
	PortISCSI       = 3260 // iSCSI, see Volume.FrontendPort
	PortReplication = 4500 // replica
	PortSnapshots   = 4501 // target: the volume's snapshots, for the targets of its clones
	PortHealth      = 9500 // both: /healthz, /readyz, /metrics
)
