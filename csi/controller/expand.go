package controller

import (
	"context"
	"errors"
	"fmt"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/capability"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/pkg/replica"
)

// ControllerExpandVolume has a Volume ask for a larger size and waits until
// hosts see it. The node then grows the file system.
//
// Kubernetes lets a claim ask for less again when the larger size cannot be had,
// and external-resizer then follows the lower request, but only after an error
// that is final: anything but Canceled, DeadlineExceeded, Unavailable,
// ResourceExhausted and Aborted (its util.IsFinalError). So a size that cannot be
// had now is such an error, and the Volume stops asking for it before that: it is
// sure then not to grow behind the claim's back.
func (s *Server) ControllerExpandVolume(ctx context.Context, q *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	if q.GetVolumeId() == "" {
		return nil, invalid("a volume ID is required")
	}
	if q.GetCapacityRange() == nil {
		return nil, invalid("volume %s: a capacity range is required", q.GetVolumeId())
	}
	w := wanted{csiName: q.GetVolumeId(), fileSystem: capability.FileSystemOf(q.GetVolumeCapability())}
	if err := w.capacity(q.GetCapacityRange()); err != nil {
		return nil, err
	}
	v := &v1alpha1.Volume{}
	if err := s.get(ctx, q.GetVolumeId(), v); err != nil {
		return nil, err
	}
	has := v.CurrentSize()
	switch {
	case w.limit > 0 && has > w.limit:
		return nil, status.Errorf(codes.OutOfRange, "volume %s has %d bytes and cannot shrink to %d", v.Name, has, w.limit)
	case has >= w.size:
		if err := s.ask(ctx, v, has); err != nil {
			return nil, err
		}
		return grown(v), nil
	case v.Spec.Size.Value() == w.size: // the replicas are making room
		return s.expanded(ctx, v, w.size)
	}
	if no := s.room(ctx, v, w.size); no != nil {
		if err := s.ask(ctx, v, has); err != nil {
			return nil, err
		}
		return nil, no
	}
	if err := s.ask(ctx, v, w.size); err != nil {
		return nil, err
	}
	return s.expanded(ctx, v, w.size)
}

func grown(v *v1alpha1.Volume) *csi.ControllerExpandVolumeResponse {
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: v.CurrentSize(), NodeExpansionRequired: !v.Spec.Share}
}

// ask has the Volume ask for a size.
func (s *Server) ask(ctx context.Context, v *v1alpha1.Volume, size int64) error {
	before := v.Spec.Size.Value()
	if before == size {
		return nil
	}
	v.Spec.Size = *resource.NewQuantity(size, resource.BinarySI)
	if err := s.opt.Client.Update(ctx, v); err != nil {
		return fromAPI(err, "change the size of volume "+v.Name)
	}
	s.opt.Log.Info("another size is requested", "volume", v.Name, "before", before, "now", size)
	return nil
}

// room returns why a replica cannot have its volume grow to size bytes. The pools
// say what they can promise; an IO container has the last word later.
func (s *Server) room(ctx context.Context, v *v1alpha1.Volume, size int64) error {
	var pools v1alpha1.StoragePoolList
	if err := s.opt.Client.List(ctx, &pools); err != nil {
		return fromAPI(err, "list storage pools")
	}
	more := extent(size) - extent(v.CurrentSize())
	for _, r := range v.Status.Replicas {
		if r.Released || members.Left(&v.Status, r) {
			continue
		}
		where := fmt.Sprintf("replica %s on node %s", r.ID, r.Node)
		at := poolNode(pools.Items, r)
		if at == nil || !at.Ready {
			return cannotGrow(codes.FailedPrecondition, v, size, fmt.Sprintf("%s must reserve more space, but its pool %s is not ready there; this is retried", where, r.Pool))
		}
		if left := at.Available.Value(); left < more {
			return cannotGrow(codes.OutOfRange, v, size, fmt.Sprintf("%s needs %s more, but pool %s has %s left there", where, inMi(more), r.Pool, inMi(left)))
		}
	}
	if size > maxNewSize {
		return cannotGrow(codes.OutOfRange, v, size, fmt.Sprintf("the largest volume has %dTi", maxNewSize>>40))
	}
	return nil
}

func cannotGrow(code codes.Code, v *v1alpha1.Volume, size int64, why string) error {
	return status.Errorf(code, "volume %s keeps its %s and cannot grow to %s: %s; a claim can ask for less again", v.Name, inMi(v.CurrentSize()), inMi(size), why)
}

func extent(size int64) int64 { return int64(replica.ExtentSize(uint64(size))) } //nolint:gosec // at most maxSize

func inMi(size int64) string { return fmt.Sprintf("%dMi", size/mib) }

// poolNode is what a replica's pool has reported of its node; nil when nothing.
func poolNode(pools []v1alpha1.StoragePool, r v1alpha1.VolumeReplica) *v1alpha1.PoolNode {
	for i := range pools {
		for j := range pools[i].Status.Nodes {
			if n := &pools[i].Status.Nodes[j]; pools[i].Name == r.Pool && n.Name == r.Node {
				return new(n.On(r.Disk))
			}
		}
	}
	return nil
}

// expanded waits until the volume has size bytes.
func (s *Server) expanded(ctx context.Context, v *v1alpha1.Volume, size int64) (*csi.ControllerExpandVolumeResponse, error) {
	err := s.until(ctx, s.opt.PublishTimeout, func(ctx context.Context) (bool, error) {
		if err := s.get(ctx, v.Name, v); err != nil {
			return false, err
		}
		return v.Status.Size != nil && v.Status.Size.Value() >= size, nil
	})
	if errors.Is(err, errNotYet) {
		return nil, s.notExpanded(ctx, v, size)
	}
	if err != nil {
		return nil, err
	}
	return grown(v), nil
}

// notExpanded says why a volume has not grown in time. When a replica has no room,
// or is away, the Volume stops asking: growth has not begun then.
func (s *Server) notExpanded(ctx context.Context, v *v1alpha1.Volume, size int64) error {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionResized)
	if c == nil || c.ObservedGeneration < v.Generation {
		return status.Errorf(codes.Unavailable, "volume %s has not grown yet: no target has reported on it", v.Name)
	}
	code := map[string]codes.Code{"NoSpace": codes.OutOfRange, "WaitsForReplica": codes.FailedPrecondition}[c.Reason]
	if code == codes.OK || v.Status.Size == nil {
		return status.Errorf(codes.Unavailable, "volume %s has not grown yet: %s: %s", v.Name, c.Reason, c.Message)
	}
	if err := s.ask(ctx, v, v.CurrentSize()); err != nil {
		return err
	}
	return cannotGrow(code, v, size, c.Message)
}
