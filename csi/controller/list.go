package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// tokenPrefix begins a page token; the name of the last volume told follows.
const tokenPrefix = "after:"

// ListVolumes tells all volumes by name, in pages when asked so.
func (s *Server) ListVolumes(ctx context.Context, q *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	part, next, err := s.volumes(ctx, q)
	if err != nil {
		return nil, err
	}
	r := &csi.ListVolumesResponse{NextToken: next}
	for i := range part {
		r.Entries = append(r.Entries, &csi.ListVolumesResponse_Entry{Volume: described(&part[i])})
	}
	return r, nil
}

// ControllerListVolumeHealth tells the health of all volumes, in the same pages.
func (s *Server) ControllerListVolumeHealth(ctx context.Context, q *csi.ControllerListVolumeHealthRequest) (*csi.ControllerListVolumeHealthResponse, error) {
	part, next, err := s.volumes(ctx, q)
	if err != nil {
		return nil, err
	}
	r := &csi.ControllerListVolumeHealthResponse{NextToken: next}
	for i := range part {
		r.Entries = append(r.Entries, health(&part[i]))
	}
	return r, nil
}

// paged is a request for a page.
type paged interface {
	GetMaxEntries() int32
	GetStartingToken() string
}

// volumes is a page of the volumes, without those that only snapshots or the recycle bin keep.
func (s *Server) volumes(ctx context.Context, q paged) (part []v1alpha1.Volume, next string, err error) {
	var all v1alpha1.VolumeList
	if err := s.opt.Client.List(ctx, &all); err != nil {
		return nil, "", fromAPI(err, "list volumes")
	}
	there := slices.DeleteFunc(all.Items, func(v v1alpha1.Volume) bool { return v.Retired() || v.InBin() })
	return page(there, q, func(v v1alpha1.Volume) string { return v.Name })
}

// page is the part of all that q asks for, by name, and the token of what follows.
func page[T any](all []T, q paged, name func(T) string) (part []T, next string, err error) {
	if q.GetMaxEntries() < 0 {
		return nil, "", invalid("max_entries is %d", q.GetMaxEntries())
	}
	after, ok := strings.CutPrefix(q.GetStartingToken(), tokenPrefix)
	if !ok && q.GetStartingToken() != "" {
		return nil, "", status.Errorf(codes.Aborted, "starting_token %q is not from this driver; start again without one", q.GetStartingToken())
	}
	part = slices.DeleteFunc(all, func(x T) bool { return name(x) <= after })
	slices.SortFunc(part, func(x, y T) int { return strings.Compare(name(x), name(y)) })
	if n := int(q.GetMaxEntries()); n > 0 && len(part) > n {
		part = part[:n]
		next = tokenPrefix + name(part[n-1])
	}
	return part, next, nil
}

func described(v *v1alpha1.Volume) *csi.Volume {
	return &csi.Volume{VolumeId: v.Name, CapacityBytes: v.CurrentSize(), AccessibleTopology: topologyOf(v)}
}

// ControllerGetVolume tells one volume.
func (s *Server) ControllerGetVolume(ctx context.Context, q *csi.ControllerGetVolumeRequest) (*csi.ControllerGetVolumeResponse, error) {
	if q.GetVolumeId() == "" {
		return nil, invalid("a volume ID is required")
	}
	v := &v1alpha1.Volume{}
	if err := s.get(ctx, q.GetVolumeId(), v); err != nil {
		return nil, err
	}
	return &csi.ControllerGetVolumeResponse{Volume: described(v), Status: &csi.ControllerGetVolumeResponse_VolumeStatus{}}, nil
}

// ControllerGetVolumeHealth tells what is wrong with one volume.
func (s *Server) ControllerGetVolumeHealth(ctx context.Context, q *csi.ControllerGetVolumeHealthRequest) (*csi.ControllerGetVolumeHealthResponse, error) {
	if q.GetVolumeId() == "" {
		return nil, invalid("a volume ID is required")
	}
	v := &v1alpha1.Volume{}
	if err := s.get(ctx, q.GetVolumeId(), v); err != nil {
		return nil, err
	}
	return &csi.ControllerGetVolumeHealthResponse{VolumeHealth: health(v)}, nil
}

// severity is what a condition that is False means to the volume.
var severity = map[string]csi.VolumeHealthErrorType{
	v1alpha1.ConditionPlaced:    csi.VolumeHealthErrorType_INACCESSIBLE,
	v1alpha1.ConditionServing:   csi.VolumeHealthErrorType_INACCESSIBLE,
	v1alpha1.ConditionIntact:    csi.VolumeHealthErrorType_DEGRADED,
	v1alpha1.ConditionHealthy:   csi.VolumeHealthErrorType_DEGRADED,
	v1alpha1.ConditionRecorded:  csi.VolumeHealthErrorType_DEGRADED, // no other target could take over
	v1alpha1.ConditionSame:      csi.VolumeHealthErrorType_DEGRADED,
	v1alpha1.ConditionSource:    csi.VolumeHealthErrorType_DEGRADED,
	v1alpha1.ConditionReachable: csi.VolumeHealthErrorType_DEGRADED,
	v1alpha1.ConditionWhole:     csi.VolumeHealthErrorType_DEGRADED,
	v1alpha1.ConditionPrefix:    csi.VolumeHealthErrorType_DATA_LOSS,
}

func health(v *v1alpha1.Volume) *csi.VolumeHealth {
	h := &csi.VolumeHealth{VolumeId: v.Name}
	seen := map[string]bool{}
	for _, c := range v.Status.Conditions {
		what, known := severity[c.Type]
		if c.Type == v1alpha1.ConditionPlaced && len(v.Status.Replicas) > 0 {
			what = csi.VolumeHealthErrorType_DEGRADED // a further replica has no place
		}
		key := what.String() + c.Reason
		if !known || c.Status != metav1.ConditionFalse || seen[key] {
			continue
		}
		seen[key] = true
		h.HealthStatuses = append(h.HealthStatuses, &csi.VolumeHealth_VolumeHealthEntry{Status: what, Reason: c.Reason, Message: c.Message})
	}
	return h
}
