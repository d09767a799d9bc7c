package volume

import (
	"context"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// neighbors are the other objects that decide whether a volume sleeps or starts. They belong to
// the cache, and must not be changed.
type neighbors struct {
	snapshots   []v1alpha1.Snapshot // of the volume
	awakeCopies []string            // Volumes that read from these now
	tasks       []*v1alpha1.Volume  // that are awake for a task
	starting    []*v1alpha1.Volume  // that are new, and have not served yet
	ahead       map[string]int      // by node: how many older volumes wait to start there
}

func (g gatherer) readNeighbors(ctx context.Context, s *State) error {
	if !s.Volume.MaySleep() {
		return nil
	}
	var snapshots v1alpha1.SnapshotList
	if err := g.cache.List(ctx, &snapshots, client.MatchingFields{indexVolume: s.Volume.Name}, client.UnsafeDisableDeepCopy); err != nil {
		return err
	}
	s.neighbors.snapshots = snapshots.Items
	for i := range snapshots.Items {
		for _, name := range snapshots.Items[i].Status.UsedBy {
			var reader v1alpha1.Volume
			if err := g.cache.Get(ctx, client.ObjectKey{Name: name}, &reader, client.UnsafeDisableDeepCopy); client.IgnoreNotFound(err) != nil {
				return err
			}
			if reader.Copying() && !reader.Status.Asleep() {
				s.neighbors.awakeCopies = append(s.neighbors.awakeCopies, name)
			}
		}
	}
	return nil
}

// sourceOfCopy is the Volume that a copy reads from, and which it therefore keeps awake.
func sourceOfCopy(_ context.Context, o client.Object) []reconcile.Request {
	v, ok := o.(*v1alpha1.Volume)
	if !ok || !v.Copying() || v.Status.Source == nil || v.Spec.Source.FromBackup() {
		return nil
	}
	return []reconcile.Request{{NamespacedName: client.ObjectKey{Name: v.Status.Source.Volume}}}
}
