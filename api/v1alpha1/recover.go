package v1alpha1

import "strings"

// AnnotationBinding on a Volume describes its PersistentVolume and claim, as JSON. The operator
// writes it. It outlives both, so that they can be created again.
const AnnotationBinding = "cask.storage/binding"

// AnnotationRecovering on a Volume without replicas says that kubectl cask recover is creating its
// other objects. The operator waits for AnnotationAdopt, and then removes both.
const AnnotationRecovering = "cask.storage/recovering"

// AnnotationRenamedNodes on a StoragePool lists, separated by commas, nodes that have a new name, as
// OLD=NEW. The node NEW takes over a directory or disk that was created on OLD.
const AnnotationRenamedNodes = "cask.storage/renamed-nodes"

// AnnotationReplicaImage on the DaemonSet of a pool names the image that can read its extents.
const AnnotationReplicaImage = "cask.storage/replica-image"

// Annotations of a Snapshot that its recovery needs.
const (
	// AnnotationVolumeSnapshot names the VolumeSnapshot that it was taken for, as NAMESPACE/NAME.
	AnnotationVolumeSnapshot = "cask.storage/volume-snapshot"
	// AnnotationTakenAt has status.takenAt of an earlier object, in the format of RFC 3339.
	AnnotationTakenAt = "cask.storage/taken-at"
)

// HolderRevived holds the epoch in which a volume was revived, until a target starts.
const HolderRevived = "revived"

// KnownReplicas is the value of AnnotationReplicas.
// +kubebuilder:object:generate=false
type KnownReplicas struct {
	Next     int32          `json:"next"` // a lower number that is not listed was removed
	Replicas []KnownReplica `json:"replicas"`
	// Promised is the highest epoch in the extents. Only kubectl cask recover knows it.
	Promised int64 `json:"promised,omitempty"`
}

// KnownReplica is the place of a replica.
// +kubebuilder:object:generate=false
type KnownReplica struct {
	ID   string `json:"id"`
	Node string `json:"node"`
	Pool string `json:"pool"`
}

// Label names an extent on a node in messages and in AnnotationAdopt.
func (x UnlistedExtent) Label(node, pool string) string {
	return strings.TrimSuffix(x.Replica+"@"+node+"/"+pool+"/"+x.Disk, "/")
}

// FormerNames returns the names that AnnotationRenamedNodes gives for a node.
func (p *StoragePool) FormerNames(node string) (names []string) {
	for pair := range strings.SplitSeq(strings.ToLower(p.Annotations[AnnotationRenamedNodes]), ",") {
		if before, now, _ := strings.Cut(pair, "="); strings.TrimSpace(now) == node {
			names = append(names, strings.TrimSpace(before))
		}
	}
	return names
}
