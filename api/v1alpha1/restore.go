package v1alpha1

import (
	"cmp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// AnnotationAdopt on a Volume without replicas chooses its extents: "KEY:EXTENT,EXTENT", or
// "KEY:none" to start empty. KEY is the Volume's SearchKey, so a backup of the object does not
// repeat the choice. The condition Placed shows the complete command.
const AnnotationAdopt = "cask.storage/adopt"

// AnnotationReplicas on a Volume has the places of its replicas, as JSON. The operator writes it
// for backups without status: it shows after a restore that a node or a newer replica is missing.
const AnnotationReplicas = "cask.storage/replicas"

// AnnotationRequested on a Volume has the time at which the CSI controller asked for it, in the
// format of RFC 3339. An object that is much younger was restored from a backup.
const AnnotationRequested = "cask.storage/requested"

// AnnotationAdoptDisks on a StoragePool lists, separated by commas, the IDs of disks that
// belonged to the pool before its object was created again.
const AnnotationAdoptDisks = "cask.storage/adopt-disks"

// Annotations that identify the content of a Snapshot after its status was lost. The operator
// writes both.
const (
	// AnnotationFirstUID has the UID that the object was first created with, or UnknownUID.
	AnnotationFirstUID = "cask.storage/first-uid"
	// AnnotationHandle has the Handle of a snapshot that was taken.
	AnnotationHandle = "cask.storage/handle"
	// UnknownUID marks an object from a backup that has no AnnotationFirstUID.
	UnknownUID = "unknown"
)

// Condition types of a Volume. The operator writes them, and only once there is something to say.
const (
	ConditionRestored      = "Restored"      // the replicas were adopted from the pools
	ConditionExtentsListed = "ExtentsListed" // False while a pool has an extent of this name that the status does not list
	ConditionReachable     = "Reachable"     // False while hosts cannot connect to the target again
)

// Reasons of ConditionPlaced while the operator looks for existing data.
const (
	ReasonSearchingPools = "SearchingPools" // the volume may be new, and some nodes have not reported
	ReasonPlacementLost  = "PlacementLost"  // the volume existed before, and its replicas are not known
)

// ExtentSearch lists where the extents of a node differ from what the Volumes' statuses list.
// It is atomic, because server-side apply turns a struct that becomes empty into null.
// +structType=atomic
type ExtentSearch struct {
	// Volumes without replicas that the node knew when it searched, each as the first eight
	// characters of its UID. For other Volumes the result may be out of date.
	// +optional
	// +listType=atomic
	Volumes []string `json:"volumes,omitempty"`
	// Extents that were found. Cask never deletes them.
	// +optional
	// +listType=atomic
	Unlisted []UnlistedExtent `json:"unlisted,omitempty"`
	// Extents of sleeping volumes that should be here, and are missing or damaged. At most 512.
	// +optional
	// +listType=atomic
	Missing []string `json:"missing,omitempty"`
}

// UnlistedExtent is an extent that no Volume's status lists.
type UnlistedExtent struct {
	// Name of the Volume that the extent was created for.
	Volume string `json:"volume"`
	// ID of the replica that the extent was created for.
	Replica string `json:"replica"`
	// ID of the disk that has the extent, in a pool of devices.
	// +optional
	Disk string `json:"disk,omitempty"`
	// When the extent was created.
	// +optional
	Created *metav1.Time `json:"created,omitempty"`
	// Whether the extent cannot be opened.
	// +optional
	Damaged bool `json:"damaged,omitempty"`
}

// SearchKey is the start of the Volume's UID. It tells this object from earlier ones of its name.
func (v *Volume) SearchKey() string { return string(v.UID[:min(len(v.UID), 8)]) }

// creationDelay is the longest time from a request of the CSI controller to the creation of its
// Volume, including the difference between two clocks.
const creationDelay = time.Minute

// Recreated reports whether AnnotationRequested shows that the object is from a backup.
func (v *Volume) Recreated() bool {
	requested, err := time.Parse(time.RFC3339, v.Annotations[AnnotationRequested])
	return err == nil && v.CreationTimestamp.Sub(requested) > creationDelay
}

// AwaitsSearch reports whether the operator waits for the nodes to search for the volume's extents.
func (v *Volume) AwaitsSearch() bool {
	return len(v.Status.Replicas) == 0 && slices.ContainsFunc(v.Status.Conditions, func(c metav1.Condition) bool {
		return c.Type == ConditionPlaced && c.Status == metav1.ConditionFalse && (c.Reason == ReasonSearchingPools || c.Reason == ReasonPlacementLost)
	})
}

// AdoptsDisk reports whether AnnotationAdoptDisks names a disk.
func (p *StoragePool) AdoptsDisk(disk string) bool {
	return listed(strings.Split(p.Annotations[AnnotationAdoptDisks], ","), disk)
}

// StoredName is the name that the snapshot has in the replicas.
func (s *Snapshot) StoredName() string { return cmp.Or(s.Status.StoredAs, string(s.UID)) }

// Recreated reports whether the object was created from a backup of an earlier one.
func (s *Snapshot) Recreated() bool {
	first := s.Annotations[AnnotationFirstUID]
	return first != "" && first != string(s.UID)
}

// LostStatus reports whether the object stands for earlier content that its status does not
// name. Such a snapshot must not be taken again.
func (s *Snapshot) LostStatus() bool {
	return s.Status.Seq == 0 && (s.Recreated() || s.Annotations[AnnotationHandle] != "")
}
