package volume

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/nodes"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/moves"
)

// The target follows its pod by a handover (handover.go). Its node is a preference, so a full node
// never keeps the volume from serving. The pod template records for which attachment it was
// written: there is one attempt for each attachment, and so no loop.
//
//	what is known                          what is done
//	-------------------------------------  ---------------------------------------------
//	the Deployment is created or updated   It prefers the attached node. That is the
//	                                       attempt, but not for locality replica or
//	                                       strict while that node is closed.
//	no target has ever served              The target that is starting is replaced.
//	the attachment replaces that of a      The target stays: a failover does not get a
//	lost node, or a replica's node is lost second pause.
//	a new target could not recover, a      It stays for now.
//	replica is being copied, pods are
//	outdated, or the node is closed or full
//	nothing of that, soon after the attach It moves.
//	nothing of that, but later             It stays. With locality replica or strict it
//	                                       moves when a replica would follow.
//	the scheduler chose another node       It stays there until the next attachment.

// attachWindow is how long after an attach the target may move. Later the application would notice.
const attachWindow = 2 * time.Minute

// recheckAttachedNode is the pause between passes within attachWindow. No event tells a volume that
// its attached node is open again, or has room.
const recheckAttachedNode = 15 * time.Second

// failoverWindow is how long after a detach from a lost node the next attach counts as its failover.
const failoverWindow = 10 * time.Minute

// trackAttachment keeps status.locality up to date. Its message is set later in the pass.
func (p *pass) trackAttachment() {
	a, last := p.Volume.Spec.Attachment, p.want.Locality
	switch {
	case p.Volume.Spec.Locality == v1alpha1.LocalityNone:
		p.want.Locality = nil
	case a == nil && last != nil && last.Attachment != "":
		p.want.Locality = &v1alpha1.VolumeLocality{Node: last.Node, Since: metav1.NewTime(p.Now)}
	case a != nil && (last == nil || last.Attachment != a.ID):
		p.want.Locality = &v1alpha1.VolumeLocality{Node: a.Node, Attachment: a.ID, Since: metav1.NewTime(p.Now), Failover: p.isFailoverFrom(last)}
	case last != nil:
		last.Message = ""
	}
}

func (p *pass) isFailoverFrom(last *v1alpha1.VolumeLocality) bool {
	if last == nil || !p.isNodeLost(last.Node) {
		return false
	}
	return last.Attachment != "" || p.Now.Sub(last.Since.Time) < failoverWindow
}

func (p *pass) isNodeLost(name string) bool {
	n := p.node(name)
	return n == nil || !nodeReady(n)
}

// markAttempt records the attachment in the target's new template.
func (p *pass) markAttempt(want *appsv1.Deployment) {
	if a := p.Volume.Spec.Attachment; a != nil && (!p.followsLate() || p.whyNodeTakesNoTarget(a.Node) == "") {
		resources.MarkPlacedFor(want, p.Volume)
	}
}

// followsLate reports whether the target may also move long after the attach.
func (p *pass) followsLate() bool {
	return p.Volume.Spec.Locality == v1alpha1.LocalityReplica || p.Volume.Spec.Locality == v1alpha1.LocalityStrict
}

// followPod moves the target to the attached node, or says why not.
func (p *pass) followPod(u *update, have, want *appsv1.Deployment) {
	at := p.want.Locality
	if at == nil || at.Attachment == "" || p.want.Target.Node == at.Node {
		return
	}
	tried := resources.IsPlacedFor(have, at.Attachment)
	switch {
	case isOutdated(have, want):
		at.Message = "the volume's pods are updated first"
	case p.want.Epoch == 0:
		if !tried && resources.PreferredNode(have) != at.Node && p.whyNodeTakesNoTarget(at.Node) == "" {
			p.moveTarget(have, want)
		}
	case tried && p.newestTargetServes(have):
		at.Message = "the scheduler chose another node, probably for lack of room; the target moves at the next attach"
	case tried:
		at.Message = "a new target is starting"
	default:
		if at.Message = p.whyTargetStays(u, have); at.Message == "" {
			at.Message = "a new target is starting"
			p.moveTarget(have, want)
		} else if p.Now.Sub(at.Since.Time) < attachWindow {
			p.again(recheckAttachedNode)
		}
	}
}

func (p *pass) moveTarget(have, want *appsv1.Deployment) {
	p.plan.Update = append(p.plan.Update, p.replaceTarget(have, want))
	p.plan.Events = append(p.plan.Events, Event{Reason: "TargetMoves", Message: fmt.Sprintf(
		"the target of volume %s follows its pod to %s", p.Volume.Name, p.want.Locality.Node)})
}

// whyTargetStays is empty if the target may move now.
func (p *pass) whyTargetStays(u *update, have *appsv1.Deployment) string {
	at := p.want.Locality
	if why := p.whyNodeTakesNoTarget(at.Node); why != "" {
		return why
	}
	if why := p.whyTooLate(); why != "" {
		return why
	}
	handingOver := have.Spec.Strategy.Type != appsv1.RecreateDeploymentStrategyType
	switch {
	case slices.ContainsFunc(p.inUse(), func(r v1alpha1.VolumeReplica) bool { return p.isNodeLost(r.Node) }):
		return "the target does not move while the node of a replica is lost"
	case u.outdated > 0 || hasTurn(p.want):
		return "the volume's pods are updated first"
	case handingOver || !p.newestTargetServes(have) || !p.survivesHandover():
		return "the target does not move while the volume recovers"
	}
	return p.requestRoom(at.Node, requestsOf(p.settings.TargetLimits))
}

// whyTooLate is empty at the times at which the target may move.
func (p *pass) whyTooLate() string {
	at := p.want.Locality
	switch {
	case !at.Failover && !p.passed(at.Since.Time, attachWindow):
		return ""
	case p.followsLate():
		if p.passed(at.Since.Time, moves.FollowAfter) {
			return ""
		}
		return fmt.Sprintf("the target follows when the volume has been attached there for %.0f minutes", moves.FollowAfter.Minutes())
	case at.Failover:
		return "the pod came from a lost node, and the target does not move in a failover; it moves at the next attach"
	}
	return "the target could not move when the volume was attached; it moves at the next attach"
}

func (p *pass) whyNodeTakesNoTarget(name string) string {
	n := p.node(name)
	if n == nil {
		return "the node is not in the cluster"
	}
	if closed := nodes.Closed(n, ptr.Deref(p.settings.Tolerating(p.poolsInUse()...).VolumeTolerations, nil)); closed != nil {
		return "the node " + closed.Message
	}
	if p.Volume.Spec.Zones == zonesLocal && p.want.LocalZone != "" && n.Labels[corev1.LabelTopologyZone] != p.want.LocalZone {
		return "the node is not in zone " + p.want.LocalZone + ", where writes are acknowledged"
	}
	return ""
}

// survivesHandover reports whether a new target would serve at once and interrupt no copy. Replicas
// on drained nodes do not count, because they may be evicted meanwhile.
func (p *pass) survivesHandover() bool {
	v := p.withoutStopped()
	for _, r := range p.inUse() {
		if r.State == v1alpha1.ReplicaRebuilding || r.State == v1alpha1.ReplicaCatchingUp {
			return false
		}
		if n := p.node(r.Node); n == nil || beingEmptied(n) {
			v = members.Without(v, r.ID)
		}
	}
	return members.Writes(v) && members.RecoversWithout(v, "") && p.want.Change == ""
}
