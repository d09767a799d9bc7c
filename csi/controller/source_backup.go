package controller

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/pkg/target"
)

// sourceFromBackup makes a backup the source of the new volume.
func (s *Server) sourceFromBackup(ctx context.Context, text string, w *wanted) error {
	id, err := backups.ParseID(text)
	if err != nil {
		return invalid("volume %s: %v", w.csiName, err)
	}
	var have v1alpha1.Volume // of an earlier call; the store may be away by now
	switch err := s.get(ctx, w.name, &have); {
	case err == nil && sourceOf(have.Spec) == id.String():
		return w.setSource(*have.Spec.Source)
	case err != nil && status.Code(err) != codes.NotFound:
		return err
	}
	store, err := s.store(ctx, id.Store)
	if err != nil {
		return err
	}
	if err := backups.CheckNamespace(store, w.claim.namespace); err != nil {
		return status.Error(codes.PermissionDenied, err.Error())
	}
	if store.Spec.IdentitySecret == "" {
		return status.Errorf(codes.FailedPrecondition, "BackupStore %s has no private key, which a restore needs; put it into a Secret in namespace %s, "+
			"under the key %s, and name that Secret in spec.identitySecret", store.Name, s.opt.Namespace, v1alpha1.KeyIdentity)
	}
	b, err := s.readyBackup(ctx, id.String())
	if err != nil {
		return err
	}
	return w.setSource(v1alpha1.VolumeSource{Snapshot: id.String(), Size: *b.Status.Size})
}

// awaitBackupOpened waits until the target of a restored volume has reached its backup. With a
// wrong key the claim then stays pending and has an event. If it were bound, its pod would hang in
// the first read.
func (s *Server) awaitBackupOpened(ctx context.Context, w wanted, v *v1alpha1.Volume) error {
	if v.RestoresFrom() == "" {
		return nil
	}
	var c *metav1.Condition
	err := poll(ctx, 2*s.opt.PlacementTimeout, func() time.Duration { return 2 * s.opt.PollInterval }, func(ctx context.Context) (bool, error) {
		var now v1alpha1.Volume
		if err := s.get(ctx, w.name, &now); err != nil {
			return false, err
		}
		*v, c = now, meta.FindStatusCondition(now.Status.Conditions, v1alpha1.ConditionSource)
		return c != nil || !v.Copying(), nil
	})
	if err != nil && !errors.Is(err, errNotYet) {
		return keepPending(err)
	}
	if !v.Copying() || c != nil && (c.Status == metav1.ConditionTrue || c.Reason == target.ReasonSourceDamaged) {
		return nil
	}
	if gone, _ := s.claimGone(ctx, w.claim); gone { // a final answer; the operator deletes the volume
		return status.Errorf(codes.NotFound, "claim %s was deleted before volume %s could read its backup", w.claim, w.name)
	}
	return status.Errorf(codes.Unavailable, "volume %s waits for its backup: %s", w.name, whyNotOpened(v, c))
}

// whyNotOpened prefers the state of the pods while nothing answers.
func whyNotOpened(v *v1alpha1.Volume, source *metav1.Condition) string {
	pods := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPodsReady)
	switch {
	case pods != nil && pods.Status == metav1.ConditionFalse && (source == nil || source.Reason == target.ReasonSourceUnreachable):
		return pods.Reason + ": " + pods.Message
	case source != nil:
		return source.Reason + ": " + source.Message
	}
	return "its target has not reported yet; see kubectl cask explain " + v.Name
}
