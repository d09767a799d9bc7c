package poolnode

import (
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/pkg/ioc"
)

// findMissing names the extents of sleeping volumes that this place lacks or cannot open. No
// replica runs that would notice. Nothing is known of the extents on a disk that is not open.
func findMissing(at ioc.FileConfig, o observation, volumes []v1alpha1.Volume) (missing []string) {
	sound := map[string]bool{}
	for _, x := range o.extents {
		sound[x.Name] = sound[x.Name] || x.Fault == ioc.CodeOK
	}
	disks := v1alpha1.PoolNode{Disks: o.disks}
	for i := range volumes {
		v := &volumes[i]
		if !v.Status.Asleep() || v.Releasing() {
			continue
		}
		for _, r := range v.Status.Replicas {
			name := ioc.Replica{Volume: v.Name, ID: r.ID}.ExtentName()
			disk, _ := disks.Disk(r.Disk)
			visible := r.Disk == "" || disk.ID != "" && !disk.Lost() && disk.State != v1alpha1.DiskStarting
			if r.Node == at.Node && r.Pool == at.Pool && members.Votes(&v.Status, r) && visible && !sound[name] {
				missing = append(missing, name)
			}
		}
	}
	slices.Sort(missing)
	return missing[:min(len(missing), maxSearched)]
}
