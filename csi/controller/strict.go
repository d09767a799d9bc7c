package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/identity"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// A volume with locality strict is on one node, which the response names for the node affinity of
// the PersistentVolume. When the operator refuses that node:
//
//	the scheduler has chosen it   ResourceExhausted makes the scheduler choose again.
//	Cask has chosen it            Unavailable. The next call tries the next node.
//
// ResourceExhausted is final, so no Volume may remain. The operator would place it later, on a node
// that the scheduler has given up, and no call would delete it with its claim.

// annotationSelectedNode is set on a claim by the scheduler, with WaitForFirstConsumer.
const annotationSelectedNode = "volume.kubernetes.io/selected-node"

// pinToNode chooses the node of a strict volume.
func (s *Server) pinToNode(ctx context.Context, topology *csi.TopologyRequirement, w *wanted) error {
	if w.spec.Locality != v1alpha1.LocalityStrict {
		return nil
	}
	var earlier v1alpha1.Volume
	err := s.opt.Client.Get(ctx, client.ObjectKey{Name: w.name}, &earlier)
	if client.IgnoreNotFound(err) != nil {
		return fromAPI(err, "get volume "+w.name)
	}
	if earlier.PinnedNode() != "" && !isRefusedByNode(&earlier) {
		w.preferred = earlier.PinnedNode()
		return nil
	}
	if w.preferred, err = s.chooseNode(ctx, topology, w, earlier.Spec.PreferredNode); err != nil {
		if status.Code(err) == codes.ResourceExhausted && isRefusedByNode(&earlier) {
			return cmp.Or(s.deleteRefused(ctx, &earlier), err)
		}
		return err
	}
	if !isRefusedByNode(&earlier) || earlier.Spec.PreferredNode == w.preferred {
		return nil
	}
	earlier.Spec.PreferredNode = w.preferred // fails if the operator has placed it since
	return fromAPI(s.opt.Client.Update(ctx, &earlier), "change the node of volume "+w.name)
}

// placeRefusals are the reasons for which a Volume may be deleted or get another node. With any
// other reason it waits.
var placeRefusals = []string{v1alpha1.ReasonNoPoolMatches, v1alpha1.ReasonMoreReplicasThanNodes,
	v1alpha1.ReasonInsufficientCapacity, v1alpha1.ReasonInsufficientResources, v1alpha1.ReasonNoServiceAddresses}

// isRefusedByNode reports whether a strict volume has never had data, and its present node has no place for it.
func isRefusedByNode(v *v1alpha1.Volume) bool {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
	if v.PinnedNode() == "" || len(v.Status.Replicas) > 0 || c == nil || c.Status != metav1.ConditionFalse {
		return false
	}
	return slices.Contains(placeRefusals, c.Reason) && c.ObservedGeneration == v.Generation
}

// chooseNode returns the first allowed node with room. It starts after the one that was refused,
// so that repeated calls try them all.
func (s *Server) chooseNode(ctx context.Context, topology *csi.TopologyRequirement, w *wanted, refused string) (string, error) {
	pools, err := s.listPools(ctx, &w.spec)
	if err != nil {
		return "", err
	}
	open, _ := roomByNode(pools)
	selected, err := s.selectedNode(ctx, w.claim)
	if err != nil {
		return "", err
	}
	allowed, where := []string{selected}, "node "+selected
	if selected == "" {
		allowed, where = allowedNodes(topology, slices.Sorted(maps.Keys(open))), "an allowed node"
	}
	start := slices.Index(allowed, refused) + 1
	for _, node := range slices.Concat(allowed[start:], allowed[:start]) {
		if placement.Volume(open[node]) >= w.size {
			return node, nil
		}
	}
	return "", status.Errorf(codes.ResourceExhausted, "volume %s has locality strict, and no pool on %s has room for %s now; see kubectl cask pools", w.csiName, where, inMi(w.size))
}

// selectedNode is the node of the claim's first pod, or empty with Immediate binding.
func (s *Server) selectedNode(ctx context.Context, c claim) (string, error) {
	if c.name == "" {
		return "", nil
	}
	var pvc corev1.PersistentVolumeClaim
	err := s.opt.Client.Get(ctx, client.ObjectKey{Namespace: c.namespace, Name: c.name}, &pvc)
	return pvc.Annotations[annotationSelectedNode], fromAPI(client.IgnoreNotFound(err), "get the claim "+c.String())
}

// allowedNodes returns those of nodes that a requirement allows, the preferred ones first.
func allowedNodes(r *csi.TopologyRequirement, nodes []string) (allowed []string) {
	terms := slices.Concat(r.GetPreferred(), r.GetRequisite())
	if len(terms) == 0 {
		return nodes
	}
	byValue := map[string]string{}
	for _, node := range nodes {
		byValue[identity.TopologyValue(node)] = node
	}
	for _, t := range terms {
		value := t.GetSegments()[identity.TopologyKey]
		if node, known := byValue[value]; known {
			allowed = append(allowed, node)
			delete(byValue, value)
		}
	}
	return allowed
}

// topologyOf is empty for a volume that every node can use.
func topologyOf(v *v1alpha1.Volume) []*csi.Topology {
	if v.PinnedNode() == "" {
		return nil
	}
	return []*csi.Topology{{Segments: map[string]string{identity.TopologyKey: identity.TopologyValue(v.PinnedNode())}}}
}

// refuseUnplaced returns the error for a volume that has no place yet.
func (s *Server) refuseUnplaced(ctx context.Context, w wanted, v *v1alpha1.Volume, c *metav1.Condition) error {
	if isRefusedByNode(v) {
		selected, err := s.selectedNode(ctx, w.claim)
		if err != nil {
			return err
		}
		if selected != "" {
			return cmp.Or(s.deleteRefused(ctx, v), status.Errorf(codes.ResourceExhausted, "volume %s has no place on node %s: %s: %s", w.name, selected, c.Reason, c.Message))
		}
	}
	return status.Errorf(codes.Unavailable, "volume %s is not placed yet: %s: %s", w.name, c.Reason, c.Message)
}

// deleteRefused fails if the operator has placed the volume since it was read.
func (s *Server) deleteRefused(ctx context.Context, v *v1alpha1.Volume) error {
	err := s.opt.Client.Delete(ctx, v, client.Preconditions{UID: &v.UID, ResourceVersion: &v.ResourceVersion})
	return fromAPI(client.IgnoreNotFound(err), "delete volume "+v.Name)
}
