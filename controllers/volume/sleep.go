package volume

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// A healthy volume that nothing needs (needs.go) has no pods. It keeps its extents, its Secrets
// and the Service of its target.
//
//	phase          nothing needs the volume                  something does
//	-------------  ----------------------------------------  ---------------------------------
//	Awake          FallingAsleep                             it stays
//	FallingAsleep  The target is stopped. Then: Asleep       Waking
//	Asleep         The replicas are stopped. Then their      Waking; for a task, in its turn
//	               Services and the budget are deleted.
//	Waking         The objects are made as for a new volume. When a target serves: Awake
//
// Invariants:
//
//  1. A phase is recorded before anything is stopped. An attachment is in the same object, so it
//     either comes first and the write fails, or its author sees the phase and waits.
//  2. All replicas are in sync when the target stops, and they stop after it. So they are equal
//     for as long as the volume sleeps, whatever happens to their nodes.
//  3. A Deployment is deleted in the foreground: it exists until its pod is gone. So a volume that
//     wakes early never has two pods for one extent.

// Reasons of the conditions Serving and PodsReady.
const (
	reasonAsleep     = "Asleep"
	reasonWaking     = "Waking"
	reasonCannotWake = "CannotWake"
)

// reconcileSleep moves the volume through the phases. It reports whether the volume is to have pods.
func (p *pass) reconcileSleep() bool {
	if !p.Volume.MaySleep() && p.want.Awake() {
		p.want.Sleep = nil
		return true
	}
	if p.want.Sleep == nil {
		p.want.Sleep = &v1alpha1.VolumeSleep{}
		p.enter(v1alpha1.PhaseAwake)
	}
	p.trackUse()
	n := p.findNeed()
	p.want.Sleep.Reason, p.want.Sleep.Message = n.reason, n.message
	switch p.want.SleepPhase() {
	case v1alpha1.PhaseAwake:
		if n.reason == "" {
			p.want.Sleep.Task = ""
			p.enter(v1alpha1.PhaseFallingAsleep)
			return false
		}
	case v1alpha1.PhaseFallingAsleep, v1alpha1.PhaseAsleep:
		if n.reason == "" || p.want.Asleep() && !p.takeWakeTurn(n) {
			p.stopPods()
			return false
		}
		p.wake()
	default:
		if p.isServing() && p.hasLiveTarget() {
			p.enter(v1alpha1.PhaseAwake)
		}
	}
	return true
}

func (p *pass) enter(phase string) {
	p.want.Sleep.Phase, p.want.Sleep.Since = phase, p.timestamp()
}

// timestamp is the present time as the API server stores it.
func (p *pass) timestamp() metav1.Time { return metav1.NewTime(p.Now.Truncate(time.Second)) }

// trackUse maintains the period in which nothing can have changed the volume's content.
func (p *pass) trackUse() {
	s, v := p.want.Sleep, p.Volume
	lasts := s.UnusedSince != nil && s.UnusedUntil == nil
	if p.want.Asleep() {
		s.Generation = v.Generation // without a target, a change of the spec hides no use
	}
	switch {
	case v.InUse() || v.RollingBack() || repairing(v):
		s.Task = ""
		if lasts {
			s.UnusedUntil = new(p.timestamp())
		}
	case !lasts || s.Generation != v.Generation || s.UnusedSince.Before(&v.CreationTimestamp):
		s.UnusedSince, s.UnusedUntil, s.Generation = new(p.timestamp()), nil, v.Generation
	}
}

// wake begins the phase Waking. A target that still runs keeps its part of the status, because it
// writes each status only once.
func (p *pass) wake() {
	p.enter(v1alpha1.PhaseWaking)
	if !p.hasRole(v1alpha1.RoleTarget) {
		p.want.State = v1alpha1.VolumeSuspended
		p.finding(v1alpha1.ConditionServing, metav1.ConditionFalse, reasonWaking, "the volume wakes; its target has not started yet")
	}
}

// stopPods removes what a sleeping volume does not need, one kind after the other.
func (p *pass) stopPods() {
	p.reconcileTargetService()
	p.reportReachable()
	if p.hasRole(v1alpha1.RoleTarget) {
		p.stopDeployments(v1alpha1.RoleTarget)
		return
	}
	if !p.want.Asleep() {
		p.enter(v1alpha1.PhaseAsleep)
	}
	p.reportAsleep()
	if p.hasRole(v1alpha1.RoleReplica) {
		p.stopDeployments(v1alpha1.RoleReplica)
		return
	}
	for i := range p.want.Replicas {
		r := &p.want.Replicas[i]
		r.Address = ""
		if svc, ok := p.Services[resources.ReplicaName(p.Volume.Name, r.ID)]; ok && svc.DeletionTimestamp == nil {
			p.plan.Delete = append(p.plan.Delete, &svc)
		}
	}
	if p.Budget != nil && p.Budget.DeletionTimestamp == nil {
		p.plan.Delete = append(p.plan.Delete, p.Budget)
	}
}

// reportAsleep leaves Serving unknown while the volume can wake: False is an outage to alerts and to Kubernetes.
func (p *pass) reportAsleep() {
	p.want.State = v1alpha1.VolumeAsleep
	p.want.Target.Pod, p.want.Target.Node, p.want.Target.Zone = "", "", ""
	meta.RemoveStatusCondition(&p.want.Conditions, v1alpha1.ConditionBusy)
	meta.RemoveStatusCondition(&p.want.Conditions, v1alpha1.ConditionThrottled)
	p.finding(v1alpha1.ConditionServing, metav1.ConditionUnknown, reasonAsleep, "nothing uses the volume, so it has no target; it wakes when it is needed")
	if !p.canWake() {
		p.finding(v1alpha1.ConditionServing, metav1.ConditionFalse, reasonCannotWake, "the volume sleeps, and too many of its replicas are offline for it to wake; bring them back")
	}
	p.finding(v1alpha1.ConditionPodsReady, metav1.ConditionTrue, reasonAsleep, "the volume needs no pods")
}

// hasRole reports whether a Deployment of a role exists, or a pod that has not ended.
func (p *pass) hasRole(role string) bool {
	for _, d := range p.Deployments {
		if d.Spec.Template.Labels[v1alpha1.LabelRole] == role {
			return true
		}
	}
	return slices.ContainsFunc(p.Pods, func(pod corev1.Pod) bool {
		return pod.Labels[v1alpha1.LabelRole] == role && pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
	})
}

func (p *pass) stopDeployments(role string) {
	for _, d := range p.Deployments {
		if d.Spec.Template.Labels[v1alpha1.LabelRole] == role && d.DeletionTimestamp == nil {
			p.plan.stop = append(p.plan.stop, &d)
		}
	}
}

// hasLiveTarget reports whether the target that wrote the status is there, and is to stay.
func (p *pass) hasLiveTarget() bool {
	d, ok := p.Deployments[resources.TargetName(p.Volume.Name)]
	return ok && d.DeletionTimestamp == nil && slices.ContainsFunc(p.Pods, func(pod corev1.Pod) bool {
		return pod.Name == p.want.Target.Pod && pod.DeletionTimestamp == nil
	})
}

// Volumes wake for tasks in turns, so that a lost node or a due scrub does not start all of them
// at once. Repairs have more turns, so the other tasks cannot delay them.
const (
	repairsPerNode = 4
	checksPerNode  = 2
	// maxTurn keeps a task that cannot end from blocking the others forever.
	maxTurn = 30 * time.Minute
	// Each pass reads Secrets, and the checks of all volumes can be due at once.
	recheckRepairTurn = 5 * time.Second
	recheckCheckTurn  = 2 * time.Minute
	recheckRoomToWake = 10 * time.Minute
)

// takeWakeTurn reports whether a sleeping volume may wake now for a need.
func (p *pass) takeWakeTurn(n need) bool {
	if n.task == "" {
		return true
	}
	limit, recheck := checksPerNode, recheckCheckTurn
	if n.task == v1alpha1.TaskRepair {
		limit, recheck = repairsPerNode, recheckRepairTurn
	}
	busy := countByNode(p.neighbors.tasks, func(other *v1alpha1.Volume) bool {
		return other.Name != p.Volume.Name && p.Now.Sub(other.Status.Sleep.Since.Time) < maxTurn
	})
	if slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool { return busy[r.Node] >= limit }) {
		p.again(recheck)
		return false
	}
	if n.yields && !p.hasRoomToWake() {
		return false
	}
	p.want.Sleep.Task, p.plan.Turn = n.task, true
	return true
}

// hasRoomToWake adds what is short to the message. The target may start on any of the nodes.
func (p *pass) hasRoomToWake() bool {
	for _, r := range p.inUse() {
		if short := p.requestRoom(r.Node, requestsOf(p.settings.ReplicaLimits).Plus(requestsOf(p.settings.TargetLimits))); short != "" {
			p.want.Sleep.Message += ", but " + short
			p.again(recheckRoomToWake)
			return false
		}
	}
	return true
}

// hasWakeTurn reports whether a volume is awake for a task.
func hasWakeTurn(st *v1alpha1.VolumeStatus) bool { return st.Sleep != nil && st.Sleep.Task != "" }
