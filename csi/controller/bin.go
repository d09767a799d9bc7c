package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// applySkipBin follows v1alpha1.AnnotationSkipBin. It is read now, because a claim is gone when its
// volume is deleted.
func (s *Server) applySkipBin(ctx context.Context, w *wanted) error {
	if w.spec.KeepDeleted == nil || w.claim.name == "" {
		return nil
	}
	var pvc corev1.PersistentVolumeClaim
	err := s.opt.Client.Get(ctx, client.ObjectKey{Namespace: w.claim.namespace, Name: w.claim.name}, &pvc)
	if err != nil {
		return keepPending(fromAPI(client.IgnoreNotFound(err), "get the claim "+w.claim.String()))
	}
	skip, err := bin.Skips(&pvc)
	if err != nil {
		return invalid("%v", err)
	}
	if skip {
		w.spec.KeepDeleted = nil
	}
	return nil
}

// moveToBin is DeleteVolume for a volume with keepDeleted. The update fails if the volume has been
// attached or undeleted since it was read.
func (s *Server) moveToBin(ctx context.Context, v *v1alpha1.Volume) error {
	var all corev1.PersistentVolumeList
	if err := s.opt.Client.List(ctx, &all); err != nil {
		return fromAPI(err, "delete volume "+v.Name)
	}
	var released *corev1.PersistentVolume
	for _, p := range pv.Of(all.Items, v.Name) {
		if bin.KeepsData(p) {
			return status.Errorf(codes.FailedPrecondition, "volume %s is kept: PersistentVolume %s is in use or has the reclaim policy Retain; delete that one first", v.Name, p.Name)
		}
		released = &p
	}
	bin.Put(v, released, time.Now())
	if err := s.opt.Client.Update(ctx, v); err != nil {
		return fromAPI(client.IgnoreNotFound(err), "move volume "+v.Name+" to the recycle bin")
	}
	s.opt.Log.Info("moved to the recycle bin", "volume", v.Name, "claim", v.Spec.Claim, "keepDeleted", v.Spec.KeepDeleted.Duration)
	return nil
}

// maxAgeOfBinSpace lets one listing serve the calls of GetCapacity for all nodes and classes.
const maxAgeOfBinSpace = 5 * time.Second

type place struct{ pool, node, disk string }

// binSpace remembers the bytes that the operator can free for a new volume. The zero value is ready.
type binSpace struct {
	mu    sync.Mutex
	read  time.Time
	bytes map[place]int64 // replaced, never changed
}

func (b *binSpace) get(ctx context.Context, c client.Reader) (map[place]int64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.read) < maxAgeOfBinSpace {
		return b.bytes, nil
	}
	volumes, err := listPurgeable(ctx, c)
	if err != nil {
		return nil, fromAPI(err, "list the recycle bin")
	}
	b.read, b.bytes = time.Now(), map[place]int64{}
	for _, v := range volumes {
		for _, r := range v.Status.Replicas {
			if !r.Released {
				b.bytes[place{r.Pool, r.Node, r.Disk}] += max(placement.BaseExtent(&v), r.ReservedBytes)
			}
		}
	}
	return b.bytes, nil
}

// listPurgeable returns the volumes in the bin that no snapshot keeps.
func listPurgeable(ctx context.Context, c client.Reader) ([]v1alpha1.Volume, error) {
	var all v1alpha1.VolumeList
	if err := c.List(ctx, &all); err != nil {
		return nil, err
	}
	volumes := slices.DeleteFunc(all.Items, func(v v1alpha1.Volume) bool { return !bin.CanExpire(&v) })
	if len(volumes) == 0 {
		return nil, nil
	}
	var snapshots v1alpha1.SnapshotList
	if err := c.List(ctx, &snapshots); err != nil {
		return nil, err
	}
	kept := map[string]bool{}
	for _, x := range snapshots.Items {
		kept[x.Spec.Volume] = true
	}
	return slices.DeleteFunc(volumes, func(v v1alpha1.Volume) bool { return kept[v.Name] }), nil
}

// addBinSpace counts the space of the recycle bin as available. Otherwise the scheduler would never
// ask for the volume that makes the operator purge.
func (s *Server) addBinSpace(ctx context.Context, pools []v1alpha1.StoragePool) error {
	space, err := s.binSpace.get(ctx, s.opt.Client)
	for _, pool := range pools {
		for i, n := range pool.Status.Nodes {
			most := n.Available.Value()
			for _, disk := range listOpenDisks(&pool, n) {
				if on := n.On(disk); bin.GainsFromPurge(on) {
					most = max(most, on.Available.Value()+space[place{pool.Name, n.Name, disk}])
				}
			}
			pool.Status.Nodes[i].Available = *resource.NewQuantity(most, resource.BinarySI)
		}
	}
	return err
}

// listOpenDisks returns the IDs of the disks that take replicas. A directory is the disk "".
func listOpenDisks(pool *v1alpha1.StoragePool, n v1alpha1.PoolNode) (ids []string) {
	if pool.Spec.Devices == nil {
		return []string{""}
	}
	for _, d := range n.AllDisks() {
		if d.Open() && !pool.Evacuates(n.Name, d.ID) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}
