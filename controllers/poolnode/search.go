package poolnode

import (
	"cmp"
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/ioc"
)

// maxSearched limits the Volumes that one report answers for, because all nodes share one
// object. The newest come first, so Volumes that wait for a person do not block others.
const maxSearched = 512

// searchExtents finds the extents that no Volume lists at this place. The Volumes must have
// been read before the extents.
func searchExtents(at ioc.FileConfig, o observation, volumes []v1alpha1.Volume) *v1alpha1.ExtentSearch {
	type place struct{ extent, disk string }
	listed := map[place]bool{}
	var unplaced []*v1alpha1.Volume
	for i, v := range volumes {
		if len(v.Status.Replicas) == 0 {
			unplaced = append(unplaced, &volumes[i])
		}
		for _, r := range v.Status.Replicas {
			if r.Node == at.Node && r.Pool == at.Pool {
				listed[place{ioc.Replica{Volume: v.Name, ID: r.ID}.ExtentName(), r.Disk}] = true
			}
		}
	}
	search := &v1alpha1.ExtentSearch{Volumes: newestKeys(unplaced), Missing: findMissing(at, o, volumes)}
	for _, x := range o.extents {
		if listed[place{x.Name, x.Disk}] {
			continue
		}
		of := replicaOf(x.Name)
		found := v1alpha1.UnlistedExtent{Volume: of.Volume, Replica: of.ID, Disk: x.Disk, Damaged: x.Fault != ioc.CodeOK}
		if !x.Created.IsZero() {
			found.Created = new(metav1.NewTime(x.Created.Truncate(time.Second))) // as the API stores it
		}
		search.Unlisted = append(search.Unlisted, found)
	}
	return search
}

func newestKeys(volumes []*v1alpha1.Volume) (keys []string) {
	slices.SortFunc(volumes, func(a, b *v1alpha1.Volume) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for _, v := range volumes[:min(len(volumes), maxSearched)] {
		keys = append(keys, v.SearchKey())
	}
	return keys
}

// requestSearch wakes the Agent for a Volume that waits for its report.
func (a *Agent) requestSearch(_ context.Context, o client.Object) []reconcile.Request {
	if v, ok := o.(*v1alpha1.Volume); !ok || !v.AwaitsSearch() {
		return nil
	}
	return []reconcile.Request{{NamespacedName: client.ObjectKey{Name: a.Base.Pool}}}
}
