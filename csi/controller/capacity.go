package controller

import (
	"context"
	"maps"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/csi/identity"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// GetCapacity tells the largest volume that the operator would place now.
func (s *Server) GetCapacity(ctx context.Context, q *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	if len(q.GetVolumeCapabilities()) > 0 && capability.Check(q.GetVolumeCapabilities()) != nil {
		return &csi.GetCapacityResponse{}, nil //nolint:nilerr // CSI wants a capacity of 0
	}
	spec, _, err := settings.Parse(q.GetParameters(), nil)
	if err != nil {
		return nil, invalid("%v", err)
	}
	pools, err := s.listPools(ctx, &spec)
	if err != nil {
		return nil, err
	}
	largest := largestVolume(pools, &spec, q.GetAccessibleTopology())
	return &csi.GetCapacityResponse{AvailableCapacity: largest, MaximumVolumeSize: wrapperspb.Int64(largest), MinimumVolumeSize: wrapperspb.Int64(mib)}, nil
}

// listPools returns the pools that a volume may use. The space of the recycle bin
// counts as available.
func (s *Server) listPools(ctx context.Context, spec *v1alpha1.VolumeSpec) ([]v1alpha1.StoragePool, error) {
	var pools v1alpha1.StoragePoolList
	if err := s.opt.Client.List(ctx, &pools); err != nil {
		return nil, fromAPI(err, "list storage pools")
	}
	usable := slices.DeleteFunc(pools.Items, func(p v1alpha1.StoragePool) bool { return !placement.MayUse(spec, &p) })
	return usable, s.addBinSpace(ctx, usable)
}

// largestVolume follows the operator's own rules, and what the pools report. Every node reaches
// every volume, so the topology matters only with locality strict.
func largestVolume(pools []v1alpha1.StoragePool, spec *v1alpha1.VolumeSpec, at *csi.Topology) int64 {
	open, away := roomByNode(pools)
	if value := at.GetSegments()[identity.TopologyKey]; value != "" && spec.Locality == v1alpha1.LocalityStrict {
		maps.DeleteFunc(open, func(node string, _ int64) bool { return identity.TopologyValue(node) != value })
		clear(away)
	}
	room := placement.Room{Open: slices.Collect(maps.Values(open)), Away: slices.Collect(maps.Values(away))}
	return min(maxNewSize, placement.Volume(room.Extent(int(spec.Replicas), placement.Least(spec))))
}

// roomByNode returns the available bytes of each node in its best pool, as in placement.Room.
func roomByNode(pools []v1alpha1.StoragePool) (open, away map[string]int64) {
	open, away = map[string]int64{}, map[string]int64{}
	for _, pool := range pools {
		if pool.DeletionTimestamp != nil {
			continue
		}
		for _, n := range pool.Status.Nodes {
			into := open
			if i := slices.IndexFunc(pool.Status.Closed, func(c v1alpha1.ClosedNode) bool { return c.Name == n.Name }); i >= 0 {
				into = away
				if pool.Status.Closed[i].Reason == v1alpha1.ClosedTainted {
					continue
				}
			}
			if n.Ready && !pool.Evacuates(n.Name, "") {
				into[n.Name] = max(into[n.Name], n.Available.Value())
			}
		}
	}
	maps.DeleteFunc(away, func(node string, _ int64) bool { _, is := open[node]; return is })
	return open, away
}
