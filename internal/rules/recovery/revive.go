package recovery

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/pv"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

// planRevival plans for a Volume that has replicas. It returns nil if there is nothing to say.
//
// The lost replicas leave the status. If they return, no target speaks to them, the others refuse
// their target's epoch, and their extents are kept as orphans.
func (p *planner) planRevival(v *v1alpha1.Volume) *Volume {
	plan := &Volume{Name: v.Name, Action: Revive, Size: v.Spec.Size.String(), FormerClaim: v.Spec.Claim, Object: v.DeepCopy()}
	if b := pv.BindingOf(v); b != nil {
		if plan.FormerClaim = b.Claim().String(); !b.Released {
			plan.Claim = plan.FormerClaim
		}
	}
	named := p.names(v.Name, plan.FormerClaim)
	if len(p.Only) > 0 && !named || slices.ContainsFunc(p.found, func(f *found) bool { return f.Name == v.Name }) {
		return nil
	}
	lost := p.findLost(plan)
	switch stuck := isStuck(v, lost); {
	case !stuck && v.Status.Holder == v1alpha1.HolderRevived:
		plan.note("it was revived, and its target must restart")
		return plan
	case !stuck && !named:
		return nil
	case !stuck:
		plan.Action, plan.Reason, plan.Replicas = Skip, "no replica that it needs is known to be lost; see kubectl cask explain "+v.Name, nil
		return plan
	}
	revive(plan, lost)
	if !named || !p.AcceptLoss { // a node that is only down looks the same, so a person must name the volume
		plan.block("it waits for its lost replicas; if they are gone for good, run: kubectl cask recover %s --accept-loss", v.Name)
	}
	return plan
}

// NeedsRevival reports whether a volume cannot serve until a lost replica returns.
func NeedsRevival(s *State, v *v1alpha1.Volume) bool {
	p := planner{State: s}
	return isStuck(v, p.findLost(&Volume{Name: v.Name, Object: v}))
}

// findLost lists the replicas in the plan, and returns the IDs of those that are lost.
func (p *planner) findLost(plan *Volume) (lost []string) {
	for _, r := range plan.Object.Status.Replicas {
		if members.Left(&plan.Object.Status, r) {
			continue
		}
		why := p.whyLost(plan.Name, r)
		shown := Replica{Extent: v1alpha1.UnlistedExtent{Replica: r.ID, Disk: r.Disk}.Label(r.Node, r.Pool), Used: why == "", Detail: why}
		if why == "" {
			shown.Detail = "remains"
		} else {
			lost = append(lost, r.ID)
		}
		plan.Replicas = append(plan.Replicas, shown)
	}
	return lost
}

func (p *planner) whyLost(volume string, r v1alpha1.VolumeReplica) string {
	i := slices.IndexFunc(p.Nodes, func(n corev1.Node) bool { return n.Name == r.Node })
	code, _ := replication.ParseCode(r.Reason) // an unknown reason is not transient
	switch {
	case p.leavesOut(volume+"-"+r.ID, r.Node):
		return "--without names it"
	case i < 0:
		return "its node is not in the cluster"
	case !slices.ContainsFunc(p.Nodes[i].Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	}):
		return "its node is not ready"
	case r.State == v1alpha1.ReplicaFailed && !code.IsTransient():
		return "it has failed: " + r.Reason
	case p.isDiskLost(r):
		return "its disk is lost"
	}
	return ""
}

func (p *planner) isDiskLost(r v1alpha1.VolumeReplica) bool {
	for _, pool := range p.Pools {
		for _, n := range pool.Status.Nodes {
			if d, _ := n.Disk(r.Disk); pool.Name == r.Pool && n.Name == r.Node {
				return d.Lost() || pool.GivenUp(r.Disk)
			}
		}
	}
	return false
}

// isStuck reports whether a volume cannot serve until one of the lost replicas returns.
func isStuck(v *v1alpha1.Volume, lost []string) bool {
	if len(lost) == 0 || !v.Status.Initialized || v.Status.Refused != "" || v.Releasing() || members.Writes(v) {
		return false
	}
	byID := v.DeepCopy() // one node can have a lost replica and one that works
	for i, r := range byID.Status.Replicas {
		byID.Status.Replicas[i].Node = r.ID
	}
	return !members.CanServeFrom(byID, func(id string) bool { return !slices.Contains(lost, id) })
}

// revive writes a replication record like that of an adoption: at the level one, recovery hears all
// voters and takes the longest history. No replica has promised more than the record's epoch.
func revive(plan *Volume, lost []string) {
	st := &plan.Object.Status
	isLost := func(id string) bool { return slices.Contains(lost, id) }
	voters := slices.DeleteFunc(slices.Clone(st.Voters), isLost)
	plan.Loss = describeRevival(plan.Object, lost, voters)
	lastResort := len(voters) == 0
	for _, r := range st.Replicas {
		st.NextReplica = max(st.NextReplica, replicaNumber(r.ID)+1)
		if lastResort && r.Leaving == "" && !isLost(r.ID) {
			voters = append(voters, r.ID)
		}
	}
	if len(voters) == 0 {
		plan.block("all of its replicas are lost; bring one back, or restore a backup")
		return
	}
	st.Replicas = slices.DeleteFunc(st.Replicas, func(r v1alpha1.VolumeReplica) bool { return isLost(r.ID) })
	st.Voters, st.Level, st.VoterZones, st.LocalZone = slices.Sorted(slices.Values(voters)), string(quorum.One), nil, ""
	st.Epoch++
	st.Holder, st.LostEpoch, st.Move = v1alpha1.HolderRevived, st.Epoch, nil
	plan.note("pods that have it open get I/O errors, and must restart")
}

func describeRevival(v *v1alpha1.Volume, lost, voters []string) string {
	sys, err := members.Quorum(v).System()
	switch {
	case len(voters) == 0:
		return "no voter is left. The other replicas may be very old, or empty: the volume serves only if one of them has data"
	case err == nil && sys.Recover(func(id quorum.ReplicaID) bool { return slices.Contains(voters, string(id)) }):
		return fmt.Sprintf("%s is given up. By the quorum rule, the others have every flushed write", listReplicas(lost))
	}
	return fmt.Sprintf("%s is given up. Writes and snapshots that the others have missed are lost, flushed ones too", listReplicas(lost))
}
