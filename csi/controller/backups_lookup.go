package controller

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// importTimeout is how long a call waits for a mover to look into the bucket.
const importTimeout = 15 * time.Second

// listBackups leaves out those that are deleted. A cluster whose CRDs are older has none.
func (s *Server) listBackups(ctx context.Context, options ...client.ListOption) ([]v1alpha1.Backup, error) {
	var all v1alpha1.BackupList
	if err := s.opt.Client.List(ctx, &all, options...); err != nil && !meta.IsNoMatchError(err) {
		return nil, fromAPI(err, "list backups")
	}
	return slices.DeleteFunc(all.Items, func(b v1alpha1.Backup) bool { return b.DeletionTimestamp != nil }), nil
}

// findBackups returns the Backups of an ID: one that this cluster has taken, one that is imported, or both.
func (s *Server) findBackups(ctx context.Context, id backups.ID) ([]v1alpha1.Backup, error) {
	all, err := s.listBackups(ctx, client.MatchingLabels{v1alpha1.LabelStore: id.Store, v1alpha1.LabelSeries: id.Series})
	return slices.DeleteFunc(all, func(b v1alpha1.Backup) bool { return backups.IDOf(&b) != id }), err
}

// backup returns the Backup of an ID, which may still be uploading. It asks the bucket unless the
// cluster has one. An abandoned one does not count: its point may be deleted, and not yet expired.
func (s *Server) backup(ctx context.Context, text string) (*v1alpha1.Backup, error) {
	id, err := backups.ParseID(text)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	all, err := s.findBackups(ctx, id)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(all, func(b v1alpha1.Backup) bool { return !b.Imported() && b.Reason() != v1alpha1.ReasonAbandoned }); i >= 0 {
		return &all[i], nil
	}
	return s.importBackup(ctx, id)
}

// importBackup creates a Backup without a source. The operator then looks into the bucket.
func (s *Server) importBackup(ctx context.Context, id backups.ID) (*v1alpha1.Backup, error) {
	if _, err := s.store(ctx, id.Store); err != nil {
		return nil, err
	}
	b := newBackup(fmt.Sprintf("imported-%.16x", sha256.Sum256([]byte(id.String()))), id)
	if err := s.createOrGetBackup(ctx, b); err != nil {
		return nil, err
	}
	if err := s.awaitImport(ctx, b); err != nil {
		return nil, err
	}
	if b.Reason() == v1alpha1.ReasonAbandoned {
		return nil, status.Error(codes.NotFound, whyNotStored(b))
	}
	return b, nil
}

// awaitImport waits until size and time are known: Kubernetes keeps those of the first answer.
func (s *Server) awaitImport(ctx context.Context, b *v1alpha1.Backup) error {
	err := s.until(ctx, min(importTimeout, s.opt.PublishTimeout), func(ctx context.Context) (bool, error) {
		if err := s.opt.Client.Get(ctx, client.ObjectKeyFromObject(b), b); err != nil {
			return false, status.Errorf(codes.Unavailable, "get backup %s: %v", b.Name, err)
		}
		return !b.Pending() || b.InTrouble(), nil
	})
	if errors.Is(err, errNotYet) || err == nil && b.Pending() {
		return status.Error(codes.Unavailable, whyNotStored(b))
	}
	return err
}

// readyBackup returns the Backup of an ID that the bucket has. Its status has the size.
func (s *Server) readyBackup(ctx context.Context, id string) (*v1alpha1.Backup, error) {
	b, err := s.backup(ctx, id)
	if err == nil && (!b.Stored() || b.Status.Size == nil) {
		return nil, status.Error(codes.Unavailable, whyNotStored(b))
	}
	return b, err
}

// deleteBackup deletes the object. The operator records that in the bucket, unless the backup is imported.
func (s *Server) deleteBackup(ctx context.Context, text string) error {
	id, err := backups.ParseID(text)
	if err != nil {
		return nil //nolint:nilerr // no backup has that ID, and CSI calls that deleted
	}
	all, err := s.findBackups(ctx, id)
	if err != nil {
		return err
	}
	for _, b := range all {
		if group := b.Labels[v1alpha1.LabelGroup]; group != "" {
			return invalid("backup %s is part of group %s; delete the group", text, group)
		}
	}
	return s.deleteBackups(ctx, all...)
}

func (s *Server) deleteBackups(ctx context.Context, all ...v1alpha1.Backup) error {
	for _, b := range all {
		if err := s.opt.Client.Delete(ctx, &b, client.Preconditions{UID: &b.UID}); client.IgnoreNotFound(err) != nil {
			return fromAPI(err, "delete backup "+b.Name)
		}
	}
	return nil
}
