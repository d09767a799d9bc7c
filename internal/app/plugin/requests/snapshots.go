package requests

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const pollInterval = 200 * time.Millisecond

// rollbackStartsWithin covers a target that moves to another node, and clocks that differ a little.
const rollbackStartsWithin = 15 * time.Minute

// RollBack gives a volume that is not in use the content of one of its snapshots.
func RollBack(ctx context.Context, c client.Client, volume string, to *v1alpha1.Snapshot) error {
	if to.Spec.Volume != volume {
		return fmt.Errorf("the snapshot is of volume %s, not of %s; restore it to a new claim instead", to.Spec.Volume, volume)
	}
	v := &v1alpha1.Volume{}
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		if err := c.Get(ctx, client.ObjectKey{Name: volume}, v); err != nil {
			return err
		}
		switch {
		case v.InUse() && v.Spec.Share && v.Spec.IsOpen():
			return fmt.Errorf("volume %s is a share that is open to machines outside the cluster; unmount it there, remove nfsAllow and smbSecret "+
				"from the Volume's spec, stop the pods that use it, and wait until the share's pod is gone", volume)
		case v.InUse() && v.Spec.Share:
			return fmt.Errorf("volume %s is a share that is in use; stop its pods on all nodes, and wait until the share's pod is gone", volume)
		case v.InUse():
			return fmt.Errorf("volume %s is in use, or open to initiators; stop its pods and wait until it is detached", volume)
		case v.RollingBack() && v.Status.Rollback.UID != to.StoredName():
			return fmt.Errorf("volume %s is being rolled back to snapshot %s; wait for that", volume, v.Status.Rollback.Snapshot)
		}
		if v.Mixed() && v.NotWholeReason() == "" { // the record that is replaced may be the only trace of that
			meta.SetStatusCondition(&v.Status.Conditions, v.MixedCondition(v1alpha1.ReasonMixedContent))
		}
		v.Status.Rollback = &v1alpha1.VolumeRollback{Snapshot: to.Name, UID: to.StoredName(),
			StartDeadline: time.Now().Add(rollbackStartsWithin).UTC().Format(time.RFC3339)}
		return c.Status().Update(ctx, v)
	})
	if err == nil {
		err = await(ctx, c, v, func() bool { return !v.RollingBack() })
	}
	switch r := v.Status.Rollback; {
	case err != nil:
		return err
	case r == nil || r.UID != to.StoredName():
		return fmt.Errorf("the request was replaced or removed in volume %s; finish any upgrade of Cask, and try again", volume)
	case r.Failed != "" && v.Mixed():
		return fmt.Errorf("volume %s: %s; it may have a mixture of old and new content; %s", volume, r.Failed, v.MixedRemedy())
	case r.Failed != "":
		return fmt.Errorf("volume %s: %s", volume, r.Failed)
	}
	return nil
}

// AcceptMixed makes a volume usable with the content that a failed rollback has left.
func AcceptMixed(ctx context.Context, c client.Client, volume string) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		v := &v1alpha1.Volume{}
		if err := c.Get(ctx, client.ObjectKey{Name: volume}, v); err != nil {
			return err
		}
		switch {
		case v.RollingBack():
			return fmt.Errorf("volume %s is being rolled back to snapshot %s; wait for that", volume, v.Status.Rollback.Snapshot)
		case !v.Mixed():
			return fmt.Errorf("volume %s has no mixed content, so there is nothing to accept; see cask explain", volume)
		}
		v.AcceptMixed()
		return c.Status().Update(ctx, v)
	})
}

// Difference returns the bytes that changed between two snapshots of a volume.
func Difference(ctx context.Context, c client.Client, a, b *v1alpha1.Snapshot) (int64, error) {
	if a.Spec.Volume != b.Spec.Volume {
		return 0, fmt.Errorf("the snapshots are of the volumes %s and %s; name two of one volume", a.Spec.Volume, b.Spec.Volume)
	}
	if a.Status.Seq > b.Status.Seq {
		a, b = b, a
	}
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:"%d"}}}`, v1alpha1.AnnotationCompare, a.Status.Seq)
	if err := c.Patch(ctx, b, client.RawPatch(types.MergePatchType, patch)); err != nil {
		return 0, err
	}
	if err := await(ctx, c, b, func() bool { return b.Status.Difference != nil && b.Status.Difference.Since == a.Status.Seq }); err != nil {
		return 0, err
	}
	return b.Status.Difference.Bytes, nil
}

func await(ctx context.Context, c client.Client, o client.Object, done func() bool) error {
	key := client.ObjectKeyFromObject(o)
	err := wait.PollUntilContextCancel(ctx, pollInterval, false, func(ctx context.Context) (bool, error) {
		err := c.Get(ctx, key, o)
		return err == nil && done(), err
	})
	if err != nil {
		return fmt.Errorf("%s has no result yet, and its target is still working on it; see cask explain: %w", key.Name, err)
	}
	return nil
}
