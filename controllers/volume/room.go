package volume

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// The pods of volumes have a priority that lets them preempt others.
//
//	pod                                may preempt   why
//	---------------------------------  ------------  ----------------------------------------------
//	of a replica that has its place    yes           It can run on that node only. Otherwise a
//	                                                 waiting pod could take its slot at any restart,
//	                                                 and the volume would stay degraded or stop.
//	of a target that is replaced       yes           I/O waits for it. The scheduler preempts only
//	                                                 when no node has room.
//	of a new volume                    no            Nothing depends on it yet. Its claim waits.
//	of an added or moved replica       no            Another node will do, now or later.
//	of a target that follows its pod   no            It serves where it is.
//	of a volume that wakes for a check after a week  Damage must not stay hidden forever.
//	... for anything else              yes           As for a replica that has its place.
//
// One priority class must serve them all. The class of a pod cannot change, a pod cannot have
// another preemption policy than its class, and only Kubernetes' own classes protect a pod from
// its kubelet (resources.PriorityCritical). So the operator starts a pod that may not preempt
// only where the scheduler will find room. A pod of someone else that takes this room before the
// replica is scheduled can still be preempted.
//
// The scheduler chooses the node of a new target. It could take the room of a replica, which would
// then preempt. So until a target has reported its node, it counts on each node that it prefers.

// Room is what is taken of the cluster. It is gathered when a pass may take some.
type Room struct {
	// Space has the bytes of the replicas at each place, whether their extents exist yet or not.
	Space map[Location]int64
	// Loads has the requests on each node, with those of volumes whose pods are not there yet. A
	// node that is missing has not been read: it is read if it is chosen.
	Loads map[string]placement.Requests
	// Addresses is how many Service addresses are free; nil when the cluster does not say.
	Addresses *int64
}

// Location is one node's part of a pool, or one disk of it.
type Location struct{ Node, Pool, Disk string }

func requestsOf(l resources.Limits) placement.Requests {
	return placement.Requests{Pods: 1, MilliCPU: l.CPU.MilliValue(), Memory: l.Memory.Value()}
}

// isUnplaced reports whether the volume had no replicas when the pass began, and so no target.
func (p *pass) isUnplaced() bool { return len(p.Volume.Status.Replicas) == 0 }

// neededOnNode is what a node must have free to get a replica of the volume.
func (p *pass) neededOnNode() placement.Requests {
	need := requestsOf(p.settings.ReplicaLimits)
	if p.isUnplaced() {
		need = need.Plus(requestsOf(p.settings.TargetLimits))
	}
	return need
}

// findShortage names what a node lacks for a replica of the volume. It is empty if nothing.
func (p *pass) findShortage(n *corev1.Node) string {
	return strings.Join(placement.Lacking(n.Status.Allocatable, p.Room.Loads[n.Name], p.neededOnNode()), " and ")
}

// requestRoom says what a node lacks for pods that the volume can do without; empty if nothing. A
// node that has not been read seems to have room. The plan names it, and is made again after that.
func (p *pass) requestRoom(node string, need placement.Requests) string {
	n := p.node(node)
	if n == nil {
		return ""
	}
	p.plan.roomOn = append(p.plan.roomOn, node)
	if lacking := placement.Lacking(n.Status.Allocatable, p.Room.Loads[node], need); len(lacking) > 0 {
		return node + " is short of " + strings.Join(lacking, " and ")
	}
	return ""
}

// checkAddresses refuses further replicas for whose Services there are no addresses. A volume
// with only some of its Services would keep these, and never start.
func (p *pass) checkAddresses(replicas int) error {
	need := replicas + max(0, len(p.want.Replicas)-len(p.Volume.Status.Replicas))
	if p.isUnplaced() {
		need++
	}
	if free := p.Room.Addresses; free == nil || *free >= int64(need) {
		return nil
	}
	return &Unplaced{ReasonNoServiceAddresses, fmt.Sprintf(
		"volume %s needs %s, but the cluster has too few free Service addresses; delete Services or volumes, or add a ServiceCIDR",
		p.Volume.Name, numberOf(need, "Service"))}
}

// reportRefusedService tells of a shortage that could not be counted: a quota, or the addresses
// of a cluster that has no ServiceCIDRs.
func (p *pass) reportRefusedService() {
	if p.ServiceRefusal != "" && slices.ContainsFunc(p.plan.Create, isService) {
		p.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, ReasonServiceRefused, fmt.Sprintf(
			"the API server refuses a Service of volume %s: %s; free Service addresses, or raise the quota of namespace %s",
			p.Volume.Name, p.ServiceRefusal, p.settings.Namespace))
	}
}

func isService(o client.Object) bool {
	_, is := o.(*corev1.Service)
	return is
}
