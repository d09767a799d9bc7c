package volume

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// A new release, or a setting that pods are started with, makes all pods of all volumes
// outdated. A volume that serves gets new ones in its turn: Settings.UpdatesAtOnce
// volumes at a time, so that a release which does not work stops at these.
//
//	what is known                          what is done
//	-------------------------------------  ---------------------------------------------
//	the volume does not serve              Its pods are replaced at once: that costs
//	                                       nothing, and may help.
//	it has its turn                        Replicas are restarted one by one, each while
//	                                       all others are in sync, then the target.
//	enough others have their turn          It waits, and serves as before.
//	no pod is outdated, all are in sync    Its turn ends.
//
// The condition Updated holds the turn, so it outlives the operator.

// The reasons of the condition Updated.
const (
	reasonUpdated        = "UpToDate"
	reasonUpdating       = "Updating"
	reasonWaitsForTurn   = "WaitsForTurn"
	reasonWaitsForKey    = "WaitsForKey"
	reasonUpdatesStopped = "UpdatesPaused"
)

// recheckTurn is how often a volume that waits for its turn looks again.
const recheckTurn = 15 * time.Second

// update is what the pods of a volume need.
type update struct {
	pods, outdated int
	busy           bool // a replica is not yet what it is going to be
	keyless        int  // outdated replicas that could not open their extent after a restart
	next           []*appsv1.Deployment
}

// reconcileDeployments creates missing Deployments and updates outdated ones.
func (p *pass) reconcileDeployments() {
	var u update
	for _, r := range p.inUse() {
		if want := p.replicaDeployment(r); want != nil {
			p.updateReplica(&u, r, want)
		}
	}
	if !p.Volume.NodesAuthenticate() || p.Keys.usable(p.Volume) { // otherwise the running target keeps its keys
		p.updateTarget(&u)
	}
	if p.takeUpdateTurn(u) {
		for _, d := range u.next {
			p.plan.Update = append(p.plan.Update, d)
		}
	}
}

// updateReplica updates replicas one at a time, and never one that the volume needs.
func (p *pass) updateReplica(u *update, r v1alpha1.VolumeReplica, want *appsv1.Deployment) {
	have, ok := p.Deployments[want.Name]
	u.pods++
	switch {
	case !ok && !p.want.Initialized && p.awaitsDiskKey(r):
	case !ok:
		p.plan.Create = append(p.plan.Create, want)
	case !p.undoDeploymentEdits(&have, want):
	case !isOutdated(&have, want):
		u.busy = u.busy || p.isCatchingUp(r, &have)
		return
	case p.awaitsDiskKey(r): // it must not keep the turn from other volumes
		u.keyless++
		return
	default:
		u.outdated++
		if len(u.next) == 0 && p.mayRestart(r) && !p.awaitsIOCUpdate(r) {
			u.next = append(u.next, withNewSpec(&have, want))
		}
	}
	u.busy = true
}

// updateTarget comes last, while the volume serves.
func (p *pass) updateTarget(u *update) {
	want := p.settings.Tolerating(p.poolsInUse()...).Target(p.Volume, p.Keys.Secret)
	p.markAttempt(want)
	have, ok := p.Deployments[want.Name]
	u.pods++
	p.trackAttachment()
	p.followHandover(&have, want)
	switch {
	case !ok:
		p.plan.Create = append(p.plan.Create, want)
	case !p.undoDeploymentEdits(&have, want):
	case isOutdated(&have, want):
		u.outdated++
		if !u.busy || !p.isServing() {
			u.next = append(u.next, p.replaceTarget(&have, want))
		}
		p.followPod(u, &have, want)
	default:
		u.busy = u.busy || !p.newestTargetServes(&have)
		p.followPod(u, &have, want)
	}
}

// takeUpdateTurn reports whether outdated pods may be restarted now, and says so in the condition
// Updated. A volume whose pods were never outdated has no such condition.
func (p *pass) takeUpdateTurn(u update) bool {
	c := meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionUpdated)
	has := hasTurn(p.want)
	say := func(status metav1.ConditionStatus, reason, format string, args ...any) {
		p.finding(v1alpha1.ConditionUpdated, status, reason, fmt.Sprintf(format, args...))
	}
	switch {
	case u.outdated == 0 && u.keyless > 0:
		say(metav1.ConditionFalse, reasonWaitsForKey, "%d replicas are not restarted without their key; see the condition %s", u.keyless, v1alpha1.ConditionEncrypted)
		return false
	case u.outdated == 0:
		if c != nil && !u.busy {
			say(metav1.ConditionTrue, reasonUpdated, "every pod has the newest version and settings")
		}
		return false
	case !p.isServing():
		return true
	case has || p.settings.UpdatesAtOnce > p.Updating:
		say(metav1.ConditionFalse, reasonUpdating, "%d of %d pods have the newest version and settings; the others follow one by one", u.pods-u.outdated, u.pods)
		p.plan.Turn = !has
		return true
	case p.settings.UpdatesAtOnce == 0:
		say(metav1.ConditionFalse, reasonUpdatesStopped, "updates of volumes are paused; the volume serves as before")
	default:
		say(metav1.ConditionFalse, reasonWaitsForTurn, "other volumes are being updated first; the volume serves as before")
		p.again(recheckTurn)
	}
	return false
}

// isCatchingUp reports whether a replica is expected to be in sync soon. One on an unavailable
// node is not.
func (p *pass) isCatchingUp(r v1alpha1.VolumeReplica, d *appsv1.Deployment) bool {
	if r.State == v1alpha1.ReplicaCatchingUp || r.State == v1alpha1.ReplicaRebuilding {
		return true
	}
	return !rolledOut(d) && slices.ContainsFunc(p.Nodes, func(n corev1.Node) bool { return n.Name == r.Node && nodeReady(&n) })
}

// awaitsIOCUpdate reports whether the IO container on a replica's node is about to be updated. The
// replica waits for that, so that it restarts only once.
func (p *pass) awaitsIOCUpdate(r v1alpha1.VolumeReplica) bool {
	i := slices.IndexFunc(p.Pools, func(sp v1alpha1.StoragePool) bool { return sp.Name == r.Pool })
	if i < 0 || !slices.ContainsFunc(p.Nodes, func(n corev1.Node) bool { return n.Name == r.Node && nodeReady(&n) }) {
		return false
	}
	e, ok := poolNode(&p.Pools[i], r.Node)
	return ok && e.Ready && !e.Handles
}

// mayRestart reports whether a replica can restart safely: the volume does not serve, the replica
// is not in sync, or all others are in sync and running.
func (p *pass) mayRestart(r v1alpha1.VolumeReplica) bool {
	if !p.isServing() || r.State != v1alpha1.ReplicaInSync {
		return true
	}
	for _, o := range p.inUse() {
		if o.ID == r.ID {
			continue
		}
		d, ok := p.Deployments[resources.ReplicaName(p.Volume.Name, o.ID)]
		if o.State != v1alpha1.ReplicaInSync || !ok || !rolledOut(&d) {
			return false
		}
	}
	return true
}

func isOutdated(have, want *appsv1.Deployment) bool {
	return have.Annotations[resources.AnnotationHash] != want.Annotations[resources.AnnotationHash] || resources.TemplateEdited(have, want)
}

func withNewSpec(have, want *appsv1.Deployment) *appsv1.Deployment {
	d := have.DeepCopy()
	if d.Annotations == nil {
		d.Annotations = map[string]string{}
	}
	d.Annotations[resources.AnnotationHash] = want.Annotations[resources.AnnotationHash]
	d.Labels, d.Spec = want.Labels, want.Spec
	resources.MarkTemplateWritten(d)
	return d
}

// rolledOut reports whether the Deployment's one pod is the newest and has been
// ready for a while.
func rolledOut(d *appsv1.Deployment) bool {
	return d.Status.ObservedGeneration >= d.Generation && d.Status.UpdatedReplicas == 1 && d.Status.AvailableReplicas == 1
}

func hasTurn(st *v1alpha1.VolumeStatus) bool {
	c := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionUpdated)
	return c != nil && c.Reason == reasonUpdating
}
