package nodefailure

import (
	"cmp"
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// State is everything a decision about one Node depends on.
type State struct {
	Node        *corev1.Node // only its name when it was removed
	Volumes     []v1alpha1.Volume
	Attachments []storagev1.VolumeAttachment // of all drivers and nodes
	Pods        []corev1.Pod                 // of the node
	Now         time.Time
	// Grace is how long a node may be lost before anything is withdrawn from it;
	// 0 never withdraws. The disk of a share does not wait for it.
	Grace time.Duration

	// Removed says that the Node does not exist. Since is when it was removed or became not ready.
	Removed bool
	Since   time.Time
	// Nodes lists all nodes. Heard marks those with a recent lease.
	Nodes []corev1.Node
	Heard map[string]bool
	// PVs are all PersistentVolumes: they lead from claims and attachments to Volumes.
	PVs []corev1.PersistentVolume
	// Namespace has the volumes' own pods.
	Namespace string
	// Recalled is when the attach/detach controller was last told that a removed
	// node has nothing mounted.
	Recalled time.Time
}

// Snapshot is the former name of State.
//
// Deprecated: Use State.
type Snapshot = State

// Event is something to tell people about the Node, a Volume or a Pod.
type Event struct {
	Volume          *v1alpha1.Volume // nil, as Pod: about the node
	Warning         bool
	Reason, Message string
	Pod             *corev1.Pod
	// Standing events describe a state, not a change. They are emitted once while it lasts.
	Standing bool
}

// Plan is what one pass does.
type Plan struct {
	Withdraw []Withdrawal       // take the attachment away, keep it in the annotation
	Restore  []*v1alpha1.Volume // give the kept attachment back
	Forget   []*v1alpha1.Volume // drop the annotation
	// Taint is never set.
	//
	// Deprecated: a taint moves pods that were not fenced.
	Taint   bool
	Untaint bool         // take off the taint that an older release put on
	Delete  []corev1.Pod // by force, without waiting for their kubelet
	Events  []Event
	// Waiting says what is not done yet, and why.
	Waiting []string
	Again   time.Duration
	// Detach lists the volumes to remove from status.volumesInUse of the Node.
	Detach []corev1.UniqueVolumeName
	// Recall tells the attach/detach controller that a removed node has nothing
	// mounted.
	Recall bool
	// Hosts changes entries of writers and clients. It is applied before any pod is deleted.
	Hosts []HostChange
	// Reattach lists the VolumeAttachments to delete, because their entries are revoked.
	Reattach []Reattachment
}

// Reattachment deletes a VolumeAttachment. Kubernetes creates a new one if a pod needs it.
type Reattachment struct {
	Volume *v1alpha1.Volume
	Record *storagev1.VolumeAttachment
}

// Withdrawal takes a Volume's attachment away.
type Withdrawal struct {
	Volume *v1alpha1.Volume
	Kept   Withdrawn
}

// Withdrawn is what is kept of an attachment, as JSON in AnnotationFenced.
type Withdrawn struct {
	v1alpha1.VolumeAttachment `json:",inline"`
	// Record is Kubernetes' VolumeAttachment, by UID: the attachment is
	// restored only while that same object exists.
	Record types.UID `json:"record,omitempty"`
}

// Kept is the attachment that was withdrawn from a failed node, if any.
func Kept(v *v1alpha1.Volume) (Withdrawn, bool) {
	var w Withdrawn
	text, ok := v.Annotations[v1alpha1.AnnotationFenced]
	if !ok || json.Unmarshal([]byte(text), &w) != nil || w.Node == "" || w.ID == "" {
		return Withdrawn{}, false
	}
	return w, true
}

func (r records) newWithdrawn(v *v1alpha1.Volume) Withdrawn {
	w := Withdrawn{VolumeAttachment: *v.Spec.Attachment}
	if record := r[v.BlockHandle()]; record != nil {
		w.Record = record.UID
	}
	return w
}

// listReattached returns the volumes that were withdrawn from the node and are now attached to
// another one. Their old attachment is never restored.
func (s *State) listReattached() []*v1alpha1.Volume {
	var moved []*v1alpha1.Volume
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if kept, ok := Kept(v); ok && kept.Node == s.Node.Name && v.Spec.Attachment != nil && v.Spec.Attachment.Node != kept.Node {
			moved = append(moved, v)
		}
	}
	return moved
}

// isAttachedInSpec reports whether the node is the one that the volume's target admits.
func (s *State) isAttachedInSpec(v *v1alpha1.Volume) bool {
	return v.Spec.Attachment != nil && v.Spec.Attachment.Node == s.Node.Name
}

// records has the VolumeAttachments of a node, by volume handle.
type records map[string]*storagev1.VolumeAttachment

// mapRecords finds the handle of each attachment. A provisioned PersistentVolume has its handle as
// its name; a static one need not.
func (s *State) mapRecords() records {
	volumeOf := make(map[string]string, len(s.PVs))
	for i := range s.PVs {
		volumeOf[s.PVs[i].Name] = handleOf(&s.PVs[i])
	}
	all := records{}
	for i := range s.Attachments {
		a := &s.Attachments[i]
		name := a.Spec.Source.PersistentVolumeName
		if a.Spec.Attacher != v1alpha1.DriverName || a.Spec.NodeName != s.Node.Name || name == nil {
			continue
		}
		if volume := cmp.Or(volumeOf[*name], *name); all[volume] == nil {
			all[volume] = a
		}
	}
	return all
}

// hasSameAttachment reports whether the VolumeAttachment from the time of the withdrawal still
// exists and is not being deleted.
func (r records) hasSameAttachment(handle string, kept Withdrawn) bool {
	a := r[handle]
	return a != nil && a.DeletionTimestamp == nil && kept.Record != "" && a.UID == kept.Record
}

// readiness returns the status of the node's Ready condition, and when it last changed.
func readiness(n *corev1.Node) (corev1.ConditionStatus, time.Time) {
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady {
			return c.Status, c.LastTransitionTime.Time
		}
	}
	return corev1.ConditionUnknown, n.CreationTimestamp.Time
}

func isReady(n *corev1.Node) bool {
	status, _ := readiness(n)
	return status == corev1.ConditionTrue
}
