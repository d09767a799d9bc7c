package storagepool

import (
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/conditions"
	"github.com/cask-storage/cask/controllers/internal/nodes"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// State is everything a decision about one StoragePool depends on.
type State struct {
	Pool      *v1alpha1.StoragePool
	Nodes     []corev1.Node
	Volumes   []v1alpha1.Volume
	DaemonSet *appsv1.DaemonSet
}

// Snapshot is the former name of State.
//
// Deprecated: Use State.
type Snapshot = State

// Event is something to tell people about the StoragePool.
type Event struct {
	Warning         bool
	Reason, Message string
}

// Plan is what one pass does, in this order.
type Plan struct {
	Status     *v1alpha1.StoragePoolStatus
	Events     []Event
	Create     *appsv1.DaemonSet
	Update     *appsv1.DaemonSet
	Finalizers []string // what the pool's finalizers are to be; nil leaves them

	wanted *appsv1.DaemonSet // what an edited one is compared with
}

// Decide is the whole of the operator's policy for a StoragePool. Pure.
func Decide(s *State, settings resources.Settings) (Plan, error) {
	var plan Plan
	selector, err := nodes.Selector(s.Pool)
	if err != nil {
		return plan, err
	}
	held := findUsage(s)
	want := s.Pool.Status.DeepCopy()
	found := conditions.New()
	members := selectNodes(s.Nodes, selector)
	strays := slices.DeleteFunc(slices.Clone(held.nodes), func(name string) bool { return members[name] })
	want.Nodes = slices.DeleteFunc(want.Nodes, func(e v1alpha1.PoolNode) bool {
		return !inCluster(s.Nodes, e.Name) || !members[e.Name] && !slices.Contains(strays, e.Name)
	})
	want.Closed = listClosedNodes(s.Nodes, members, ptr.Deref(settings.Tolerating(*s.Pool).VolumeTolerations, nil))
	for _, c := range want.Closed {
		if c.Reason == v1alpha1.ClosedTainted && !slices.Contains(held.nodes, c.Name) {
			delete(members, c.Name) // nothing of the pool is there, or will be
		}
	}
	summarizeNodes(s, want, members, found, settings.Namespace)
	want.Replicas = held.replicas
	reportEvacuation(s, want, found)
	if s.Pool.DeletionTimestamp != nil {
		plan.Finalizers = planDeletion(s.Pool, held, found)
	} else if !slices.Contains(s.Pool.Finalizers, v1alpha1.FinalizerReplicas) {
		plan.Finalizers = append(slices.Clone(s.Pool.Finalizers), v1alpha1.FinalizerReplicas)
	}
	for _, c := range found.Apply(&want.Conditions, s.Pool.Generation) {
		plan.Events = append(plan.Events, Event{c.Status == metav1.ConditionFalse, c.Reason, c.Message})
	}
	if !equality.Semantic.DeepEqual(want, &s.Pool.Status) {
		plan.Status = want
	}
	plan.planDaemonSet(s, settings.IOC(s.Pool, strays))
	return plan, nil
}

func (plan *Plan) planDaemonSet(s *State, want *appsv1.DaemonSet) {
	plan.wanted = want
	switch {
	case s.DaemonSet == nil:
		if s.Pool.DeletionTimestamp == nil {
			plan.Create = want
		}
	case s.DaemonSet.Annotations[resources.AnnotationHash] != want.Annotations[resources.AnnotationHash],
		s.DaemonSet.Annotations[v1alpha1.AnnotationReplicaImage] != want.Annotations[v1alpha1.AnnotationReplicaImage]:
		have := s.DaemonSet.DeepCopy()
		have.Labels, have.Annotations, have.Spec = want.Labels, want.Annotations, want.Spec
		plan.Update = have
	}
}

// planDeletion releases the pool once no Volume has a replica in it. It returns the new
// finalizers, or nil to leave them unchanged.
func planDeletion(p *v1alpha1.StoragePool, held poolUsage, found *conditions.Set) []string {
	if !slices.Contains(p.Finalizers, v1alpha1.FinalizerReplicas) {
		return nil
	}
	if held.replicas > 0 {
		found.Add(metav1.Condition{Type: v1alpha1.ConditionDeleting, Status: metav1.ConditionFalse, Reason: "HoldsReplicas", Message: fmt.Sprintf(
			"pool %s is kept: it holds %d replicas of volumes %s; delete their PersistentVolumeClaims first, and purge those that kubectl cask undelete lists; then the pool is deleted automatically",
			p.Name, held.replicas, abbreviate(held.volumes))})
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Finalizers), func(f string) bool { return f == v1alpha1.FinalizerReplicas })
}

// abbreviate names the first few.
func abbreviate(names []string) string {
	const few = 10
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}

// poolUsage describes the replicas in a pool.
type poolUsage struct {
	nodes, volumes []string // sorted, each once
	replicas       int32
}

func findUsage(s *State) poolUsage {
	var h poolUsage
	for _, v := range s.Volumes {
		for _, r := range v.Status.Replicas {
			if r.Pool == s.Pool.Name {
				h.replicas++
				h.nodes = append(h.nodes, r.Node)
				h.volumes = append(h.volumes, v.Name)
			}
		}
	}
	slices.Sort(h.nodes)
	slices.Sort(h.volumes)
	h.nodes, h.volumes = slices.Compact(h.nodes), slices.Compact(h.volumes)
	return h
}

// summarizeNodes fills in the totals and sets the Ready condition.
func summarizeNodes(s *State, want *v1alpha1.StoragePoolStatus, members map[string]bool, found *conditions.Set, namespace string) {
	ready := 0
	logs := fmt.Sprintf("kubectl -n %s logs -l %s=%s", namespace, v1alpha1.LabelPool, s.Pool.Name)
	capacity, available := resource.NewQuantity(0, resource.BinarySI), resource.NewQuantity(0, resource.BinarySI)
	for _, n := range s.Nodes {
		if !members[n.Name] {
			continue
		}
		i := slices.IndexFunc(want.Nodes, func(e v1alpha1.PoolNode) bool { return e.Name == n.Name })
		if !checkMember(&n, want.Nodes, i, found, logs) {
			continue
		}
		ready++
		capacity.Add(want.Nodes[i].Capacity)
		available.Add(sumAvailable(s.Pool, want.Nodes[i]))
	}
	want.ReadyNodes = fmt.Sprintf("%d/%d", ready, len(members))
	want.Capacity, want.Available = roundDownSize(capacity), roundDownSize(available)
	if len(members) == 0 {
		reportNoNodes(s.Pool.Name, want.Closed, found)
	}
	found.Add(metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "AllNodesReady", Message: "every node of the pool is ready"})
}

func reportNoNodes(pool string, closed []v1alpha1.ClosedNode, found *conditions.Set) {
	if len(closed) == 0 {
		reportNotReady(found, metav1.ConditionFalse, "NoNodes", fmt.Sprintf("no node of the cluster matches the nodeSelector of pool %s; label some nodes", pool))
		return
	}
	reportNotReady(found, metav1.ConditionFalse, "NodesTainted", fmt.Sprintf(
		"none of the %d nodes that pool %s selects accepts replicas: node %s %s; add the taint to the pool's tolerations, or remove it from the node",
		len(closed), pool, closed[0].Name, closed[0].Message))
}

// roundDownSize rounds down to whole GiB, or to whole MiB below 10 GiB.
func roundDownSize(q *resource.Quantity) *resource.Quantity {
	const mebi, gibi = 1 << 20, 1 << 30
	unit := int64(mebi)
	if q.Value() >= 10*gibi {
		unit = gibi
	}
	return resource.NewQuantity(q.Value()/unit*unit, resource.BinarySI)
}

// checkMember reports whether a node of the pool is ready, and adds a condition if it is not. i is
// the index of its entry, or negative. logs is the command that shows the logs of the IO containers.
func checkMember(n *corev1.Node, entries []v1alpha1.PoolNode, i int, found *conditions.Set, logs string) bool {
	switch {
	case !nodes.Ready(n):
		reportNotReady(found, metav1.ConditionFalse, "NodeNotReady", fmt.Sprintf("node %s is not ready; its replicas catch up when it returns", n.Name))
	case i < 0:
		reportNotReady(found, metav1.ConditionUnknown, "NoReport", fmt.Sprintf("the IO container on %s has not reported yet; if this persists, see `%s`", n.Name, logs))
	case !entries[i].Ready:
		e := entries[i]
		reason := e.Reason
		if reason == "" {
			reason = "NotReady"
		}
		reportNotReady(found, metav1.ConditionFalse, reason, strings.TrimSpace(fmt.Sprintf("node %s: %s", n.Name, e.Message)))
	default:
		return true
	}
	return false
}

func reportNotReady(found *conditions.Set, status metav1.ConditionStatus, reason, message string) {
	found.Add(metav1.Condition{Type: v1alpha1.ConditionReady, Status: status, Reason: reason, Message: message})
}

func selectNodes(all []corev1.Node, selector labels.Selector) map[string]bool {
	members := map[string]bool{}
	for _, n := range all {
		if selector.Matches(labels.Set(n.Labels)) {
			members[n.Name] = true
		}
	}
	return members
}

// listClosedNodes lists the members that take no new replicas, by name.
func listClosedNodes(all []corev1.Node, members map[string]bool, tolerated []v1alpha1.Toleration) []v1alpha1.ClosedNode {
	var out []v1alpha1.ClosedNode
	for _, n := range all {
		if c := nodes.Closed(&n, tolerated); c != nil && members[n.Name] {
			out = append(out, *c)
		}
	}
	slices.SortFunc(out, func(a, b v1alpha1.ClosedNode) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func inCluster(all []corev1.Node, name string) bool {
	return slices.ContainsFunc(all, func(n corev1.Node) bool { return n.Name == name })
}
