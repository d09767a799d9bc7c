package v1alpha1

import (
	"fmt"
	"time"
)

// What a Replication writes on other objects. Labels and annotations survive a release that does
// not know them.
const (
	// LabelReplication on a Volume, a Snapshot or a mover stands for the namespace and name of its
	// Replication. Such a Volume stays awake.
	LabelReplication = "cask.storage/replication"
	// LabelStandby on a Volume keeps nodes from attaching it. Its value is PhaseDemoting,
	// PhaseSuperseded or PhaseStandby. Only with the last one may the content be overwritten, and
	// it may be half written.
	LabelStandby = "cask.storage/standby"
	// LabelRound on a Snapshot names its ReplicationRound.
	LabelRound = "cask.storage/round"
	// AnnotationSite on a Volume says that it has data of a series, as ORIGIN@SITE. It outlives the
	// Replication, so that a new object continues as the same site.
	AnnotationSite = "cask.storage/replication-site"
	// AnnotationRound on a Snapshot has its ReplicationRound as JSON, for a Replication that has
	// lost its status.
	AnnotationRound = "cask.storage/round"
	// AnnotationStandbyOf on a PersistentVolumeClaim names the Replication that has created it.
	AnnotationStandbyOf = "cask.storage/standby-of"
	// AnnotationRequest on a Replication has a ReplicationRequest as JSON.
	AnnotationRequest = "cask.storage/request"
)

// The ports of a Replication's mover.
const (
	PortOrders = 4502 // for the operator
	PortPoints = 4510 // and the MaxGroup-1 after it: one member each, for the target of its standby
)

// The actions of a ReplicationRequest.
const (
	ActionPromote = "promote"
	ActionDemote  = "demote"
	ActionResync  = "resync"
)

// ReplicationRequest is what a person asks of a Replication.
// +kubebuilder:object:generate=false
type ReplicationRequest struct {
	Action   string    `json:"action"`
	Token    string    `json:"token"`            // status.token
	Deadline time.Time `json:"deadline"`         // after it the request is refused
	Owner    string    `json:"owner,omitempty"`  // of the series, as the person saw it
	Force    bool      `json:"force,omitempty"`  // see ReplicationTakeover
	Local    bool      `json:"local,omitempty"`  // see ReplicationTakeover
	Claims   []string  `json:"claims,omitempty"` // that a resync may overwrite
}

// SnapshotPull asks the target of a standby volume to write a point of a Replication before it
// takes the snapshot.
type SnapshotPull struct {
	// Address at which the mover serves the point, as host:port. When empty, the volume gets the
	// content of base.
	// +optional
	// +kubebuilder:validation:MaxLength=300
	Address string `json:"address,omitempty"`
	// Number of the point.
	// +kubebuilder:validation:Minimum=1
	Point int64 `json:"point"`
	// Size of the claim in that point.
	// +kubebuilder:validation:Minimum=0
	Bytes int64 `json:"bytes"`
	// Name in the replicas of a snapshot that has an earlier point. Only differences are fetched.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	Base string `json:"base,omitempty"`
	// Number of the point that base has.
	// +optional
	// +kubebuilder:validation:Minimum=0
	Since int64 `json:"since,omitempty"`
}

// ReasonPointUnreadable is the reason of a Snapshot that is not Ready because the point that it
// pulls is damaged or gone.
const ReasonPointUnreadable = "PointUnreadable"

// ReasonStaleAttachment says that Kubernetes still counts on an attachment which a Replication has
// withdrawn. It attaches the claim again only after all its pods have left the node.
const ReasonStaleAttachment = "StaleAttachment"

// Withheld is the value of LabelStandby. It is empty if nodes may attach the volume.
func (v *Volume) Withheld() string { return v.Labels[LabelStandby] }

// Fenced reports whether a Replication also refuses the host that has the volume.
func (v *Volume) Fenced() bool { return v.Withheld() != "" && v.Withheld() != PhaseDemoting }

// WhyWithheld explains LabelStandby, with the next step.
func (v *Volume) WhyWithheld() string {
	switch v.Withheld() {
	case PhaseDemoting:
		return "its Replication hands the data over to another site; to use it here, run kubectl cask promote"
	case PhaseSuperseded:
		return "another site has taken its Replication over; run kubectl cask resync, or kubectl cask promote --force to use this site's data"
	}
	return fmt.Sprintf("it is a standby of a Replication (label %s); to use it here, run kubectl cask promote", LabelStandby)
}
