package explain

import (
	"cmp"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/causes"
	"github.com/cask-storage/cask/internal/rules/members"
)

// replicaFindings looks below each replica that is not in sync for the deepest
// cause: its node, its pool's directory, its pod, then what the target says.
func replicaFindings(f *Facts) []Finding {
	if f.Volume == nil || f.deleting() {
		return nil
	}
	var all []Finding
	for _, r := range f.Volume.Status.Replicas {
		if r.State == v1alpha1.ReplicaInSync {
			continue
		}
		if r.Leaving != "" {
			all = append(all, f.leaving(r))
			continue
		}
		cause, next := f.replicaCause(r)
		all = append(all, Finding{
			Problem: fmt.Sprintf("Replica %s on node %s is %s: %s.", r.ID, r.Node, state(r), strings.TrimSuffix(cause, ".")),
			Next:    next,
		})
	}
	return all
}

// leaving says what a replica that leaves waits for.
func (f *Facts) leaving(r v1alpha1.VolumeReplica) Finding {
	x := Finding{Problem: fmt.Sprintf("Replica %s on node %s is leaving the volume (%s): ", r.ID, r.Node, r.Leaving), Next: "wait"}
	n := f.node(r.Node)
	away := n == nil
	if n != nil {
		_, away = notReadySince(n)
	}
	disk, _ := cmp.Or(f.poolNode(r), new(v1alpha1.PoolNode)).Disk(r.Disk)
	switch {
	case members.Votes(&f.Volume.Status, r):
		x.Problem += "it keeps its vote until enough other replicas are in sync."
	case n != nil && members.MayHaveLastCopy(f.Volume, r):
		x.Problem += "its extent is kept, because it may have the last copy of some data."
		x.Next = members.AdviseOnLastCopy(f.Volume, r)
	case away && n != nil:
		x.Problem += "its node is not ready, so the removal of its pod and extent cannot be confirmed."
		x.Next = "bring the node back, or `kubectl delete node " + r.Node + "`; nothing else is waiting for it"
	case disk.Lost():
		x.Problem += "its disk is " + disk.State + ", so its extent cannot be removed."
		x.Next = disk.Message
	default:
		x.Problem += "its pod and its extent are being removed."
	}
	return x
}

func state(r v1alpha1.VolumeReplica) string {
	if r.State == "" {
		return v1alpha1.ReplicaUnknown
	}
	return r.State
}

func (f *Facts) replicaCause(r v1alpha1.VolumeReplica) (cause, next string) {
	if r.State == v1alpha1.ReplicaCatchingUp || r.State == v1alpha1.ReplicaRebuilding {
		return said(r, "it is receiving the data that it missed"), "wait; the replica counts again when it is complete"
	}
	n := f.node(r.Node)
	if n == nil {
		return "the node is not in the cluster", "wait: a new replica is created on another node as soon as there is room for it"
	}
	if since, bad := notReadySince(n); bad {
		return "the node has not been ready for " + f.age(since), "bring the node back; the replica then catches up automatically. " +
			"If it is permanently gone: `kubectl delete node " + r.Node + "`, and a new replica is created on another node"
	}
	if e := f.poolNode(r); e == nil {
		return fmt.Sprintf("StoragePool %s has no report from the node", r.Pool),
			"see " + f.quoteKubectl("get pods -l "+v1alpha1.LabelPool+"="+r.Pool+" -o wide")
	} else if c := causes.OfPlace(*e, r); c.What != "" {
		return c.What, c.Next
	}
	if f.Volume.Status.Asleep() {
		return sleepingReplicaCause(r)
	}
	pod := f.replicaPod(r.ID)
	if pod == nil {
		return f.whyNoPod()
	}
	if cause, next := f.cordoned(r); cause != "" {
		return cause, next
	}
	if cause, next := f.explainHiddenPool(r, pod); cause != "" {
		return cause, next
	}
	if why, next := f.podTrouble(pod); why != "" {
		return "its pod " + pod.Name + " " + why, next
	}
	if r.Message == "" && r.Reason == "" {
		return "no target has reached it yet", "see the target's log: " + f.quoteKubectl("logs deploy/"+f.Volume.Name+"-ctrl")
	}
	return said(r, ""), "see its log: " + f.quoteKubectl("logs "+pod.Name)
}

func said(r v1alpha1.VolumeReplica, otherwise string) string {
	s := strings.TrimPrefix(strings.TrimSuffix(r.Reason+": "+r.Message, ": "), ": ")
	if s == "" {
		return otherwise
	}
	return s
}

func podReady(p *corev1.Pod) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// podTrouble says why a pod does not run; empty when it does.
func (f *Facts) podTrouble(p *corev1.Pod) (why, next string) {
	logs := "see `kubectl -n " + p.Namespace + " logs " + p.Name + " --previous`"
	if p.DeletionTimestamp != nil {
		return "is being stopped", "wait for the next one"
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return "cannot be scheduled: " + oneLine(c.Message), "make room on a suitable node"
		}
	}
	for _, c := range p.Status.ContainerStatuses {
		switch {
		case c.State.Waiting != nil && c.LastTerminationState.Terminated != nil:
			t := c.LastTerminationState.Terminated
			return fmt.Sprintf("was restarted %d times (last: %s, exit status %d %s)", c.RestartCount, t.Reason, t.ExitCode, oneLine(t.Message)), logs
		case c.State.Waiting != nil && c.State.Waiting.Reason != "ContainerCreating":
			return fmt.Sprintf("cannot start: %s: %s", c.State.Waiting.Reason, oneLine(c.State.Waiting.Message)),
				"see `kubectl -n " + p.Namespace + " describe pod " + p.Name + "`"
		}
	}
	if c := causes.OfStoppedPod(p); c.What != "" {
		return c.What, c.Next
	}
	if e, ok := f.PodWarnings[p.Name]; ok {
		return fmt.Sprintf("cannot start: %s: %s", e.Reason, oneLine(e.Message)), "see `kubectl -n " + p.Namespace + " describe pod " + p.Name + "`"
	}
	if p.Status.Phase == corev1.PodPending {
		return "has been starting for " + f.age(p.CreationTimestamp.Time), "wait; then `kubectl -n " + p.Namespace + " describe pod " + p.Name + "`"
	}
	return "", ""
}
