package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// The values of VolumeSpec.Locality. An empty one means LocalityTarget.
const (
	LocalityNone    = "none"    // nothing follows the pod
	LocalityTarget  = "target"  // the target moves to the node that attaches the volume
	LocalityReplica = "replica" // one replica follows too
	LocalityStrict  = "strict"  // the only replica and the pods stay on spec.preferredNode
)

// PinnedNode is the only node that may have the volume's data, or empty if any may.
func (v *Volume) PinnedNode() string {
	if v.Spec.Locality == LocalityStrict {
		return v.Spec.PreferredNode
	}
	return ""
}

// VolumeLocality says where the volume is used, or was used last.
type VolumeLocality struct {
	// Name of the node.
	Node string `json:"node"`
	// ID of its attachment. Empty after the volume was detached.
	// +optional
	Attachment string `json:"attachment,omitempty"`
	// When the volume was attached or detached.
	// +optional
	Since metav1.Time `json:"since,omitempty"`
	// Whether the attachment replaced that of a lost node.
	// +optional
	Failover bool `json:"failover,omitempty"`
	// Why the target is not on the attached node. Empty when it is.
	// +optional
	Message string `json:"message,omitempty"`
}

// The values of VolumeMove.Reason.
const (
	MoveForLocality = "Locality"
	MoveForBalance  = "Rebalance"
)

// VolumeMove asks the operator to move a replica to another node. It is not in the spec, because
// a restore of the object would then repeat the move.
type VolumeMove struct {
	// ID of the replica that moves.
	Replica string `json:"replica"`
	// Name of the node that it moves to.
	Node string `json:"node"`
	// Name of the StoragePool that it moves to.
	Pool string `json:"pool"`
	// Why it moves: Locality or Rebalance.
	Reason string `json:"reason"`
	// When the move was requested.
	// +optional
	Requested metav1.Time `json:"requested,omitempty"`
	// ID of the new replica. Empty until the move begins.
	// +optional
	Replacement string `json:"replacement,omitempty"`
	// When the move ended. Absent while it is in progress.
	// +optional
	Ended *metav1.Time `json:"ended,omitempty"`
	// Why the move was given up.
	// +optional
	Failed string `json:"failed,omitempty"`
}

// Moving reports whether a move is requested and has not ended.
func (st *VolumeStatus) Moving() bool { return st.Move != nil && st.Move.Ended == nil }

// PoolRebalance says how replicas are spread over the nodes of a pool.
type PoolRebalance struct {
	// Whether the operator rebalances the pool. Otherwise only kubectl cask rebalance does.
	// +optional
	Automatic bool `json:"automatic,omitempty"`
	// Largest difference between the usage of two nodes that needs no move, in percentage
	// points. Defaults to 10.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=99
	TolerancePercent int32 `json:"tolerancePercent,omitempty"`
	// Number of replicas that move into or within the pool at the same time, for rebalancing
	// and for locality. Defaults to 2.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=32
	MovesAtOnce int32 `json:"movesAtOnce,omitempty"`
}
