package volume

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/causes"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/pkg/ioc"
)

// While a volume sleeps, the operator watches its replicas in place of a target.
//
//	what happens                          what is done
//	------------------------------------  ----------------------------------------------------
//	a node, pool or disk is away          The replica is Offline and Healthy is False. The volume
//	                                      sleeps on: the replica misses nothing.
//	... and too few replicas are left     Serving is False, as it would be with a target.
//	... and minVoters is below half       It wakes, because only a target can take the vote away.
//	the replica is lost for good          Another is placed, and the volume wakes to rebuild it.
//	an extent is missing or damaged       It wakes, and its target finds out the rest.
//	a node is drained, and the volume     The node is recorded in status.sleep.drained. Then its
//	can wake without all such nodes       guard lets the drain finish.
//	... and it cannot                     The guard holds the drain. The volume wakes, and the
//	                                      rules for drains apply.

// reasonExtentMissing is the reason of a replica whose node does not have its extent.
const reasonExtentMissing = "ExtentMissing"

// reviewSleepingReplicas keeps the part of the status current that a target would write.
func (p *pass) reviewSleepingReplicas() {
	if p.want.Sleep == nil {
		return
	}
	p.want.Sleep.Drained = slices.DeleteFunc(p.want.Sleep.Drained, func(name string) bool {
		n := p.node(name)
		return n == nil || !beingEmptied(n)
	})
	if !p.want.Asleep() {
		return
	}
	for i := range p.want.Replicas {
		r := &p.want.Replicas[i]
		if !members.Votes(p.want, *r) {
			continue
		}
		c := p.whyAway(*r)
		if r.State, r.Reason, r.Message = v1alpha1.ReplicaInSync, c.Reason, c.What; c.Reason != "" {
			r.State = v1alpha1.ReplicaOffline
		}
	}
	p.reportSleepingHealth()
	p.allowDrains()
}

// whyAway returns why a replica could not start, as far as that is known without its pod.
func (p *pass) whyAway(r v1alpha1.VolumeReplica) causes.Cause {
	report, reported := poolNode(p.poolOf(r), r.Node)
	n, place := p.node(r.Node), causes.OfPlace(report, r)
	_, hasDisk := report.Disk(r.Disk)
	switch {
	case n == nil:
		return causes.Cause{Reason: LeavingNodeGone, What: "its node is not in the cluster"}
	case !nodeReady(n):
		return causes.Cause{Reason: "NodeNotReady", What: "its node is not ready"}
	case !reported:
		return causes.Cause{Reason: "PoolNotReady", What: "StoragePool " + r.Pool + " has no report from its node"}
	case place.Reason != "":
		return place
	case r.Disk != "" && !hasDisk:
		return causes.Cause{Reason: LeavingDiskLost, What: "its disk is no longer in StoragePool " + r.Pool}
	case report.Search != nil && slices.Contains(report.Search.Missing, ioc.Replica{Volume: p.Volume.Name, ID: r.ID}.ExtentName()):
		return causes.Cause{Reason: reasonExtentMissing, What: "its extent is missing or damaged"}
	}
	if taint := p.describeTaint(r); taint != "" && !forGood(n) { // that is a drain
		return causes.Cause{Reason: v1alpha1.ReasonNodeTainted, What: "its node " + taint}
	}
	return causes.Cause{}
}

func (p *pass) reportSleepingHealth() {
	var inSync, votersInSync int
	for _, r := range p.inUse() {
		switch {
		case r.State != v1alpha1.ReplicaInSync:
			p.finding(v1alpha1.ConditionHealthy, metav1.ConditionFalse, "Replica"+r.State, fmt.Sprintf("replica %s on %s is %s", r.ID, r.Node, r.State))
			continue
		case r.Leaving == "":
			inSync++
		}
		votersInSync++
	}
	wanted := int(p.Volume.Spec.Replicas)
	if inSync < wanted {
		p.finding(v1alpha1.ConditionHealthy, metav1.ConditionFalse, "ReplicaMissing", fmt.Sprintf("%d of %d replicas are in sync", inSync, wanted))
	}
	p.found.Add(members.AllInSync())
	p.want.InSync, p.want.Voting = fmt.Sprintf("%d/%d", inSync, max(inSync, wanted)), fmt.Sprintf("%d/%d", votersInSync, len(p.want.Voters))
}

// canWake reports whether a target could serve from the replicas that can start.
func (p *pass) canWake() bool {
	return members.CanServeFrom(p.wantedVolume(), func(node string) bool {
		return slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.Node == node && r.State == v1alpha1.ReplicaInSync })
	})
}

// allowDrains records the drained nodes that the volume can do without.
func (p *pass) allowDrains() {
	s := p.want.Sleep
	for _, r := range p.inUse() {
		n := p.node(r.Node)
		if n != nil && beingEmptied(n) && !slices.Contains(s.Drained, r.Node) && p.wakesWithout(append([]string{r.Node}, s.Drained...)) {
			s.Drained = append(s.Drained, r.Node)
		}
	}
}

// wakesWithout reports whether a target could serve from the sound replicas on other nodes than these.
func (p *pass) wakesWithout(nodes []string) bool {
	return !p.sleptInBackup() && members.CanServeFrom(p.wantedVolume(), func(node string) bool {
		return !slices.Contains(nodes, node) && slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool {
			return r.Node == node && r.Leaving == "" && members.Votes(p.want, r) && p.lost(r) == "" && p.whyAway(r).Reason == ""
		})
	})
}

// sleptInBackup reports whether the status is from a backup, and no target has checked it yet.
func (p *pass) sleptInBackup() bool { return p.want.Sleep.Since.Before(&p.Volume.CreationTimestamp) }

// sleepingDrainStep is what is done about a replica of a sleeping volume on a drained node.
func (p *pass) sleepingDrainStep(r v1alpha1.VolumeReplica) step {
	allowed := p.want.Sleep.Drained
	if named(p.Volume, v1alpha1.AnnotationAllowPause, r.Node) || slices.Contains(allowed, r.Node) && p.wakesWithout(allowed) {
		return letGo
	}
	return awaitWake
}

// findLoss looks for what a sleeping volume needs a target against.
func (p *pass) findLoss() need {
	if !p.want.Asleep() {
		return need{}
	}
	if p.sleptInBackup() {
		return needInTurn(v1alpha1.TaskRepair, "Restored", "its status is from a backup, so a target must check the replicas")
	}
	mayShrink := members.Floor(p.wantedVolume()) <= len(p.want.Voters)/2
	for _, r := range p.inUse() {
		if r.Reason == reasonExtentMissing || r.State == v1alpha1.ReplicaOffline && mayShrink {
			return needInTurn(v1alpha1.TaskRepair, "ReplicaOffline", "replica %s on %s is offline: %s", r.ID, r.Node, r.Message)
		}
	}
	for _, d := range p.drains() {
		if d.Step != letGo && p.replica(d.Replica).Node != p.Volume.PinnedNode() { // a strict replica cannot move
			return needInTurn(v1alpha1.TaskRepair, "Drain", "it needs replica %s, whose node is being drained", d.Replica)
		}
	}
	return need{}
}

// patienceDrained is how long a waking volume does without the nodes whose drain it has allowed.
const patienceDrained = 5 * time.Minute

// staysDrained reports whether a replica must not start on its node, whose drain may have ended
// while the volume slept. It would then count as a copy, and another drain could take a needed one.
func (p *pass) staysDrained(r v1alpha1.VolumeReplica) bool {
	s, serving := p.want.Sleep, meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionServing)
	return s != nil && serving != nil && slices.Contains(s.Drained, r.Node) && p.wakesWithout(s.Drained) &&
		!p.passed(serving.LastTransitionTime.Time, patienceDrained)
}
