package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// A group of backups is one Backup for each Snapshot of a group, each in its volume's series.
//
// It gets no answer before all are stored. external-snapshotter 8.6 keeps the members of the first
// answer, and sets them back to not ready each time it looks at a group that is not ready yet.
// While the call is pending it does not delete the group, so the driver looks for that wish itself.
// After a final error it repeats the call without a pause, so a refusal stays pending too.

// backupGroupPrefix begins the ID of a group of backups. The group's name follows.
const backupGroupPrefix = "backups:"

func (g *groups) createBackups(ctx context.Context, r snapshotRequest, volumes []string) (*csi.VolumeGroupSnapshot, error) {
	content, err := g.s.content(ctx, groupContentKind, r.content)
	if err != nil {
		return nil, err
	}
	if content.GetDeletionTimestamp() != nil {
		return nil, g.giveUp(ctx, r.name, "group "+r.name+" was deleted before it was ready")
	}
	all, err := g.backups(ctx, r.name)
	if err == nil && len(all) < len(volumes) {
		if all, err = g.cutBackups(ctx, r, volumes, all); err != nil && r.content != "" {
			err = status.Error(codes.Unavailable, status.Convert(err).Message())
		}
	}
	switch {
	case err != nil:
		return nil, err
	case slices.ContainsFunc(all, func(b v1alpha1.Backup) bool {
		return b.Spec.Store != r.store || !slices.Contains(volumes, b.Spec.Source.Volume)
	}):
		return nil, status.Errorf(codes.AlreadyExists, "group %s already exists, but of other volumes or in another store; delete it or use another name", r.name)
	case len(all) < len(volumes):
		return nil, g.giveUp(ctx, r.name, "a part of group "+r.name+" was deleted before it was ready")
	}
	var waiting error
	for _, b := range all {
		if b.Reason() == v1alpha1.ReasonAbandoned {
			return nil, g.giveUp(ctx, r.name, whyNotStored(&b))
		}
		if b.InTrouble() {
			waiting = status.Error(codes.Unavailable, whyNotStored(&b))
		} else if !b.Stored() {
			waiting = cmp.Or(waiting, status.Errorf(codes.Unavailable, "group %s is taken, and is being uploaded", r.name))
		}
	}
	if waiting != nil {
		return nil, waiting
	}
	return shownBackups(backupGroupPrefix+r.name, all), nil
}

// cutBackups adds the Backups that are missing. Once there is one, the snapshots are not taken again.
func (g *groups) cutBackups(ctx context.Context, r snapshotRequest, volumes []string, have []v1alpha1.Backup) ([]v1alpha1.Backup, error) {
	taken, err := g.members(ctx, r.name)
	if err == nil && len(have) == 0 {
		taken, err = g.admitAndTake(ctx, r, volumes, taken)
	}
	if err != nil {
		return nil, err
	}
	for _, x := range taken {
		if !x.Taken() || slices.ContainsFunc(have, func(b v1alpha1.Backup) bool { return b.Spec.Source.Volume == x.Spec.Volume }) {
			continue
		}
		b, err := g.s.requestUpload(ctx, r, &x)
		if err != nil {
			return nil, err
		}
		if b.DeletionTimestamp == nil && !b.Imported() {
			have = append(have, *b)
		}
	}
	return have, nil
}

func (g *groups) admitAndTake(ctx context.Context, r snapshotRequest, volumes []string, earlier group) (group, error) {
	if len(earlier) == 0 {
		for _, volume := range volumes {
			if err := g.s.admitBackup(ctx, r, volume); err != nil {
				return nil, err
			}
		}
	}
	return g.take(ctx, r, volumes)
}

// giveUp deletes what there is of a group, and returns a final error.
func (g *groups) giveUp(ctx context.Context, name, why string) error {
	if err := g.deleteBackups(ctx, name); err != nil {
		return err
	}
	return status.Error(codes.FailedPrecondition, why)
}

// deleteBackups deletes the snapshots first, so that no later call finds them without their Backups.
func (g *groups) deleteBackups(ctx context.Context, name string) error {
	taken, err := g.members(ctx, name)
	if err != nil {
		return err
	}
	if err := g.delete(ctx, slices.DeleteFunc(taken, func(x v1alpha1.Snapshot) bool { return !x.ForBackup() })); err != nil {
		return err
	}
	all, err := g.backups(ctx, name)
	if err != nil {
		return err
	}
	return g.s.deleteBackups(ctx, all...)
}

func (g *groups) backups(ctx context.Context, name string) ([]v1alpha1.Backup, error) {
	if name != objectName(name) {
		return nil, nil // no ID of this driver, and maybe no valid label
	}
	all, err := g.s.listBackups(ctx, client.MatchingLabels{v1alpha1.LabelGroup: name})
	return slices.DeleteFunc(all, func(b v1alpha1.Backup) bool { return b.Imported() }), err
}

// getBackups describes a group. In a cluster that has not made it, the request names the members.
func (g *groups) getBackups(ctx context.Context, id string, members []string) (*csi.VolumeGroupSnapshot, error) {
	all, err := g.backups(ctx, strings.TrimPrefix(id, backupGroupPrefix))
	if err != nil {
		return nil, err
	}
	if len(members) > 0 {
		all = nil
	}
	for _, member := range members {
		b, err := g.s.backup(ctx, member)
		if err != nil {
			return nil, err
		}
		all = append(all, *b)
	}
	if len(all) == 0 {
		return nil, status.Errorf(codes.NotFound, "group %s does not exist", id)
	}
	return shownBackups(id, all), nil
}

func shownBackups(id string, all []v1alpha1.Backup) *csi.VolumeGroupSnapshot {
	out := &csi.VolumeGroupSnapshot{GroupSnapshotId: id, ReadyToUse: true}
	for _, b := range all {
		member := shownBackup(&b)
		member.GroupSnapshotId = id
		out.Snapshots, out.ReadyToUse = append(out.Snapshots, member), out.ReadyToUse && member.ReadyToUse
	}
	out.CreationTime = out.Snapshots[0].GetCreationTime()
	return out
}
