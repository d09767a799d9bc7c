package volume

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

// patienceIO is how long I/O may be suspended before a replica restarts on a drained node. Moving
// a target takes less time.
const patienceIO = 30 * time.Second

// annotationReadmitted marks a pod whose tolerations the operator has added to. It names the replica's node.
const annotationReadmitted = "cask.storage/readmitted"

// readmitReplicas starts replicas on drained nodes again while the volume cannot serve: its data
// can only be copied from where it is. That happens at once if the other replicas are not
// enough, and otherwise after patienceIO. Kubernetes lets tolerations be added to a pod;
// the next pod does not have them.
func (p *pass) readmitReplicas() {
	v := p.wantedVolume()
	if members.Writes(v) {
		return
	}
	stranded := slices.DeleteFunc(slices.Clone(p.want.Replicas), func(r v1alpha1.VolumeReplica) bool { return !p.isStranded(r) })
	othersCanServe := members.CanServeFrom(v, func(node string) bool {
		return !slices.ContainsFunc(stranded, func(r v1alpha1.VolumeReplica) bool { return r.Node == node })
	})
	c := meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionServing)
	if othersCanServe && c != nil && p.Now.Sub(c.LastTransitionTime.Time) < patienceIO {
		p.again(patienceIO)
		return
	}
	for _, r := range slices.DeleteFunc(stranded, p.staysDrained) {
		p.tolerateDrain(r, p.newest(v1alpha1.RoleReplica, r.ID))
	}
}

// stopReadmittedReplicas deletes the readmitted pods that the volume can spare, as the drain would if
// it knew them. While such a replica runs, the target may change its voters so that it is needed.
func (p *pass) stopReadmittedReplicas() {
	for _, d := range p.drains() {
		r := *p.replica(d.Replica)
		if d.Step == letGo && p.isReadmitted(r) && !p.acceptsPause(r.Node) && !resources.Covers(p.Budget, r.ID) {
			p.plan.Delete = append(p.plan.Delete, p.newest(v1alpha1.RoleReplica, r.ID))
		}
	}
}

// isReadmitted reports whether a replica's pod, scheduled or not, tolerates a drain that its next pod would not.
func (p *pass) isReadmitted(r v1alpha1.VolumeReplica) bool {
	pod := p.newest(v1alpha1.RoleReplica, r.ID)
	return pod != nil && pod.Annotations[annotationReadmitted] != ""
}

// hasReadmittedPod is isReadmitted, but counts terminating pods too: they vote until their kubelet stops them.
func (p *pass) hasReadmittedPod(r v1alpha1.VolumeReplica) bool {
	return slices.ContainsFunc(p.Pods, func(pod corev1.Pod) bool {
		return pod.Labels[v1alpha1.LabelReplica] == r.ID && pod.Annotations[annotationReadmitted] != ""
	})
}

// isStranded reports whether a drain keeps the pod of a voter off its node, without an accepted pause.
func (p *pass) isStranded(r v1alpha1.VolumeReplica) bool {
	n, pod := p.node(r.Node), p.newest(v1alpha1.RoleReplica, r.ID)
	unscheduled := pod != nil && pod.Spec.NodeName == ""
	drained := n != nil && beingEmptied(n) && nodeReady(n)
	return unscheduled && drained && members.Votes(p.want, r) && !named(p.Volume, v1alpha1.AnnotationAllowPause, r.Node)
}

// waitsForUncordon reports whether a replica's pod waits only for its node to be
// uncordoned.
func (p *pass) waitsForUncordon(r v1alpha1.VolumeReplica, pod *corev1.Pod) bool {
	n := p.node(r.Node)
	return pod != nil && pod.Spec.NodeName == "" && n != nil && n.Spec.Unschedulable && nodeReady(n)
}

// tolerateDrain adds the tolerations that let a pod start on its node during a drain.
func (p *pass) tolerateDrain(r v1alpha1.VolumeReplica, pod *corev1.Pod) {
	next := pod.DeepCopy()
	cordon := corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	for _, t := range append([]corev1.Taint{cordon}, p.node(r.Node).Spec.Taints...) {
		more := corev1.Toleration{Key: t.Key, Operator: corev1.TolerationOpExists, Effect: t.Effect}
		if (t.Key == cordon.Key || announcesRemoval(t)) && !slices.Contains(next.Spec.Tolerations, more) {
			next.Spec.Tolerations = append(next.Spec.Tolerations, more)
		}
	}
	if len(next.Spec.Tolerations) == len(pod.Spec.Tolerations) {
		return
	}
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, annotationReadmitted, r.Node)
	p.plan.Update = append(p.plan.Update, next)
	p.plan.Events = append(p.plan.Events, Event{Reason: "ReplicaReturns", Message: fmt.Sprintf(
		"I/O waits for replica %s: it starts on %s, although that node is being drained", r.ID, r.Node)})
}

// warnOfOnlyCopy warns of removing a drained node that has the only copy in sync.
func (p *pass) warnOfOnlyCopy(r v1alpha1.VolumeReplica) string {
	if slices.ContainsFunc(p.want.Replicas, func(o v1alpha1.VolumeReplica) bool { return o.ID != r.ID && o.State == v1alpha1.ReplicaInSync }) {
		return ""
	}
	return fmt.Sprintf(". No other replica is in sync: before the node is removed permanently, move this one with `kubectl annotate volume %s --overwrite %s=%s`",
		p.Volume.Name, v1alpha1.AnnotationReplace, r.ID)
}
