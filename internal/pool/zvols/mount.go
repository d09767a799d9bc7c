package zvols

import (
	"github.com/moby/sys/mountinfo"

	"github.com/cask-storage/cask/pkg/ioc"
)

// findDataset returns the dataset that is mounted at dir.
func findDataset(dir string) (string, error) {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return m.Mountpoint != dir, false })
	if err != nil {
		return "", &ioc.Error{Code: ioc.CodeIO, Object: "pool directory " + dir, Cause: err}
	}
	return datasetOnTop(dir, mounts)
}

// datasetOnTop refuses a directory inside a dataset: volumes would become children of the node's
// root file system, and be rolled back with it.
func datasetOnTop(dir string, mounts []*mountinfo.Info) (string, error) {
	covered := map[int]bool{}
	for _, m := range mounts {
		covered[m.Parent] = true
	}
	for _, m := range mounts {
		if !covered[m.ID] && m.FSType == "zfs" && m.Root == "/" {
			return m.Source, nil
		}
	}
	return "", &ioc.Error{Code: ioc.CodeForeign, Object: "pool directory " + dir,
		Detail: "no dataset of ZFS is mounted at spec.directory on this node; run zpool import and zfs mount, " +
			"or for a new pool zfs create -o mountpoint=DIRECTORY ZPOOL/cask, or leave the node out with nodeSelector"}
}
