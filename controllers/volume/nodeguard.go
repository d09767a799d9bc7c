package volume

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// A drain waits only for the pods that the node has when it begins, and never for those of a
// DaemonSet. A replica's pod or budget may be missing just then, and an extent that waits for its
// adoption has neither. So each node with data has a drain guard: an idle pod with a budget of
// its own. It is there before any drain, and is removed when no volume needs the node.

// guardState is everything that the decision about a node's guard depends on.
type guardState struct {
	settings resources.Settings

	now     time.Time
	nodes   []corev1.Node
	pools   []v1alpha1.StoragePool
	volumes []v1alpha1.Volume
	pods    map[string][]corev1.Pod                  // by volume
	budgets map[string]*policyv1.PodDisruptionBudget // by name, which is that of the volume
}

// needsGuard reports whether some volume keeps a node from being drained.
func (g guardState) needsGuard(n *corev1.Node) bool {
	for i := range g.volumes {
		v := &g.volumes[i]
		s := &State{Now: g.now, Volume: v, Nodes: g.nodes, Pools: g.pools, Pods: g.pods[v.Name], Budget: g.budgets[v.Name]}
		if (&pass{State: s, settings: g.settings, want: &v.Status}).holdsNode(n) {
			return true
		}
	}
	return false
}

// holdsNode reports whether the volume needs the guard of a node.
func (p *pass) holdsNode(n *corev1.Node) bool {
	deleting := p.Volume.DeletionTimestamp != nil && meta.IsStatusConditionTrue(p.want.Conditions, v1alpha1.ConditionDeleting)
	if deleting || named(p.Volume, v1alpha1.AnnotationAllowPause, n.Name) {
		return false
	}
	if len(p.want.Replicas) == 0 {
		return p.mayHaveExtentOn(n)
	}
	if !slices.ContainsFunc(p.want.Replicas, func(r v1alpha1.VolumeReplica) bool { return r.Node == n.Name && p.holdsData(r) }) {
		return false
	}
	return !beingEmptied(n) || slices.ContainsFunc(p.drains(), func(d drain) bool {
		return p.replica(d.Replica).Node == n.Name && !p.releasesGuard(d, n)
	})
}

// releasesGuard reports whether a replica on a drained node can do without the guard. A spare one
// leaves the drain to the volume's budget, because a tool may wait for the guard before it evicts
// other pods. If the drain may not evict the replica's pod, the guard stays until the budget
// records that this replica goes, and until a readmitted pod is gone.
func (p *pass) releasesGuard(d drain, n *corev1.Node) bool {
	if r := *p.replica(d.Replica); p.isReadmitted(r) || nodeReady(n) && p.hasReadmittedPod(r) {
		return false
	}
	if p.escapesDrain(d.Replica, n) {
		return d.Step == letGo && !resources.Covers(p.Budget, d.Replica)
	}
	if d.Step == letOneGo || d.Step == awaitTarget {
		return p.hasCurrentBudget()
	}
	return d.Step == letGo
}

// hasCurrentBudget reports whether the volume's budget exists, is as the operator wants it, and is to stay.
func (p *pass) hasCurrentBudget() bool {
	return p.want.SleepPhase() != v1alpha1.PhaseFallingAsleep && p.Budget != nil && p.Budget.DeletionTimestamp == nil && resources.SameEssentialSpec(p.Budget, p.settings.Budget(p.Volume, p.evictions()))
}

// mayHaveExtentOn reports whether a node has an extent of a volume without replicas, or has not
// been searched although the volume existed before.
func (p *pass) mayHaveExtentOn(n *corev1.Node) bool {
	if slices.ContainsFunc(findExtents(p.Volume, p.Pools), func(x foundExtent) bool { return x.node == n.Name }) {
		return true
	}
	placed := meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionPlaced)
	if placed == nil || placed.Reason != v1alpha1.ReasonPlacementLost {
		return false
	}
	known, _ := readLastKnown(p.Volume) // one that cannot be read names no node
	unreported := slices.ContainsFunc(known.Replicas, func(r v1alpha1.KnownReplica) bool { return r.Node == n.Name && !p.reportsIn(r.Node, r.Pool) })
	onlyNode := State{Volume: p.Volume, Pools: p.Pools, Nodes: []corev1.Node{*n}}
	return unreported || len(onlyNode.unsearchedPlaces()) > 0
}

// reportUnadopted says why a drain waits for a volume without replicas.
func (p *pass) reportUnadopted() {
	var held []string
	for i := range p.Nodes {
		if n := &p.Nodes[i]; beingEmptied(n) && p.holdsNode(n) {
			held = append(held, n.Name)
		}
	}
	slices.Sort(held)
	if len(held) == 0 {
		p.reportDrainable()
		return
	}
	accepted := strings.Trim(p.Volume.Annotations[v1alpha1.AnnotationAllowPause]+","+strings.Join(held, ","), ", ")
	p.finding(v1alpha1.ConditionDrainable, metav1.ConditionFalse, v1alpha1.ReasonPlacementLost, fmt.Sprintf(
		"the only copy of the volume may be on %s, and it cannot move before it is adopted; see the condition Placed. "+
			"To drain now, and lose the data if a node is deleted: kubectl annotate volume %s --overwrite %s=%s",
		listFew(held), p.Volume.Name, v1alpha1.AnnotationAllowPause, strings.ReplaceAll(accepted, " ", ",")))
}

// findGuarded returns the node that a guard of this name is for, nil if there is none.
func (g guardState) findGuarded(name string) *corev1.Node {
	if i := slices.IndexFunc(g.nodes, func(n corev1.Node) bool { return resources.GuardName(n.Name) == name }); i >= 0 {
		return &g.nodes[i]
	}
	return nil
}

// poolsOn lists the pools that a node reports in. Its guard tolerates what their replicas do.
func (g guardState) poolsOn(node string) []v1alpha1.StoragePool {
	return slices.DeleteFunc(slices.Clone(g.pools), func(pool v1alpha1.StoragePool) bool {
		_, reported := poolNode(&pool, node)
		return !reported
	})
}
