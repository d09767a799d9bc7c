package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/target"
)

// rollBack does what status.rollback asks for. After an error it must be called again.
func (v *Volume) rollBack(ctx context.Context, t target.Past) error {
	// This waits until the target serves. From then on no other one can end a rollback, so
	// the request that is read next is not one that a host has written after.
	all, err := t.Snapshots(ctx)
	if err != nil {
		return err
	}
	obj, err := v.read(ctx)
	if err != nil || !obj.RollingBack() {
		return err
	}
	asked := *obj.Status.Rollback
	failed, err := rollBackTo(ctx, t, obj, all)
	if err != nil {
		return fmt.Errorf("roll back to snapshot %s: %w", asked.Snapshot, err)
	}
	v.mu.Lock()
	holder := v.holder
	v.mu.Unlock()
	return v.update(ctx, func(obj *v1alpha1.Volume) error {
		if obj.Status.Holder != holder || !ptr.Equal(obj.Status.Rollback, &asked) {
			return errors.New("the target or the request has changed during the rollback")
		}
		obj.Status.Rollback.Ended, obj.Status.Rollback.Failed = true, cut(failed)
		return nil
	})
}

// rollBackTo returns as failed what another try would not change.
func rollBackTo(ctx context.Context, t target.Past, obj *v1alpha1.Volume, all []target.Snapshot) (failed string, err error) {
	i := slices.IndexFunc(all, func(s target.Snapshot) bool { return s.Name == obj.Status.Rollback.UID })
	switch {
	case obj.InUse():
		return "the volume is in use, and nothing was changed; stop its pods first", nil
	case i < 0:
		return "the volume does not have the snapshot, and nothing was changed; choose another one", nil
	}
	err = t.RollBack(ctx, all[i].SnapshotInfo)
	if errors.Is(err, block.ErrMedium) {
		return fmt.Sprintf("the volume is rolled back only in part; roll it back to another snapshot before it is used: %v", err), nil
	}
	return "", err
}
