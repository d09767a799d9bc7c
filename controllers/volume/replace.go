package volume

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

// The reasons of a Drainable condition, besides v1alpha1.ReasonNoRoom.
const (
	reasonDrainable  = "Drainable"
	reasonIOWaits    = "IOWaits"
	reasonTargetGoes = "TargetGoesFirst"
	reasonMoving     = "Moving"
	reasonRebuilding = "Rebuilding"
	reasonCordoned   = "Cordoned"
	reasonDamaged    = "Damaged"
)

// recheckDrain is how often a replica that blocks a drain is checked again. No event tells when a
// cordon is old enough.
const recheckDrain = 10 * time.Second

// reconcileDrains replaces the replicas that cannot be evicted, and reports what a drain waits
// for.
func (p *pass) reconcileDrains() error {
	all := p.drains()
	slices.SortStableFunc(all, func(a, b drain) int { return cmp.Compare(b.Step, a.Step) }) // the first to be told is what needs a person
	held := false
	for _, d := range all {
		if d.Step <= letOneGo {
			continue
		}
		held = true
		refused, err := p.replaceHeldReplica(d)
		if err != nil {
			return err
		}
		reason, message := p.explainHold(p.replica(d.Replica), d.Step, refused)
		p.finding(v1alpha1.ConditionDrainable, metav1.ConditionFalse, reason, message)
	}
	if !held {
		p.reportDrainable()
	}
	return nil
}

// reportDrainable says that no drain waits any more, if one did.
func (p *pass) reportDrainable() {
	if meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionDrainable) != nil {
		p.finding(v1alpha1.ConditionDrainable, metav1.ConditionTrue, reasonDrainable, "no cordoned node has a replica that the volume needs")
	}
}

// replaceHeldReplica places a replacement for a replica that blocks a drain, when that is due. If
// no other node can take it, it returns why.
func (p *pass) replaceHeldReplica(d drain) (*Unplaced, error) {
	if d.Step != replace || !p.Placing {
		p.again(recheckDrain)
		return nil, nil
	}
	var keep []string
	for _, r := range p.want.Replicas {
		if r.Leaving == "" && r.ID != d.Replica {
			keep = append(keep, r.ID)
		}
	}
	site, err := p.chooseMore(keep)
	var refused *Unplaced
	if errors.As(err, &refused) {
		p.again(retryPlacement)
		return refused, nil
	}
	if err != nil {
		return nil, err
	}
	if n := p.node(site.Node); n != nil && beingEmptied(n) {
		p.again(retryPlacement)
		return &Unplaced{ReasonMoreReplicasThanNodes, "the only node with room, " + site.Node + ", is being drained too"}, nil
	}
	id := p.place1(site)
	r := p.replica(d.Replica)
	r.Leaving = cmp.Or(r.Leaving, LeavingDrained)
	p.plan.Events = append(p.plan.Events, Event{Reason: "ReplicaMoves", Message: fmt.Sprintf(
		"replica %s moves from %s, which is being drained, to %s as %s; it is copied first", r.ID, r.Node, site.Node, id)})
	return nil, nil
}

// explainHold says why a replica cannot be evicted, and what would change that.
func (p *pass) explainHold(r *v1alpha1.VolumeReplica, s step, refused *Unplaced) (reason, message string) {
	which := fmt.Sprintf("replica %s on %s", r.ID, r.Node)
	switch {
	case p.Volume.PinnedNode() == r.Node && (refused != nil || s == awaitCordon || s == awaitWake):
		return p.explainPinnedHold(r)
	case refused != nil:
		return v1alpha1.ReasonNoRoom, fmt.Sprintf("the volume needs %s, and no other node can take it: %s%s", which, refused.Message, p.acceptPause(r.Node))
	case p.keepsExtent(*r):
		reason = reasonIOWaits
		if s == awaitRepair {
			reason = reasonDamaged
		}
		return reason, which + " has left, but its extent may have the last copy of some data; " + members.AdviseOnLastCopy(p.Volume, *r)
	case s == awaitWake:
		return reasonAsleep, fmt.Sprintf("the volume needs %s, and wakes in its turn to move it%s", which, p.acceptPause(r.Node))
	case s == awaitIO:
		return reasonIOWaits, fmt.Sprintf("I/O is suspended and may need %s to continue%s", which, p.acceptPause(r.Node))
	case s == awaitRepair:
		return reasonDamaged, fmt.Sprintf("%s may have the last good copy of blocks that another replica cannot read; "+
			"bring it in sync, and see the condition Intact%s", which, p.acceptPause(r.Node))
	case s == awaitTarget:
		return reasonTargetGoes, which + " leaves after the target, which is on the same node: the next target needs to reach it"
	case s == awaitCordon:
		return reasonCordoned, fmt.Sprintf("the volume needs %s: it moves to another node when this one has been cordoned for %s", which, patience(p.Volume.Spec.Size.Value()))
	case r.Leaving != "":
		return reasonMoving, fmt.Sprintf("the volume needs %s until its replacement is in sync: %s", which, p.describeProgress())
	}
	return reasonRebuilding, fmt.Sprintf("the volume needs %s until other replicas are in sync: %s", which, p.describeProgress())
}

// acceptPause returns the command that lets a node be drained although I/O stops.
func (p *pass) acceptPause(node string) string {
	return fmt.Sprintf(". To drain %[1]s now, with I/O paused until it is back, and the data lost if it never is: kubectl annotate volume %[2]s --overwrite %[3]s=%[1]s",
		node, p.Volume.Name, v1alpha1.AnnotationAllowPause)
}

// describeProgress tells how far the replicas are that are expected to be in sync.
func (p *pass) describeProgress() string {
	var all []string
	for _, r := range p.want.Replicas {
		if p.expected(r) && !(r.State == v1alpha1.ReplicaInSync && members.Votes(p.want, r)) {
			all = append(all, strings.TrimSpace(fmt.Sprintf("%s on %s is %s %s", r.ID, r.Node, r.State, r.Message)))
		}
	}
	return strings.Join(all, ", ")
}

// cancelDrainMoves keeps the voting replicas whose node is no longer being drained. Their
// replacements are then surplus.
func (p *pass) cancelDrainMoves() {
	for i := range p.want.Replicas {
		r := &p.want.Replicas[i]
		if n := p.node(r.Node); r.Leaving == LeavingDrained && members.Votes(p.want, *r) && n != nil && !beingEmptied(n) {
			r.Leaving = ""
		}
	}
}

// evictions returns the input for the disruption budget during a drain. While one replica is held,
// no replica that might be needed can be evicted.
func (p *pass) evictions() (e resources.Evictions) {
	e.Hold = p.damaged()
	for _, d := range p.drains() {
		if d.Step == letGo {
			e.Free = append(e.Free, d.Replica)
		}
		e.Hold = e.Hold || d.Step > letOneGo
	}
	return e
}
