package v1alpha1

import (
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// AnnotationAwakeUntil on a Volume has a time in the format of RFC 3339. The volume wakes, and
// does not sleep before that time.
const AnnotationAwakeUntil = "cask.storage/awake-until"

// MinSleepAfter is the least value of spec.sleepAfter. The schema has the same.
const MinSleepAfter = 10 * time.Second

// The phases of sleep, in their order.
const (
	PhaseAwake         = "Awake"
	PhaseFallingAsleep = "FallingAsleep" // the target stops
	PhaseAsleep        = "Asleep"        // the target is gone; the replicas stop, or are gone
	PhaseWaking        = "Waking"        // until a target serves
)

// The tasks for which a volume wakes in its turn.
const (
	TaskRepair  = "Repair"  // replicas are rebuilt, moved or removed, or a linked clone copies its source
	TaskCompare = "Compare" // the replicas are compared
	TaskScrub   = "Scrub"   // they are scrubbed and compared
	TaskDrop    = "Drop"    // deleted snapshots are dropped

	TaskDescribe = "Describe" // the replicas learn that the claim or the key has changed
)

// ReasonNodeTainted is the reason of ConditionPodsReady, or of a sleeping replica, when a taint keeps
// the replica's pod off its node.
const ReasonNodeTainted = "NodeTainted"

// ReasonServiceRefused is the reason of ConditionPlaced when the API server does not create a Service
// of the volume. It then cannot start or wake.
const ReasonServiceRefused = "ServiceRefused"

// ReasonTargetGone is the reason of ConditionServing when the pod of the target that served is deleted.
const ReasonTargetGone = "TargetGone"

// VolumeSleep says whether a volume has pods, and why. Written by the operator.
type VolumeSleep struct {
	// Awake, FallingAsleep, Asleep or Waking.
	Phase string `json:"phase"`
	// When the phase began.
	Since metav1.Time `json:"since"`
	// What keeps the volume awake. While it is asleep: what it will wake for when it has its turn.
	// +optional
	Reason string `json:"reason,omitempty"`
	// Explanation of the reason.
	// +optional
	Message string `json:"message,omitempty"`
	// Work that the volume was woken for in its turn: Repair, Compare, Scrub, Drop or Describe.
	// +optional
	Task string `json:"task,omitempty"`
	// Start of the latest period in which the volume was not in use.
	// +optional
	UnusedSince *metav1.Time `json:"unusedSince,omitempty"`
	// End of that period. Absent while it lasts.
	// +optional
	UnusedUntil *metav1.Time `json:"unusedUntil,omitempty"`
	// Generation of the Volume when that period began. Each attachment raises the generation, so
	// it shows a use that the operator did not see.
	// +optional
	Generation int64 `json:"generation,omitempty"`
	// Cordoned nodes whose drain the volume has allowed while it was asleep.
	// +optional
	// +listType=set
	Drained []string `json:"drained,omitempty"`
}

// SleepPhase is the phase in status.sleep. A volume without one is awake.
func (st *VolumeStatus) SleepPhase() string {
	if st.Sleep == nil {
		return PhaseAwake
	}
	return st.Sleep.Phase
}

// Awake reports whether the volume is neither asleep nor on its way there or back.
func (st *VolumeStatus) Awake() bool { return st.SleepPhase() == PhaseAwake }

// Asleep reports whether the volume has no target because it sleeps.
func (st *VolumeStatus) Asleep() bool { return st.SleepPhase() == PhaseAsleep }

// AwakeUntil is the time in AnnotationAwakeUntil, or zero without the annotation.
func (v *Volume) AwakeUntil() (time.Time, error) {
	text := strings.ToUpper(strings.TrimSpace(v.Annotations[AnnotationAwakeUntil]))
	if text == "" {
		return time.Time{}, nil
	}
	return time.Parse(time.RFC3339, text)
}

// UnusedPeriod returns the latest period without use, if it was at least spec.sleepAfter long.
// The volume's content did not change in it. until is now if it still lasts.
func (v *Volume) UnusedPeriod(now time.Time) (since, until time.Time, ok bool) {
	s := v.Status.Sleep
	if s == nil || s.UnusedSince == nil || v.Spec.SleepAfter == nil {
		return since, until, false
	}
	since, until = s.UnusedSince.Time, now
	if s.UnusedUntil != nil {
		until = s.UnusedUntil.Time
	} else if s.Generation != v.Generation || s.UnusedSince.Before(&v.CreationTimestamp) {
		return since, until, false
	}
	return since, until, until.Sub(since) >= v.Spec.SleepAfter.Duration
}

// Reasons of ConditionPlaced when the operator finds no place for a replica.
const (
	ReasonNoPoolMatches         = "NoPoolMatches"
	ReasonMoreReplicasThanNodes = "MoreReplicasThanNodes"
	ReasonInsufficientCapacity  = "InsufficientCapacity"
	ReasonInsufficientResources = "InsufficientResources"
	ReasonNoServiceAddresses    = "NoServiceAddresses"
)

// ReasonQueued is the reason of ConditionPlaced while a new volume waits for others to start.
const ReasonQueued = "Queued"
