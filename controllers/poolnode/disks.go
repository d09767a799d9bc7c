package poolnode

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/pool/disks"
	"github.com/cask-storage/cask/pkg/ioc"
)

// desiredDisks gathers the desired state of a node's disks from the cluster's objects.
func desiredDisks(pool *v1alpha1.StoragePool, node string, volumes []v1alpha1.Volume) disks.Desired {
	t := disks.Desired{Pool: pool, Before: findNodeEntry(pool, node), Limits: readLimits(pool)}
	t.Before.Name = node
	for _, v := range volumes {
		for _, r := range v.Status.Replicas {
			if r.Node == node && r.Pool == pool.Name && !r.Released {
				t.Used = append(t.Used, r.Disk)
			}
		}
	}
	return t
}

// addDiskProblems sets the reason and message of an entry whose disks have a problem.
func addDiskProblems(n v1alpha1.PoolNode) v1alpha1.PoolNode {
	all := n.AllDisks()
	if n.Disks != nil && !slices.ContainsFunc(all, v1alpha1.PoolDisk.Works) {
		n.Ready, n.Reason = false, ReasonNoDisks
		n.Message = "no disk is ready; kubectl cask pools shows the devices that spec.devices selects, and why they are not used"
	}
	if i := slices.IndexFunc(all, v1alpha1.PoolDisk.Lost); i >= 0 {
		n.Reason, n.Message = ReasonDiskLost, fmt.Sprintf("disk %s is %s", all[i].ID, all[i].State)
	}
	return n
}

// isDiskUnchanged applies the rule of worthReporting to one disk.
func isDiskUnchanged(old, now v1alpha1.PoolDisk) bool {
	if isFull(old.Capacity, old.Free) != isFull(now.Capacity, now.Free) {
		return false
	}
	moved := max(distance(old.Free, now.Free), distance(old.Available, now.Available))
	old.Free, old.Available = now.Free, now.Available
	return moved <= now.Capacity.Value()/100 && equality.Semantic.DeepEqual(old, now)
}

// recordDiskEvents emits an event for each disk whose state has changed.
func (a *Agent) recordDiskEvents(pool *v1alpha1.StoragePool, old, now v1alpha1.PoolNode) {
	for _, d := range now.AllDisks() {
		if slices.ContainsFunc(old.AllDisks(), func(o v1alpha1.PoolDisk) bool {
			return o.Device == d.Device && o.State == d.State && o.Reason == d.Reason && (o.Message == "") == (d.Message == "")
		}) {
			continue
		}
		kind := corev1.EventTypeWarning
		if d.Reason == "" && d.Message == "" {
			kind = corev1.EventTypeNormal
		}
		a.Events.Eventf(pool, kind, "Disk"+d.State, "node %s: %s: %s", now.Name, d.Device, cmp.Or(d.Message, d.State))
	}
}

// diskOf is disks.Config.Where. It reads the cache, which works without the API server.
func (a *Agent) diskOf(ctx context.Context, extent string) (string, error) {
	var v v1alpha1.Volume
	of := replicaOf(extent)
	err := a.Client.Get(ctx, client.ObjectKey{Name: of.Volume}, &v)
	for _, r := range v.Status.Replicas {
		if r.ID == of.ID {
			return r.Disk, nil
		}
	}
	if client.IgnoreNotFound(err) == nil {
		err = disks.ErrUnlisted
	}
	return "", &ioc.Error{Code: ioc.CodeUnavailable, Object: fmt.Sprintf("extent %q", extent), Detail: "no Volume has it", Cause: err}
}
