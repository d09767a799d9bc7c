package volume

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

// emptied is what is known of a replica whose node is being drained. Whether a pod
// uses the volume does not matter: the node may be deleted next, with its disks.
type emptied struct {
	Needed    bool // writes count on it, or may wait for it
	Successor bool // it may be in sync at any moment, and a leaving replica then loses its vote
	Paused    bool // a pause of I/O is accepted for its node
	Waits     bool // I/O waits now
	Spare     bool // the volume can be served if it never returns
	Heard     bool // a new target needs it, and the one there is would go with it
	Soon      bool // it will be spare once others are in sync
	Fresh     bool // the node was cordoned a moment ago
	Damaged   bool // some replica has unreadable blocks, and this one may have their last good copy
	Kept      bool // it has left, but its extent may have the last copy of some data
}

// step is what is done about such a replica.
type step int

const (
	letGo       step = iota // its pod may be evicted
	letOneGo                // the same, one replica at a time
	awaitIO                 // the others hold its pod back; until the volume serves
	awaitTarget             // until the target is on another node
	awaitSync               // until others are in sync
	awaitCordon             // until the node has been cordoned for long enough
	awaitRepair             // until the damage is repaired
	awaitWake               // until the volume has woken
	replace                 // a replacement is made on another node
)

// step is the rule; see the table in the package doc.
func (e emptied) step() step {
	switch {
	case e.Paused:
		return letGo
	case !e.Needed && e.Damaged:
		return awaitRepair
	case e.Kept:
		return awaitIO
	case !e.Needed && !e.Successor:
		return letGo
	case !e.Needed:
		return awaitSync
	case e.Waits:
		return awaitIO
	case e.Spare && e.Heard:
		return awaitTarget
	case e.Spare:
		return letOneGo
	case e.Soon:
		return awaitSync
	case e.Fresh:
		return awaitCordon
	}
	return replace
}

// drain is a replica and what is done about it.
type drain struct {
	Replica string
	Step    step
}

// drains goes through the replicas on nodes that are being emptied. Those that
// are let go are lost for what is decided about the next ones.
func (p *pass) drains() []drain {
	v := p.withoutStopped()
	var all []drain
	for _, r := range p.uncoveredFirst() {
		n := p.node(r.Node)
		if n == nil || !beingEmptied(n) || !p.holdsData(r) {
			continue
		}
		if p.want.Asleep() {
			all = append(all, drain{r.ID, p.sleepingDrainStep(r)})
			continue
		}
		s := p.emptied(v, r, n).step()
		if s == letOneGo && !members.AnyCanGo(v) {
			s = letGo // one of the others may be needed, this one is not
		}
		if s == letOneGo && p.escapesDrain(r.ID, n) {
			s = letGo // no budget can choose between pods that are not evicted
		}
		if s == letGo {
			v = members.Without(v, r.ID)
		}
		all = append(all, drain{r.ID, s})
	}
	return all
}

// withoutStopped is the volume with the replicas offline that have no pod on their node.
// The target reports that too, but later.
func (p *pass) withoutStopped() *v1alpha1.Volume {
	var stopped []string
	for _, r := range p.want.Replicas {
		if !p.scheduled(r) {
			stopped = append(stopped, r.ID)
		}
	}
	return members.Without(p.wantedVolume(), stopped...)
}

// scheduled reports whether a replica has a pod on its node that is not terminating.
func (p *pass) scheduled(r v1alpha1.VolumeReplica) bool {
	pod := p.newest(v1alpha1.RoleReplica, r.ID)
	return pod != nil && pod.Spec.NodeName != ""
}

// uncoveredFirst lists the replicas, beginning with those that the budget has let go.
// Their eviction may be in flight, so no other replica may take their turn.
func (p *pass) uncoveredFirst() []v1alpha1.VolumeReplica {
	all := slices.Clone(p.want.Replicas)
	slices.SortStableFunc(all, func(a, b v1alpha1.VolumeReplica) int {
		return first(!resources.Covers(p.Budget, a.ID), !resources.Covers(p.Budget, b.ID))
	})
	return all
}

// replaces reports whether a place is needed for a replica that has to move.
func (s *State) replaces() bool {
	p := &pass{State: s, want: &s.Volume.Status}
	return slices.ContainsFunc(p.drains(), func(d drain) bool { return d.Step == replace })
}

func (p *pass) emptied(v *v1alpha1.Volume, r v1alpha1.VolumeReplica, n *corev1.Node) emptied {
	return emptied{
		Needed:    slices.Contains(members.Needed(v), r.ID),
		Successor: r.Leaving == "" && members.Handover(&v.Status) && r.State != v1alpha1.ReplicaFailed && nodeReady(n) && p.scheduled(r),
		Paused:    p.acceptsPause(r.Node),
		Waits:     !members.Writes(v),
		Spare:     !p.damaged() && r.Leaving == "" && members.SurvivesWithout(v, r.ID),
		Heard:     v.Status.Target.Node == r.Node && !members.RecoversWithout(v, r.ID),
		Soon:      !p.damaged() && members.SurvivesWithout(members.With(v, p.expected), r.ID),
		Fresh:     !forGood(n) && p.cordonedFor(n) < patience(v.Spec.Size.Value()),
		Damaged:   p.damaged(),
		Kept:      p.keepsExtent(r),
	}
}

// damaged reports whether some replica has blocks that it cannot read and that were not repaired.
func (p *pass) damaged() bool {
	return meta.IsStatusConditionFalse(p.want.Conditions, v1alpha1.ConditionIntact)
}

// named reports whether an annotation, a list with commas, has a name in it.
func named(v *v1alpha1.Volume, annotation, name string) bool {
	list := strings.FieldsFunc(v.Annotations[annotation], func(c rune) bool { return c == ',' || c == ' ' })
	return slices.ContainsFunc(list, func(s string) bool { return strings.EqualFold(s, name) })
}

// expected reports whether a replica is in sync, or can be expected to be without
// anything being done about it. One that has been up for long and is still not
// reached is not.
func (p *pass) expected(r v1alpha1.VolumeReplica) bool {
	n := p.node(r.Node)
	if r.Leaving != "" || r.State == v1alpha1.ReplicaFailed || n == nil || !nodeReady(n) || beingEmptied(n) {
		return false
	}
	if r.State != v1alpha1.ReplicaOffline && r.State != v1alpha1.ReplicaUnknown && r.State != "" {
		return true
	}
	pod := p.newest(v1alpha1.RoleReplica, r.ID)
	return pod == nil || p.Now.Sub(lastChange(pod)) < maxPatience
}

// lastChange is when a pod's conditions last changed.
func lastChange(pod *corev1.Pod) time.Time {
	last := pod.CreationTimestamp.Time
	for _, c := range pod.Status.Conditions {
		if c.LastTransitionTime.After(last) {
			last = c.LastTransitionTime.Time
		}
	}
	return last
}

// announcesRemoval reports whether a taint marks a node that a tool drains and then deletes.
// These tools may evict pods without a cordon.
func announcesRemoval(t corev1.Taint) bool {
	switch t.Key {
	case "ToBeDeletedByClusterAutoscaler":
		return true
	case "eks.amazonaws.com/nodegroup": // an update of a managed node group
		return t.Value == "unschedulable"
	}
	return isKarpenterTaint(t)
}

func isKarpenterTaint(t corev1.Taint) bool {
	return t.Key == "karpenter.sh/disrupted" || t.Key == "karpenter.sh/disruption" // the second: before 1.0
}

// escapesDrain reports whether a drain may end without evicting a replica's pod, so that only the
// guard can hold it. A pod that tolerates the drain, as a readmitted one does, may have started
// after the tool listed the node's pods. Karpenter also ignores such a pod whenever it starts.
func (p *pass) escapesDrain(replica string, n *corev1.Node) bool {
	pod := p.newest(v1alpha1.RoleReplica, replica)
	return slices.ContainsFunc(n.Spec.Taints, isKarpenterTaint) || pod != nil && slices.ContainsFunc(pod.Spec.Tolerations, toleratesDrain)
}

func toleratesDrain(t corev1.Toleration) bool {
	matches := t.Key == "" || t.Key == corev1.TaintNodeUnschedulable || announcesRemoval(corev1.Taint{Key: t.Key, Value: t.Value})
	return matches && (t.Effect == "" || t.Effect == corev1.TaintEffectNoSchedule)
}

// forGood reports whether a node is about to be deleted.
func forGood(n *corev1.Node) bool {
	return n.DeletionTimestamp != nil || slices.ContainsFunc(n.Spec.Taints, announcesRemoval)
}

// beingEmptied reports whether a node is drained, or may be: the API server tells
// no one of an eviction that it refused, so `kubectl drain` is seen by its cordon.
func beingEmptied(n *corev1.Node) bool { return n.Spec.Unschedulable || forGood(n) }

// cordonedFor is how long ago a node was cordoned, by the taint with which the
// node lifecycle controller follows spec.unschedulable; 0 until it does.
func (p *pass) cordonedFor(n *corev1.Node) time.Duration {
	for _, t := range n.Spec.Taints {
		if t.Key != corev1.TaintNodeUnschedulable {
			continue
		}
		if t.TimeAdded == nil {
			return maxPatience
		}
		return p.Now.Sub(t.TimeAdded.Time)
	}
	return 0
}

const (
	maxPatience = 2 * time.Minute
	copyRate    = 100 << 20 // bytes that a rebuild is taken to copy in a second
)

// patience is how long a node has to be cordoned before a volume is copied away
// from it: as long as the copy takes, so that a short cordon costs little and a
// drain at most twice what it needs.
func patience(size int64) time.Duration {
	return min(maxPatience, time.Duration(size/copyRate)*time.Second)
}
