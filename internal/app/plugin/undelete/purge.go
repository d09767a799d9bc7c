package undelete

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// Purge deletes a volume that is in the bin. It does not wait until the extents are gone.
func Purge(ctx context.Context, c client.Client, listed *v1alpha1.Volume) error {
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		v, pvs, err := read(ctx, c, listed.Name, listed.UID)
		if err != nil {
			return err
		}
		if !bin.Holds(v) {
			return errors.New("it is being brought back, or has been; finish that with kubectl cask undelete, and delete the claim again")
		}
		if i := slices.IndexFunc(pvs, bin.KeepsData); i >= 0 {
			return fmt.Errorf("PersistentVolume %s uses it; delete that first, or run kubectl cask undelete", pvs[i].Name)
		}
		return client.IgnoreNotFound(c.Delete(ctx, v, client.Preconditions{UID: &v.UID, ResourceVersion: &v.ResourceVersion}))
	})
	if err != nil && !errors.Is(err, ErrPurged) {
		return fmt.Errorf("volume %s is not purged: %w", listed.Name, err)
	}
	return nil
}

// CountSnapshots returns the number of snapshots of each volume. They keep its data after a purge.
func CountSnapshots(ctx context.Context, c client.Reader) (map[string]int, error) {
	var all v1alpha1.SnapshotList
	if err := c.List(ctx, &all); err != nil {
		return nil, fmt.Errorf("list Snapshots: %w", err)
	}
	counts := map[string]int{}
	for _, x := range all.Items {
		counts[x.Spec.Volume]++
	}
	return counts, nil
}
