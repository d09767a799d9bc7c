package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// maxResults bounds the ranges in a message, far below gRPC's 4 MiB.
const maxResults = 4096

// metadata is the SnapshotMetadata service. It asks the volume's target.
type metadata struct {
	csi.UnimplementedSnapshotMetadataServer
	s *Server
}

// listing is a request of either kind.
type listing struct {
	snapshot, base string // IDs; base is empty for all that is allocated
	from           int64
	most           int32
	send           func(size int64, ranges []*csi.BlockMetadata) error
}

func (m *metadata) GetMetadataAllocated(q *csi.GetMetadataAllocatedRequest, to csi.SnapshotMetadata_GetMetadataAllocatedServer) error {
	return m.list(to.Context(), listing{q.GetSnapshotId(), "", q.GetStartingOffset(), q.GetMaxResults(), func(size int64, ranges []*csi.BlockMetadata) error {
		return to.Send(&csi.GetMetadataAllocatedResponse{BlockMetadataType: csi.BlockMetadataType_VARIABLE_LENGTH, VolumeCapacityBytes: size, BlockMetadata: ranges})
	}})
}

func (m *metadata) GetMetadataDelta(q *csi.GetMetadataDeltaRequest, to csi.SnapshotMetadata_GetMetadataDeltaServer) error {
	if q.GetBaseSnapshotId() == "" {
		return invalid("a base snapshot ID is required")
	}
	return m.list(to.Context(), listing{q.GetTargetSnapshotId(), q.GetBaseSnapshotId(), q.GetStartingOffset(), q.GetMaxResults(), func(size int64, ranges []*csi.BlockMetadata) error {
		return to.Send(&csi.GetMetadataDeltaResponse{BlockMetadataType: csi.BlockMetadataType_VARIABLE_LENGTH, VolumeCapacityBytes: size, BlockMetadata: ranges})
	}})
}

func (m *metadata) list(ctx context.Context, l listing) error {
	if l.snapshot == "" || l.most < 0 {
		return invalid("a snapshot ID is required, and max_results must not be negative")
	}
	x, err := m.s.snapshot(ctx, l.snapshot)
	if err != nil {
		return err
	}
	size := x.Status.Size.Value()
	if l.from < 0 || l.from > size {
		return status.Errorf(codes.OutOfRange, "starting_offset %d is not within the %d bytes of snapshot %s", l.from, size, l.snapshot)
	}
	var v v1alpha1.Volume // its claim may be deleted
	if err := m.s.opt.Client.Get(ctx, client.ObjectKey{Name: x.Spec.Volume}, &v); err != nil {
		return fromAPI(err, "get volume "+x.Spec.Volume)
	}
	span, err := spanOf(&v, x, l.base)
	if err != nil {
		return err
	}
	if err := m.s.keepAwake(ctx, &v); err != nil {
		return err
	}
	changed, err := m.lister(ctx, &v)
	if err == nil {
		err = changed.Each(ctx, span, uint64(l.from), func(page block.Set) error { return l.sendPage(size, page) })
	}
	switch {
	case errors.Is(err, volume.ErrNoSnapshot):
		return status.Errorf(codes.NotFound, "snapshot %s does not exist any more", l.snapshot)
	case err != nil:
		return status.Errorf(codes.Unavailable, "list the blocks of snapshot %s: %v; see kubectl cask explain %s", l.snapshot, err, v.Name)
	}
	return nil
}

func (l listing) sendPage(size int64, page block.Set) error {
	for part := range slices.Chunk(page, int(min(cmp.Or(l.most, maxResults), maxResults))) {
		var ranges []*csi.BlockMetadata
		for _, e := range part {
			ranges = append(ranges, &csi.BlockMetadata{ByteOffset: int64(e.Off), SizeBytes: int64(e.Len)}) //nolint:gosec // within the size
		}
		if err := l.send(size, ranges); err != nil {
			return err
		}
	}
	return nil
}

// spanOf is the history from the snapshot with the ID base to x. The base need not exist any
// more. But after a loss of writes, its number can be that of other content.
func spanOf(v *v1alpha1.Volume, x *v1alpha1.Snapshot, base string) (store.Span, error) {
	span := store.Span{Snapshot: history.Seq(x.Status.Seq)} //nolint:gosec // it counts
	if base == "" {
		return span, nil
	}
	var epoch int64
	of, place, _ := strings.Cut(base, "/")
	_, err := fmt.Sscanf(place+"\n", "%d.%d\n", &epoch, &span.Since)
	switch {
	case err != nil:
		return span, status.Errorf(codes.NotFound, "snapshot %s does not exist", base)
	case of == v.Name && backups.Place{Epoch: epoch}.Lost(v.Status.LostEpoch):
		return span, status.Errorf(codes.FailedPrecondition, "volume %s may have lost writes since snapshot %s; make a full backup", v.Name, base)
	case of != v.Name || span.Since > span.Snapshot:
		return span, invalid("the base %s must be an earlier snapshot of the same volume as %s", base, x.Handle())
	}
	return span, nil
}

func (m *metadata) lister(ctx context.Context, v *v1alpha1.Volume) (volume.Lister, error) {
	var secret corev1.Secret
	if err := m.s.opt.Client.Get(ctx, client.ObjectKey{Namespace: m.s.opt.Namespace, Name: v1alpha1.PeerSecretName(v.Name)}, &secret); err != nil {
		return nil, err
	}
	keys, err := peer.SnapshotsOf(secret.Data[peer.KeyFile])
	if err != nil {
		return nil, err
	}
	host, _, err := net.SplitHostPort(v.Status.Target.Address)
	address := net.JoinHostPort(host, strconv.Itoa(v1alpha1.PortSnapshots))
	return snapshotio.NewReader(snapshotio.Options{Address: address, Volume: v.Name, Keys: keys, Log: m.s.opt.Log}).Changed, err
}
