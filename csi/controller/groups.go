package controller

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/attach/keylock"
)

// groupAttempts bounds the pauses that one call costs the volumes. Kubernetes calls again later.
const groupAttempts = 3

// groups is the GroupController service. A group has no object of its own: it is the Snapshots
// with its label.
type groups struct {
	csi.UnimplementedGroupControllerServer
	s     *Server
	names keylock.Set
	// creating gives all targets the same order of groups, so that none waits for another in a circle.
	creating sync.Mutex
}

func (*groups) GroupControllerGetCapabilities(context.Context, *csi.GroupControllerGetCapabilitiesRequest) (*csi.GroupControllerGetCapabilitiesResponse, error) {
	rpc := &csi.GroupControllerServiceCapability_RPC{Type: csi.GroupControllerServiceCapability_RPC_CREATE_DELETE_GET_VOLUME_GROUP_SNAPSHOT}
	return &csi.GroupControllerGetCapabilitiesResponse{Capabilities: []*csi.GroupControllerServiceCapability{
		{Type: &csi.GroupControllerServiceCapability_Rpc{Rpc: rpc}}}}, nil
}

// CreateVolumeGroupSnapshot waits until all snapshots of one attempt are taken.
func (g *groups) CreateVolumeGroupSnapshot(ctx context.Context, q *csi.CreateVolumeGroupSnapshotRequest) (*csi.CreateVolumeGroupSnapshotResponse, error) {
	r, err := parseSnapshot(q)
	if err != nil {
		return nil, err
	}
	volumes := slices.Compact(slices.Sorted(slices.Values(q.GetSourceVolumeIds())))
	if len(volumes) == 0 || len(volumes) > v1alpha1.MaxGroup {
		return nil, invalid("group %s has %d volumes; select 1 to %d claims", q.GetName(), len(volumes), v1alpha1.MaxGroup)
	}
	unlock, err := g.names.Lock(ctx, r.name)
	if err != nil {
		return nil, status.Errorf(codes.Aborted, "group %s: another operation is in progress", q.GetName())
	}
	defer unlock()
	if r.store != "" {
		stored, err := g.createBackups(ctx, r, volumes)
		if err != nil {
			return nil, keepPending(err)
		}
		return &csi.CreateVolumeGroupSnapshotResponse{GroupSnapshot: stored}, nil
	}
	all, err := g.take(ctx, r, volumes)
	if err != nil {
		return nil, keepPending(err)
	}
	return &csi.CreateVolumeGroupSnapshotResponse{GroupSnapshot: all.shown()}, nil
}

// take makes attempts until one is taken.
func (g *groups) take(ctx context.Context, r snapshotRequest, volumes []string) (group, error) {
	for left := groupAttempts; ; left-- {
		all, err := g.attempt(ctx, r, volumes)
		switch {
		case err != nil:
			return nil, err
		case all.taken():
			return all, nil
		case slices.ContainsFunc(all, hasEarlierContent):
			return nil, status.Errorf(codes.Unavailable, "group %s was taken earlier, and waits until all its Snapshots and Volumes are restored; "+
				"see kubectl get snapshots.cask.storage -l %s=%s, or delete them to take it again", r.name, v1alpha1.LabelGroup, r.name)
		}
		why := all.failure()
		if err := g.delete(ctx, all); err != nil {
			return nil, err
		}
		if left == 1 || all.overLimit() != nil {
			return nil, status.Error(codes.FailedPrecondition, status.Convert(why).Message()) // nothing is left of it
		}
	}
}

// attempt begins an attempt unless there is one, and waits until it is taken or has failed.
func (g *groups) attempt(ctx context.Context, r snapshotRequest, volumes []string) (group, error) {
	all, err := g.members(ctx, r.name)
	switch {
	case err != nil:
	case len(all) == 0:
		err = g.create(ctx, r, volumes)
	case all.size() != len(volumes) || slices.ContainsFunc(all, func(x v1alpha1.Snapshot) bool { return !slices.Contains(volumes, x.Spec.Volume) }):
		err = status.Errorf(codes.AlreadyExists, "group %s already exists, but of other volumes; delete it or use another name", r.name)
	case len(all) < all.size() && all.waiting() == nil:
		err = status.Errorf(codes.FailedPrecondition, "group %s was taken, and a part of it is deleted; delete the group", r.name)
	}
	if err != nil {
		return nil, err
	}
	err = g.s.until(ctx, g.s.opt.PublishTimeout, func(ctx context.Context) (bool, error) {
		found, err := g.members(ctx, r.name)
		if err != nil {
			return false, err
		}
		all = found
		return all.taken() || all.failure() != nil, nil
	})
	if errors.Is(err, errNotYet) && all.waiting() != nil {
		err = notTaken(all.waiting())
	}
	return all, err
}

func (g *groups) create(ctx context.Context, r snapshotRequest, volumes []string) error {
	attempt := v1alpha1.SnapshotGroup{Attempt: strings.ToLower(rand.Text()[:8]), Members: int32(len(volumes))} //nolint:gosec // at most MaxGroup
	var all []*v1alpha1.Snapshot
	for i, volume := range volumes {
		x, err := g.s.newSnapshot(ctx, r, volume)
		if err != nil {
			return err
		}
		x.Name, x.Labels[v1alpha1.LabelGroup], x.Spec.Group = fmt.Sprintf("%s-%s-%d", r.name, attempt.Attempt, i), r.name, new(attempt)
		all = append(all, x)
	}
	g.creating.Lock()
	defer g.creating.Unlock()
	for _, x := range all {
		if err := g.s.createOrGet(ctx, x); err != nil {
			return err
		}
	}
	return nil
}

// delete leaves those that were not taken for last. So what remains of an attempt that has
// failed never looks like a part of a good one.
func (g *groups) delete(ctx context.Context, all group) error {
	for _, taken := range []bool{true, false} {
		for _, x := range all {
			if x.Taken() != taken {
				continue
			}
			if err := g.s.deleteSnapshot(ctx, &x); err != nil {
				return err
			}
		}
	}
	return nil
}

func (g *groups) members(ctx context.Context, id string) (group, error) {
	if id != objectName(id) {
		return nil, nil // no ID of this driver, and maybe no valid label
	}
	var all v1alpha1.SnapshotList
	err := g.s.opt.Client.List(ctx, &all, client.MatchingLabels{v1alpha1.LabelGroup: id})
	return slices.DeleteFunc(all.Items, func(x v1alpha1.Snapshot) bool { return x.DeletionTimestamp != nil || x.Spec.Group == nil }),
		fromAPI(err, "list the snapshots of group "+id)
}

// named finds the group of a request. Some of its snapshots may be gone: a deletion is repeated.
func (g *groups) named(ctx context.Context, id string, snapshots []string) (group, error) {
	if id == "" {
		return nil, invalid("a group snapshot ID is required")
	}
	all, err := g.members(ctx, id)
	for _, x := range all {
		if len(snapshots) > 0 && (len(snapshots) != all.size() || !slices.Contains(snapshots, x.Handle())) {
			return nil, invalid("group %s has %d snapshots, among them %s; the request names %v", id, all.size(), x.Handle(), snapshots)
		}
	}
	return all, err
}

func (g *groups) DeleteVolumeGroupSnapshot(ctx context.Context, q *csi.DeleteVolumeGroupSnapshotRequest) (*csi.DeleteVolumeGroupSnapshotResponse, error) {
	if name, ok := strings.CutPrefix(q.GetGroupSnapshotId(), backupGroupPrefix); ok {
		return &csi.DeleteVolumeGroupSnapshotResponse{}, g.deleteBackups(ctx, name)
	}
	all, err := g.named(ctx, q.GetGroupSnapshotId(), q.GetSnapshotIds())
	if err != nil {
		return nil, err
	}
	return &csi.DeleteVolumeGroupSnapshotResponse{}, g.delete(ctx, all)
}

func (g *groups) GetVolumeGroupSnapshot(ctx context.Context, q *csi.GetVolumeGroupSnapshotRequest) (*csi.GetVolumeGroupSnapshotResponse, error) {
	if strings.HasPrefix(q.GetGroupSnapshotId(), backupGroupPrefix) {
		stored, err := g.getBackups(ctx, q.GetGroupSnapshotId(), q.GetSnapshotIds())
		return &csi.GetVolumeGroupSnapshotResponse{GroupSnapshot: stored}, err
	}
	all, err := g.named(ctx, q.GetGroupSnapshotId(), q.GetSnapshotIds())
	if err != nil {
		return nil, err
	}
	if !all.taken() {
		return nil, status.Errorf(codes.NotFound, "group %s does not exist", q.GetGroupSnapshotId())
	}
	return &csi.GetVolumeGroupSnapshotResponse{GroupSnapshot: all.shown()}, nil
}

// group has the Snapshots of a group that are not deleted.
type group []v1alpha1.Snapshot

func (g group) size() int { return int(g[0].Spec.Group.Members) }

func (g group) taken() bool { return g.failure() == nil && g.waiting() == nil }

// waiting is one that is not taken; nil when there is none.
func (g group) waiting() *v1alpha1.Snapshot {
	if i := slices.IndexFunc(g, func(x v1alpha1.Snapshot) bool { return !x.Taken() }); i >= 0 {
		return &g[i]
	}
	return nil
}

// failure says why the attempt can never succeed.
func (g group) failure() (why error) {
	if len(g) == 0 || len(g) != g.size() || slices.ContainsFunc(g, func(x v1alpha1.Snapshot) bool { return *x.Spec.Group != *g[0].Spec.Group }) {
		return status.Error(codes.Unavailable, "some snapshots of the group are missing; it is taken again")
	}
	for _, x := range g {
		if meta.IsStatusConditionFalse(x.Status.Conditions, v1alpha1.ConditionReady) {
			why = cmp.Or(why, refusal(&x), notTaken(&x))
		}
	}
	return cmp.Or(g.overLimit(), why)
}

// overLimit is the refusal of a snapshot that another attempt would get too.
func (g group) overLimit() error {
	for _, x := range g {
		if hasReason(&x, limitReasons) {
			return refusal(&x)
		}
	}
	return nil
}

func (g group) shown() *csi.VolumeGroupSnapshot {
	out := &csi.VolumeGroupSnapshot{GroupSnapshotId: g[0].Labels[v1alpha1.LabelGroup], ReadyToUse: true}
	for _, x := range g {
		out.Snapshots = append(out.Snapshots, shown(&x))
	}
	out.CreationTime = out.Snapshots[0].GetCreationTime()
	return out
}
