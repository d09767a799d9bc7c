// Package attachments defines the report in which a node tells the cluster how its volumes
// are attached, and how full their file systems are. The node plugin writes it; the kubectl
// plugin and the operator read it.
//
// A report is an Event, because the node plugin may write nothing else. Each node has one,
// in Cask's namespace. The API server deletes an Event an hour after its last change, so
// the node plugin writes it again every few minutes while it has attachments. All functions are pure.
package attachments

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const (
	// DaemonSet has the attach pods. Reports are Events about it.
	DaemonSet = "cask-attach"
	// Reason is that of the Events.
	Reason = "NodeAttachments"

	annotation = "cask.storage/attachments" // on the Event: the Report as JSON
)

// Report lists the attachments of one node.
type Report struct {
	Node        string       `json:"node"`
	Attachments []Attachment `json:"attachments"`
	// Agent is the attach pod that gets new attachments. It is empty for one of v0.1.0 or v0.2.0.
	Agent string `json:"agent,omitempty"`
}

// Attachment is one volume on a node.
type Attachment struct {
	Volume  string `json:"volume"`
	HostNQN string `json:"hostNQN"` // differs for each attachment of the volume
	Path    string `json:"path"`    // user-space or kernel-nvme-tcp
	Why     string `json:"why"`     // the reason for the path
	// Pod is the attach pod with the process of a user-space attachment; empty as for Report.Agent.
	Pod string `json:"pod,omitempty"`
	// Fullness is zero below MinPercent, and in the reports of older releases.
	Fullness Fullness `json:"fullness,omitzero"`
}

// EventName names the Event of a node.
func EventName(node string) string { return DaemonSet + "." + v1alpha1.NodeLabel(node) }

// Event encodes the report.
func (r Report) Event(namespace string, now time.Time) *corev1.Event {
	raw, _ := json.Marshal(r) // strings always encode
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: namespace, Name: EventName(r.Node), Annotations: map[string]string{annotation: string(raw)}},
		InvolvedObject: corev1.ObjectReference{APIVersion: "apps/v1", Kind: "DaemonSet", Namespace: namespace, Name: DaemonSet},
		Source:         corev1.EventSource{Component: "cask-csi", Host: r.Node},
		Type:           corev1.EventTypeNormal,
		Reason:         Reason,
		Message:        fmt.Sprintf("volumes attached to node %s: %d", r.Node, len(r.Attachments)),
		Count:          1,
		FirstTimestamp: metav1.NewTime(now),
		LastTimestamp:  metav1.NewTime(now),
	}
}

// Decode returns the report in an Event, and false if it has none. The policy
// cask-confine-reports lets a node write only its own name into Source.Host.
func Decode(e *corev1.Event) (Report, bool) {
	var r Report
	err := json.Unmarshal([]byte(e.Annotations[annotation]), &r)
	if err != nil || e.Name != EventName(r.Node) || e.Source.Host != r.Node {
		return Report{}, false
	}
	return r, true
}

// Find returns one attachment of a volume.
func (r Report) Find(volume, hostNQN string) (Attachment, bool) {
	i := slices.IndexFunc(r.Attachments, func(a Attachment) bool { return a.Volume == volume && a.HostNQN == hostNQN })
	if i < 0 {
		return Attachment{}, false
	}
	return r.Attachments[i], true
}
