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

// findBackup returns the Backup of an ID, or nil. It prefers one that is not imported.
func (s *Server) findBackup(ctx context.Context, id backups.ID) (found *v1alpha1.Backup, err error) {
	all, err := s.listBackups(ctx, client.MatchingLabels{v1alpha1.LabelStore: id.Store, v1alpha1.LabelSeries: id.Series})
	for i := range all {
		if backups.IDOf(&all[i]) == id && (found == nil || found.Imported()) {
			found = &all[i]
		}
	}
	return found, err
}

// backup returns the Backup of an ID, which may still be uploading. If the cluster has none, it
// imports one: the operator then looks into the bucket.
func (s *Server) backup(ctx context.Context, text string) (*v1alpha1.Backup, error) {
	id, err := backups.ParseID(text)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	b, err := s.findBackup(ctx, id)
	if err == nil && b == nil {
		b = newBackup(fmt.Sprintf("imported-%.16x", sha256.Sum256([]byte(id.String()))), id)
		if _, err = s.store(ctx, id.Store); err == nil {
			err = s.createOrGetBackup(ctx, b)
		}
	}
	if err == nil && b.Imported() {
		err = s.awaitImport(ctx, b)
	}
	if err != nil {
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
	b, err := s.findBackup(ctx, id)
	switch {
	case b == nil:
		return err
	case b.Labels[v1alpha1.LabelGroup] != "":
		return invalid("backup %s is part of group %s; delete the group", text, b.Labels[v1alpha1.LabelGroup])
	}
	return s.deleteBackups(ctx, *b)
}

func (s *Server) deleteBackups(ctx context.Context, all ...v1alpha1.Backup) error {
	for _, b := range all {
		if err := s.opt.Client.Delete(ctx, &b, client.Preconditions{UID: &b.UID}); client.IgnoreNotFound(err) != nil {
			return fromAPI(err, "delete backup "+b.Name)
		}
	}
	return nil
}
