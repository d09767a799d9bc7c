package volume

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// Why a replica leaves.
const (
	LeavingSurplus  = "Surplus"  // spec.replicas is less
	LeavingAsked    = "Asked"    // AnnotationReplace names it
	LeavingNodeGone = "NodeGone" // its node is no longer in the cluster
	LeavingNodeLost = "NodeLost" // its node has been lost for spec.replaceAfter
	LeavingDrained  = "Drained"  // its node is being emptied, and I/O needs it
	LeavingDiskLost = "DiskLost" // its disk has been lost for spec.replaceAfter, or is declared lost
	LeavingMoved    = "Moved"    // its place is evacuated, or because of spec.moveToPool or status.move
)

// reconcileMembers adjusts the number of replicas to the spec, and replaces those that are
// permanently lost. A replica that is being replaced leaves only after another one is placed.
func (p *pass) reconcileMembers() error {
	p.updateZones()
	p.pruneReplicas()
	p.cancelDrainMoves()
	if err := p.advanceMove(); err != nil {
		return err
	}
	var keep, doomed, staying []string
	why, mover := map[string]string{}, p.activeMover()
	for _, r := range p.want.Replicas {
		if r.Leaving != "" || r.ID == mover {
			continue
		}
		staying = append(staying, r.ID)
		if reason := p.lost(r); reason != "" {
			doomed, why[r.ID] = append(doomed, r.ID), reason
		} else {
			keep = append(keep, r.ID)
		}
	}
	want := int(p.Volume.Spec.Replicas)
	added, err := p.addReplicas(keep, want-len(keep))
	if err != nil {
		return err
	}
	p.markLeaving(staying, doomed, why, len(staying)+added-want)
	if mover != "" && p.countNodesInSync(keep) >= want {
		p.retireMover(mover)
	}
	return p.reconcileDrains()
}

// updateZones copies the zone labels of the nodes to the status. A missing node keeps its last
// known zone.
func (p *pass) updateZones() {
	for _, n := range p.Nodes {
		zone := n.Labels[corev1.LabelTopologyZone]
		if zone == "" {
			continue
		}
		if p.want.Target.Node == n.Name {
			p.want.Target.Zone = zone
		}
		for i := range p.want.Replicas {
			if p.want.Replicas[i].Node == n.Name {
				p.want.Replicas[i].Zone = zone
			}
		}
	}
}

// pruneReplicas removes replicas from the status once their Service and extent are gone.
func (p *pass) pruneReplicas() {
	p.want.Replicas = slices.DeleteFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool {
		_, service := p.Services[resources.ReplicaName(p.Volume.Name, r.ID)]
		return members.Left(p.want, r) && r.Releasing && !service && (r.Released || p.node(r.Node) == nil)
	})
}

func (p *pass) node(name string) *corev1.Node {
	i := slices.IndexFunc(p.Nodes, func(n corev1.Node) bool { return n.Name == name })
	if i < 0 {
		return nil
	}
	return &p.Nodes[i]
}

// lost returns the reason why a replica must be replaced, or "".
func (p *pass) lost(r v1alpha1.VolumeReplica) string {
	n := p.node(r.Node)
	switch {
	case named(p.Volume, v1alpha1.AnnotationReplace, r.ID):
		return LeavingAsked
	case n == nil:
		return LeavingNodeGone
	case p.diskLost(r):
		return LeavingDiskLost
	case !nodeReady(n) && p.Volume.Spec.ReplaceAfter != nil && p.passed(notReadySince(n), p.Volume.Spec.ReplaceAfter.Duration):
		return LeavingNodeLost
	case p.cannotBeBuilt(r):
		return LeavingNotBuilt
	}
	return ""
}

// passed reports whether d has elapsed. If not, it schedules a pass for that time.
func (p *pass) passed(since time.Time, d time.Duration) bool {
	left := since.Add(d).Sub(p.Now)
	if left > 0 {
		p.again(left)
	}
	return left <= 0
}

// again schedules the next pass within d.
func (p *pass) again(d time.Duration) {
	if p.plan.Again == 0 || d < p.plan.Again {
		p.plan.Again = d
	}
}

func notReadySince(n *corev1.Node) time.Time {
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady {
			return c.LastTransitionTime.Time
		}
	}
	return n.CreationTimestamp.Time
}

// addReplicas places up to n replicas in addition to those in keep, and returns how many it added.
// It prefers to keep a voting replica that is leaving only because it was surplus.
func (p *pass) addReplicas(keep []string, n int) (added int, err error) {
	for i := range p.want.Replicas {
		r := &p.want.Replicas[i]
		if added < n && r.Leaving == LeavingSurplus && members.Votes(p.want, *r) {
			r.Leaving = ""
			keep = append(keep, r.ID)
			added++
		}
	}
	for added < n && p.Placing {
		site, err := p.chooseMore(keep)
		var refused *Unplaced
		if errors.As(err, &refused) {
			if p.activeMover() == "" { // a move is not worth the data of others
				p.reclaimSpace(p.demandOneMore(keep), refused)
			}
			p.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, refused.Reason, refused.Message)
			p.again(retryPlacement)
			return added, nil
		}
		if err != nil {
			return added, err
		}
		keep = append(keep, p.place1(site))
		added++
	}
	if added >= n {
		p.placed()
	}
	return added, nil
}

// chooseMore finds a place for one more replica.
func (p *pass) chooseMore(keep []string) (Site, error) {
	placed, err := p.chooseSites(p.demandOneMore(keep))
	if err != nil {
		return Site{}, err
	}
	return placed[0], nil
}

// demandOneMore describes a replica in addition to those in keep.
func (p *pass) demandOneMore(keep []string) Demand {
	d := p.buildDemand()
	d.Replicas = 1
	d.Avoid, d.Failed = map[string]bool{}, p.failedSites()
	if d.Extent > placement.BaseExtent(p.Volume) {
		d.Size += " with its snapshots"
	}
	for _, r := range p.want.Replicas {
		if slices.Contains(keep, r.ID) {
			d.Beside = append(d.Beside, Site{Node: r.Node, Pool: r.Pool, Zone: r.Zone})
		} else {
			d.Avoid[r.Node] = true
		}
	}
	return d
}

// place1 adds a replica at s to the status, and returns its ID.
func (p *pass) place1(s Site) string {
	next := p.want.NextReplica
	for _, r := range p.want.Replicas { // of a status older than the number
		if n, ok := replicaNumber(r.ID); ok {
			next = max(next, n+1)
		}
	}
	p.want.NextReplica = next + 1
	id := fmt.Sprintf("r%d", next)
	p.want.Replicas = append(p.want.Replicas, v1alpha1.VolumeReplica{ID: id, Node: s.Node, Pool: s.Pool, Disk: s.Disk, Zone: s.Zone, State: v1alpha1.ReplicaUnknown})
	return id
}

// placed sets the Placed condition, which lists the replicas.
func (p *pass) placed() {
	var on []string
	for _, r := range p.want.Replicas {
		if !members.Left(p.want, r) {
			on = append(on, fmt.Sprintf("%s on %s in pool %s", r.ID, r.Node, r.Pool))
		}
	}
	p.finding(v1alpha1.ConditionPlaced, metav1.ConditionTrue, ReasonPlaced, strings.Join(on, ", "))
}

// markLeaving marks n of the staying replicas as leaving: first the lost ones, then those whose
// removal costs least.
func (p *pass) markLeaving(staying, doomed []string, why map[string]string, n int) {
	perZone := map[string]int{}
	for _, r := range p.want.Replicas {
		if r.Leaving == "" {
			perZone[r.Zone]++
		}
	}
	for ; n > 0 && len(staying) > 0; n-- {
		id := slices.MinFunc(staying, func(a, b string) int {
			return cmp.Or(
				first(slices.Contains(doomed, a), slices.Contains(doomed, b)),
				p.compareRemovalCost(p.replica(a), p.replica(b), perZone))
		})
		r := p.replica(id)
		r.Leaving = cmp.Or(why[id], LeavingSurplus)
		perZone[r.Zone]--
		staying = slices.DeleteFunc(staying, func(s string) bool { return s == id })
		p.plan.Events = append(p.plan.Events, Event{Reason: "ReplicaLeaves", Message: fmt.Sprintf(
			"replica %s on %s is being removed from volume %s (%s): first its vote, then its pod and its extent", id, r.Node, p.Volume.Name, r.Leaving)})
	}
}

// compareRemovalCost orders replicas by the cost of their removal, the cheapest first.
func (p *pass) compareRemovalCost(a, b *v1alpha1.VolumeReplica, perZone map[string]int) int {
	return cmp.Or(
		first(p.sharesNode(a), p.sharesNode(b)),
		first(p.isNodeUnavailable(a), p.isNodeUnavailable(b)),
		first(!members.Votes(p.want, *a), !members.Votes(p.want, *b)),
		first(a.State != v1alpha1.ReplicaInSync, b.State != v1alpha1.ReplicaInSync),
		first(!p.expected(*a), !p.expected(*b)),
		first(a.Node != p.want.Target.Node, b.Node != p.want.Target.Node),
		perZone[b.Zone]-perZone[a.Zone],
		cmp.Compare(b.ID, a.ID)) // the newest
}

// first orders what is true before what is not.
func first(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (p *pass) isNodeUnavailable(r *v1alpha1.VolumeReplica) bool {
	n := p.node(r.Node)
	return n == nil || !nodeReady(n)
}

func (p *pass) replica(id string) *v1alpha1.VolumeReplica {
	i := slices.IndexFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.ID == id })
	return &p.want.Replicas[i]
}

// tearDownLeftReplicas removes the replicas that have lost their vote: first the pod, then the
// Service, then the extent. They never vote again; see v1alpha1.VolumeReplica.Leaving.
func (p *pass) tearDownLeftReplicas() {
	for i := range p.want.Replicas {
		r := &p.want.Replicas[i]
		if !members.Left(p.want, *r) {
			continue
		}
		name := resources.ReplicaName(p.Volume.Name, r.ID)
		d, running := p.Deployments[name]
		if running && d.DeletionTimestamp == nil {
			p.plan.Delete = append(p.plan.Delete, &d)
		}
		running = running || slices.ContainsFunc(p.Pods, func(pod corev1.Pod) bool {
			return pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleReplica && pod.Labels[v1alpha1.LabelReplica] == r.ID
		})
		if running || p.keepsExtent(*r) {
			continue
		}
		if svc, ok := p.Services[name]; ok && svc.DeletionTimestamp == nil {
			p.plan.Delete = append(p.plan.Delete, &svc)
		}
		r.Releasing = true
	}
}
