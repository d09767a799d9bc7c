package nodefailure

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// reportWaiting adds an event that says why the node's pods have not moved.
func (p *pass) reportWaiting() {
	if len(p.plan.Waiting) == 0 {
		return
	}
	slices.Sort(p.plan.Waiting)
	p.plan.Events = append(p.plan.Events, Event{Standing: true, Reason: "WaitingForFence", Message: fmt.Sprintf(
		"node %s is not ready; the pods that use Cask's volumes there have not moved yet: %s", p.Node.Name, strings.Join(p.plan.Waiting, "; "))})
}

// reportUnfenceablePods adds events for the pods that only an administrator can release.
// Kubernetes itself deletes the pods of a removed node.
func (p *pass) reportUnfenceablePods() {
	if p.kubeletResponds() || p.Removed {
		return
	}
	var names []string
	command := fmt.Sprintf("Make sure that the node is off, then run `kubectl taint node %s %s=nodeshutdown:NoExecute` to let all its pods move",
		p.Node.Name, corev1.TaintNodeOutOfService)
	for _, u := range p.uses {
		if len(u.others) == 0 {
			continue
		}
		names = append(names, u.pod.Namespace+"/"+u.pod.Name)
		p.plan.Events = append(p.plan.Events, Event{Pod: u.pod, Standing: true, Warning: true, Reason: "OutOfServiceRefused", Message: fmt.Sprintf(
			"node %s is not ready, and this pod can also write to %s, which Cask cannot fence, so the pod stays. %s", p.Node.Name, strings.Join(u.others, ", "), command)})
	}
	if len(names) > 0 {
		p.plan.Events = append(p.plan.Events, Event{Standing: true, Warning: true, Reason: "OutOfServiceRefused", Message: fmt.Sprintf(
			"node %s is not ready; these pods stay because they also use storage that Cask cannot fence: %s. %s", p.Node.Name, strings.Join(names, ", "), command)})
	}
}

// planRecoveredNode cleans up after a node that is ready again.
func planRecoveredNode(s *State) Plan {
	var plan Plan
	node, recorded := s.Node.Name, s.mapRecords()
	if s.Node.Annotations[v1alpha1.AnnotationTainted] != "" {
		plan.Untaint = true
		plan.Events = append(plan.Events, Event{Reason: "BackInService", Message: fmt.Sprintf(
			"node %s is ready again: its out-of-service taint is removed", node)})
	}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		kept, ok := Kept(v)
		switch {
		case !ok || kept.Node != node:
		case v.Spec.Attachment == nil && v.DeletionTimestamp == nil && recorded.hasSameAttachment(v.BlockHandle(), kept):
			plan.Restore = append(plan.Restore, v)
			plan.Events = append(plan.Events, newRestoredEvent(v, node))
		default:
			plan.Forget = append(plan.Forget, v)
		}
	}
	s.planRecoveredHosts(&plan, recorded)
	return plan
}

func newRestoredEvent(v *v1alpha1.Volume, node string) Event {
	return Event{Volume: v, Reason: "AttachmentRestored", Message: fmt.Sprintf(
		"node %s is ready again and volume %s was not moved: the node can use it again", node, v.Name)}
}
