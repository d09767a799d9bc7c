package nodefailure

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
)

// How often a lost node is checked, in addition to each change: while a move is in progress, and
// while it is blocked.
const (
	recheckMove = time.Second
	recheck     = 5 * time.Second
)

// maxReportDelay is the longest time that a kubelet needs to report after it reconnects: it renews
// its lease and checks its status every 10 s.
const maxReportDelay = 10 * time.Second

// recallEvery is how often the attach/detach controller is told of a removed node.
const recallEvery = 10 * time.Second

// pass is one decision about a node that is not ready.
type pass struct {
	*State
	plan    Plan
	records records
	held    []holding
	uses    []consumer
	blocked map[string]string // by handle: what stays on the node, and why
}

// Decide is the whole policy for failed nodes: the table in the package's
// documentation. Pure.
func Decide(s *State) Plan {
	if !s.Removed && isReady(s.Node) {
		return planRecoveredNode(s)
	}
	recorded := s.mapRecords()
	p := &pass{State: s, records: recorded, held: s.listHoldings(recorded), plan: Plan{Forget: s.listReattached()}}
	p.plan.Recall = s.Removed && s.Node.UID != "" // one that was left over
	targets := s.listTargetPods()
	if len(p.held)+len(targets) == 0 {
		return p.plan
	}
	if lost := s.countUnhealthyNodes(); 2*lost > len(s.Nodes) {
		p.addWaitReason(fmt.Sprintf("%d of %d nodes are not ready or do not report, so the cause may not be the nodes themselves", lost, len(s.Nodes)))
	} else {
		p.replaceTargets(targets)
		p.movePods()
	}
	p.reportWaiting()
	return p.plan
}

// isHealthyPeer reports whether another node is ready and has a recent lease. The lease matters
// because Kubernetes marks nodes as unreachable one by one, even when it has lost all of them.
// Nodes also return one by one, so a node that has just returned does not count: this one may be
// next.
func (s *State) isHealthyPeer(node string) bool {
	return node != s.Node.Name && s.Heard[node] && slices.ContainsFunc(s.Nodes, func(n corev1.Node) bool {
		status, since := readiness(&n)
		return n.Name == node && status == corev1.ConditionTrue && s.Now.Sub(since) >= maxReportDelay
	})
}

// countUnhealthyNodes counts this node and all others that are not healthy.
func (s *State) countUnhealthyNodes() int {
	n := 0
	for i := range s.Nodes {
		if !s.isHealthyPeer(s.Nodes[i].Name) {
			n++
		}
	}
	return n
}

// kubeletResponds reports whether the node's kubelet is running: it has set Ready to False itself.
func (s *State) kubeletResponds() bool {
	status, _ := readiness(s.Node)
	return !s.Removed && status == corev1.ConditionFalse
}

// whyNodeIsNeeded says why the replicas on other nodes cannot serve a volume. It returns "" if
// they can.
func (s *State) whyNodeIsNeeded(v *v1alpha1.Volume) string {
	if members.CanServeFrom(v, s.isHealthyPeer) {
		return ""
	}
	return fmt.Sprintf("volume %s needs replicas on nodes that are not ready", v.Name)
}

// replaceTargets deletes the target pods whose volumes can be served from other nodes. Their
// Deployments create new pods at once, so it waits until Kubernetes keeps new pods off this node.
func (p *pass) replaceTargets(targets map[string][]corev1.Pod) {
	if p.kubeletResponds() && !p.isGraceOver() {
		return
	}
	for i := range p.Volumes {
		v := &p.Volumes[i]
		pods := targets[v.Name]
		if len(pods) == 0 {
			continue
		}
		if why := p.whyNodeIsNeeded(v); why != "" {
			p.addWaitReason(why)
			continue
		}
		p.requeueAfter(recheckMove)
		if p.Removed || hasNotReadyTaint(p.Node) {
			p.plan.Delete = append(p.plan.Delete, pods...)
		}
	}
}

// hasNotReadyTaint reports whether Kubernetes has tainted a node as not ready or unreachable.
func hasNotReadyTaint(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == corev1.TaintNodeUnreachable || t.Key == corev1.TaintNodeNotReady
	})
}

// isGraceOver reports whether the grace period is over.
func (p *pass) isGraceOver() bool {
	if p.Grace == 0 {
		return false
	}
	left := p.Grace - p.Now.Sub(p.Since)
	if left > 0 {
		p.requeueAfter(left)
	}
	return left <= 0
}

// movePods fences the node's volumes, and then moves the pods that use them.
func (p *pass) movePods() {
	if len(p.held) == 0 {
		return
	}
	p.uses = p.listConsumers()
	if !p.isGraceOver() {
		p.keepOnlyShares()
	}
	p.blocked = p.findBlockedVolumes()
	var fenced []holding
	for _, h := range p.held {
		if why := p.blocked[h.handle]; why != "" {
			p.addWaitReason(why)
		} else if p.isAdmitted(h) {
			p.withdrawAttachment(h)
		} else if why := h.whyNotFenced(p.Node.Name); why != "" {
			p.blocked[h.handle] = why
			p.addWaitReason(h.volume.Name + ": " + why)
			p.requeueAfter(recheckMove)
		} else {
			fenced = append(fenced, h)
		}
	}
	p.reportUnfenceablePods()
	p.releasePodsAndVolumes(fenced)
}

// findBlockedVolumes returns the volumes that must stay on the node, each with the reason. A pod
// moves with all its volumes or with none, so a blocked volume also blocks those that share a pod
// with it.
func (p *pass) findBlockedVolumes() map[string]string {
	stays := map[string]string{}
	used := map[string]bool{}
	for _, u := range p.uses {
		for _, name := range u.volumes {
			used[name] = true
		}
	}
	for _, h := range p.held {
		if why := p.whyNodeIsNeeded(h.volume); why != "" {
			stays[h.handle] = why
		} else if p.kubeletResponds() && p.isAdmitted(h) && !used[h.handle] {
			stays[h.handle] = fmt.Sprintf("the kubelet is running and unmounts volume %s itself", h.volume.Name)
		}
	}
	for spread := true; spread; {
		spread = false
		for _, u := range p.uses {
			why := u.whyPinned
			for _, name := range u.volumes {
				if why == "" {
					why = stays[name]
				}
			}
			for _, name := range u.volumes {
				if why != "" && stays[name] == "" {
					stays[name], spread = why, true
				}
			}
		}
	}
	return stays
}

func (p *pass) withdrawAttachment(h holding) {
	v := h.volume
	if h.listed {
		p.plan.Hosts = append(p.plan.Hosts, HostChange{Volume: v, Node: p.Node.Name, Fence: v1alpha1.FenceWithdrawn})
	} else {
		p.plan.Withdraw = append(p.plan.Withdraw, Withdrawal{v, p.records.newWithdrawn(v)})
	}
	p.blocked[h.handle] = "its attachment is being withdrawn"
	p.requeueAfter(recheckMove)
	p.plan.Events = append(p.plan.Events, Event{Volume: v, Warning: true, Reason: "AttachmentWithdrawn", Message: fmt.Sprintf(
		"node %s has not been ready since %s: it may no longer use volume %s; the attachment is restored if the node returns before the volume is moved",
		p.Node.Name, p.Since.UTC().Format(time.RFC3339), v.Name)})
}

// whyNotFenced says what must still happen before the node cannot write to the volume. It returns
// "" if the volume is fenced. The node's attachment must have been withdrawn.
func whyNotFenced(v *v1alpha1.Volume, node string) string {
	t := v.Status.Target
	switch {
	case v.Status.Epoch == 0:
		return "" // no target has ever served anyone
	case t.Node == "":
		return "no target has reported where it runs"
	case t.Node == node:
		return "no target on another node has taken over"
	case t.Attachment == "":
		return ""
	case v.Spec.Attachment != nil && t.Attachment == v.Spec.Attachment.ID:
		return "" // serves another node already
	}
	return "the target on " + t.Node + " has not disconnected the node yet"
}

// releasePodsAndVolumes deletes the pods all of whose volumes are fenced, and detaches the fenced
// volumes that no pod uses then.
func (p *pass) releasePodsAndVolumes(fenced []holding) {
	var names, inUse, released []string
	for _, u := range p.uses {
		if slices.ContainsFunc(u.volumes, func(v string) bool { return p.blocked[v] != "" }) {
			inUse = append(inUse, u.volumes...)
			continue
		}
		p.plan.Delete = append(p.plan.Delete, *u.pod)
		released = append(released, u.volumes...)
		names = append(names, u.pod.Namespace+"/"+u.pod.Name)
	}
	if len(names) > 0 {
		p.plan.Events = append(p.plan.Events, Event{Warning: true, Reason: "OutOfService", Message: fmt.Sprintf(
			"node %s is not ready, and everything that these pods can write to is fenced from it: %s. They were deleted so that they start on other nodes",
			p.Node.Name, strings.Join(names, ", "))})
	}
	for _, h := range fenced {
		v, used := h.volume, slices.Contains(inUse, h.handle)
		if !used || slices.Contains(released, h.handle) {
			p.revokeHost(h, used)
		}
		if !used && p.planDetach(h.handle) {
			p.plan.Events = append(p.plan.Events, Event{Volume: v, Warning: true, Reason: "NodeOutOfService", Message: fmt.Sprintf(
				"node %s is out of service: volume %s is fenced from it and may be attached to another node", p.Node.Name, v.Name)})
		}
	}
}

// planDetach makes Kubernetes detach a fenced volume without waiting for the kubelet. It reports
// whether there was anything to do.
func (p *pass) planDetach(handle string) bool {
	a := p.records[handle]
	if a == nil || a.DeletionTimestamp != nil {
		return false
	}
	p.requeueAfter(recheckMove)
	if p.Removed {
		due := p.Now.Sub(p.Recalled) >= recallEvery
		p.plan.Recall = p.plan.Recall || due
		return due
	}
	name := corev1.UniqueVolumeName("kubernetes.io/csi/" + v1alpha1.DriverName + "^" + handle)
	if !slices.Contains(p.Node.Status.VolumesInUse, name) {
		return false
	}
	p.plan.Detach = append(p.plan.Detach, name)
	return true
}

// requeueAfter schedules the next pass within d.
func (p *pass) requeueAfter(d time.Duration) {
	if p.plan.Again == 0 || d < p.plan.Again {
		p.plan.Again = d
	}
}

func (p *pass) addWaitReason(why string) {
	p.requeueAfter(recheck)
	if !slices.Contains(p.plan.Waiting, why) {
		p.plan.Waiting = append(p.plan.Waiting, why)
	}
}
