package volume

import (
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/nodes"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/moves"
)

// status.move asks for a move that the volume does not need. So it is given up as soon as
// anything else happens, and its failure makes no condition False.
//
//	what is known                          what is done
//	-------------------------------------  ---------------------------------------------
//	it is requested, the volume is steady  A replica is added on the destination.
//	the volume is not steady               It waits for movePatience, and then fails.
//	the destination has no place, or the   It fails.
//	move would harm zones or locality
//	it sleeps, and a pod could not start   It fails.
//	all other replicas are in sync         The old one leaves (move.go). The move ends.
//	the new replica fails, or its node     It fails. The new replica leaves, and the old
//	is lost or drained                     one stays.
//	writes wait for an offline voter only  The same.
//	because the copy raises minVoters
//	the pod comes to the old replica       The same, unless the copy is complete.
//	another replica is lost or evacuated,  It fails. The usual rules decide which replicas
//	or spec.replicas changes               stay, the new one among them. It leaves if
//	                                       another zone needs a replica more.

// movePatience is how long a request waits for the volume to be steady.
const movePatience = 5 * time.Minute

// advanceMove begins status.move, or gives it up.
func (p *pass) advanceMove() error {
	if !p.want.Moving() {
		return nil
	}
	if p.want.Move.Replacement == "" {
		return p.beginMove()
	}
	if why := p.whyMoveFails(); why != "" {
		p.dropReplacement()
		p.failMove(why)
	}
	return nil
}

func (p *pass) beginMove() error {
	m := p.want.Move
	v := p.wantedVolume()
	if why := moves.WhyUnsteady(v); why != "" {
		if p.passed(m.Requested.Time, movePatience) {
			p.failMove(why)
		}
		return nil
	}
	if why := p.whyMoveIsRefused(v); why != "" {
		p.failMove(why)
		return nil
	}
	if !p.Placing {
		return nil
	}
	d := p.demandOneMore(p.want.Voters) // in a steady volume these are all replicas
	d.Node, d.Pool = m.Node, m.Pool
	sites, err := p.chooseSites(d)
	var refused *Unplaced
	if errors.As(err, &refused) {
		p.failMove(refused.Message)
		return nil
	}
	if err != nil {
		return err
	}
	m.Replacement = p.place1(sites[0])
	p.plan.Events = append(p.plan.Events, Event{Reason: "ReplicaMoves", Message: fmt.Sprintf(
		"replica %s moves from %s to %s as %s (%s); it is copied first", m.Replica, p.replica(m.Replica).Node, m.Node, m.Replacement, m.Reason)})
	return nil
}

// whyMoveIsRefused checks a request again, because it was made on an older state.
func (p *pass) whyMoveIsRefused(v *v1alpha1.Volume) string {
	m := p.want.Move
	old, to := p.findStaying(m.Replica), p.node(m.Node)
	switch {
	case old == nil:
		return "the volume has no such replica"
	case to == nil:
		return "the node is not in the cluster"
	case moves.IsLocal(v, *old):
		return "the replica is on the node of its pod"
	case !moves.KeepsZones(v, *old, to.Labels[corev1.LabelTopologyZone]):
		return "zone " + old.Zone + " needs the replica"
	case p.needsOtherChange(""):
		return "another replica must be replaced first"
	case p.want.Asleep():
		return p.whyMoveDoesNotWake()
	}
	return ""
}

// whyMoveDoesNotWake is empty if all pods of a sleeping volume can start. A move ends only then.
func (p *pass) whyMoveDoesNotWake() string {
	for _, r := range p.want.Replicas {
		if closed := nodes.Closed(p.node(r.Node), ptr.Deref(p.settings.Tolerating(*p.poolOf(r)).VolumeTolerations, nil)); closed != nil {
			return fmt.Sprintf("the volume sleeps, and %s %s", r.Node, closed.Message)
		}
	}
	if !p.hasRoomToWake() { // they would preempt others
		return "the volume sleeps, and a node of its replicas has no room for its pods"
	}
	return ""
}

func (p *pass) whyMoveFails() string {
	m := p.want.Move
	next := p.findStaying(m.Replacement)
	switch {
	case next == nil || p.findStaying(m.Replica) == nil || p.countStaying() != int(p.Volume.Spec.Replicas)+1:
		return "the volume's replicas have changed"
	case next.State == v1alpha1.ReplicaFailed || p.lost(*next) != "":
		return "the new replica could not be built"
	case p.isNodeLost(next.Node) || beingEmptied(p.node(next.Node)):
		return "the node is lost or being drained"
	case p.needsOtherChange(next.ID):
		return "another replica must be replaced first"
	case members.Votes(p.want, *next):
		return ""
	case moves.IsLocal(p.Volume, *p.replica(m.Replica)):
		return "the replica is on the node of its pod"
	case p.blocksWrites(next.ID):
		return "another replica is offline, and writes would wait for it"
	}
	return ""
}

// blocksWrites reports whether writes would go on without an offline voter, if the volume did not
// have this replica. The default of minVoters counts it, although it has no vote.
func (p *pass) blocksWrites(id string) bool {
	with := p.wantedVolume()
	without := *with
	without.Status.Replicas = slices.DeleteFunc(slices.Clone(p.want.Replicas), func(r v1alpha1.VolumeReplica) bool { return r.ID == id })
	return p.want.Awake() && slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool {
		away := r.State == v1alpha1.ReplicaOffline || r.State == v1alpha1.ReplicaFailed
		return away && members.Votes(p.want, r) && !members.WritesWithout(with, r.ID) && members.WritesWithout(&without, r.ID)
	})
}

// needsOtherChange reports whether a replica other than except is lost or misplaced.
func (p *pass) needsOtherChange(except string) bool {
	return slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool {
		return r.ID != except && r.Leaving == "" && p.mustBeReplaced(r)
	})
}

func (p *pass) mustBeReplaced(r v1alpha1.VolumeReplica) bool {
	return p.lost(r) != "" || moves.IsMisplaced(p.Volume, r, p.poolOf(r))
}

// dropReplacement removes a copy that the volume has no use for. Otherwise a complete replica whose
// node is briefly unavailable would be chosen as the surplus one, or a zone would lose its replica.
func (p *pass) dropReplacement() {
	next := p.findStaying(p.want.Move.Replacement)
	if next == nil || p.lost(*next) != "" {
		return
	}
	old := p.findStaying(p.want.Move.Replica)
	complete, oldInSync := members.Votes(p.want, *next), old != nil && old.State == v1alpha1.ReplicaInSync
	standsIn := p.countStaying() <= int(p.Volume.Spec.Replicas) || p.needsOtherChange(next.ID)
	switch {
	case !standsIn && !complete:
		p.markLeaving([]string{next.ID}, nil, nil, 1)
	case standsIn && (!complete || oldInSync) && p.hasBetterZone(*next):
		p.markLeaving([]string{next.ID}, nil, map[string]string{next.ID: LeavingMoved}, 1) // a surplus voter would be kept
	}
}

// hasBetterZone reports whether a replica that is placed now would be in a better zone than next.
func (p *pass) hasBetterZone(next v1alpha1.VolumeReplica) bool {
	var keep []string
	for _, r := range p.want.Replicas {
		if r.ID != next.ID && r.Leaving == "" && !p.mustBeReplaced(r) {
			keep = append(keep, r.ID)
		}
	}
	d := p.demandOneMore(keep)
	sites, err := p.chooseSites(d)
	return err == nil && d.rankZone(d.Beside, sites[0].Zone) < d.rankZone(d.Beside, next.Zone)
}

func (p *pass) failMove(why string) {
	m := p.want.Move
	m.Ended, m.Failed = new(metav1.NewTime(p.Now)), why
	p.plan.Events = append(p.plan.Events, Event{Warning: true, Reason: "MoveFailed", Message: fmt.Sprintf(
		"replica %s of volume %s does not move to %s: %s", m.Replica, p.Volume.Name, m.Node, why)})
}

// findStaying returns nil if the replica does not exist or is leaving.
func (p *pass) findStaying(id string) *v1alpha1.VolumeReplica {
	if !slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.ID == id && r.Leaving == "" }) {
		return nil
	}
	return p.replica(id)
}

func (p *pass) countStaying() (n int) {
	for _, r := range p.want.Replicas {
		if r.Leaving == "" {
			n++
		}
	}
	return n
}
