package poolnode

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/causes"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/pkg/ioc"
)

// AnnotationReplaceDisk on a StoragePool lists, separated by commas, the pool
// IDs of disks that are permanently lost: where one of them is recorded, an empty
// directory is accepted in its place. The name of a node in the list accepts an
// empty directory there when no ID is recorded though Volumes have replicas on
// it.
const AnnotationReplaceDisk = v1alpha1.AnnotationReplaceDisk

// Reasons of a node's entry.
const (
	ReasonReady     = "Ready"
	ReasonFaulty    = "FaultyExtents"
	ReasonOrphans   = "OrphanedExtents"
	ReasonLowSpace  = "LowSpace"
	ReasonShared    = "SharedFileSystem"
	ReasonDirectory = "WrongDirectory"
	ReasonBusy      = "DirectoryInUse"
	ReasonTooNew    = "NewerFormat"
	ReasonStarting  = "Starting"
	ReasonIO        = "InputOutputError"
	ReasonNoSpace   = "NoSpace"
	ReasonNoDisks   = "NoDisks"
	ReasonDiskLost  = "DiskLost"
)

// buildFileConfig derives the settings for opening the directory from the StoragePool and the
// Volumes.
func buildFileConfig(base ioc.FileConfig, pool *v1alpha1.StoragePool, volumes []v1alpha1.Volume) ioc.FileConfig {
	cfg := base
	cfg.Limits, cfg.FormerNodes = readLimits(pool), strings.Join(pool.FormerNames(base.Node), ",")
	recorded := findNodeEntry(pool, base.Node).PoolID
	switch {
	case pool.GivenUp(recorded), pool.Spec.Devices != nil: // with devices it has no data
		cfg.FirstUse = true
	case recorded != "":
		cfg.ExpectID = recorded
	default:
		cfg.FirstUse = !hasReplica(volumes, base) || pool.GivenUp(base.Node)
	}
	return cfg
}

func readLimits(pool *v1alpha1.StoragePool) ioc.Limits {
	l := ioc.DefaultLimits
	if p := pool.Spec.ReservePercent; p != nil && *p >= 0 {
		l.ReservePercent = uint32(*p)
	}
	if p := pool.Spec.OvercommitPercent; p != nil && *p >= 0 {
		l.OvercommitPercent = uint32(*p)
	}
	return l
}

// findNodeEntry returns the node's entry, empty when there is none.
func findNodeEntry(pool *v1alpha1.StoragePool, node string) v1alpha1.PoolNode {
	for _, n := range pool.Status.Nodes {
		if n.Name == node {
			return n
		}
	}
	return v1alpha1.PoolNode{}
}

func hasReplica(volumes []v1alpha1.Volume, at ioc.FileConfig) bool {
	return slices.ContainsFunc(volumes, func(v v1alpha1.Volume) bool {
		return slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool {
			return r.Node == at.Node && r.Pool == at.Pool && !r.Released
		})
	})
}

// observation is the current state of the directory.
type observation struct {
	status  ioc.Status
	extents []ioc.Extent
	disks   *[]v1alpha1.PoolDisk // of a pool of devices; the last report when there is a problem
	problem error                // why it cannot be used; the rest is then empty
	shared  bool                 // the data is on the kubelet's file system
}

// buildNodeEntry returns the entry to report. It keeps the recorded pool ID if the directory could
// not be opened, because that ID identifies the right disk.
func buildNodeEntry(cfg ioc.FileConfig, recordedID string, o observation, volumes []v1alpha1.Volume) v1alpha1.PoolNode {
	n := v1alpha1.PoolNode{Name: cfg.Node, PoolID: recordedID, Handles: true, Disks: o.disks}
	if o.problem != nil {
		n.Reason, n.Message = reasonOf(ioc.CodeOf(o.problem)), o.problem.Error()
		return n
	}
	n.Ready, n.PoolID, n.Extents = true, o.status.PoolID, int32(o.status.Extents)
	n.Capacity, n.Free = toQuantity(o.status.Capacity), toQuantity(o.status.Free)
	n.Promised, n.Available = toQuantity(o.status.Promised), toQuantity(o.status.Available)
	if o.disks != nil {
		cfg.Dir = "<disk>"
	}
	n.Search = searchExtents(cfg, o, volumes)
	n.Reason, n.Message = findWarning(cfg, o, n.Search.Unlisted)
	return addDiskProblems(n)
}

// findWarning returns the reason and message for a directory that works.
func findWarning(cfg ioc.FileConfig, o observation, unlisted []v1alpha1.UnlistedExtent) (reason, message string) {
	var faulty, orphans []string
	for _, x := range o.extents {
		if x.Fault != ioc.CodeOK {
			faulty = append(faulty, x.Name+" ("+x.Fault.Error()+")")
		}
	}
	for _, x := range unlisted {
		orphans = append(orphans, ioc.Replica{Volume: x.Volume, ID: x.Replica}.ExtentName())
	}
	switch {
	case isFull(toQuantity(o.status.Capacity), toQuantity(o.status.Free)):
		return ReasonLowSpace, fmt.Sprintf("the file system of %s is full, and its replicas cannot write; free up space or enlarge it", cfg.Dir)
	case len(faulty) > 0:
		return ReasonFaulty, fmt.Sprintf("%d extents are damaged and their replicas must be rebuilt: %s", len(faulty), joinFirstNames(faulty))
	case o.status.Free < o.status.Capacity/100*uint64(cfg.Limits.ReservePercent):
		return ReasonLowSpace, fmt.Sprintf("less than the reserve of %d%% is free in %s; free up space or add nodes to the pool",
			cfg.Limits.ReservePercent, cfg.Dir)
	case len(orphans) > 0:
		return ReasonOrphans, fmt.Sprintf("%d extents belong to no Volume and are kept: %s; to get their data back, run kubectl cask recover; once you are sure that they are not needed, %s",
			len(orphans), joinFirstNames(orphans), adviseOnRemoval(cfg.Dir, o.status.Engine))
	case o.shared && cfg.Limits.ReservePercent < sharedReservePercent:
		return ReasonShared, describeSharedFileSystem(cfg)
	}
	return ReasonReady, ""
}

func adviseOnRemoval(dir, engine string) string {
	advice := "delete their files in " + dir + "/extents"
	if strings.EqualFold(engine, v1alpha1.EngineZFS) {
		advice += ", and destroy their datasets with zfs destroy -r"
	}
	return advice
}

func isFull(capacity, free resource.Quantity) bool {
	return causes.Full(capacity.Value(), free.Value())
}

func replicaOf(extent string) ioc.Replica {
	cut := max(strings.LastIndexByte(extent, '-'), 0)
	return ioc.Replica{Volume: extent[:cut], ID: strings.TrimPrefix(extent[cut:], "-")}
}

func joinFirstNames(names []string) string {
	if len(names) > 3 {
		return strings.Join(names[:3], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

func toQuantity(n uint64) resource.Quantity {
	return *resource.NewQuantity(int64(min(n, 1<<63-1)), resource.BinarySI)
}

func reasonOf(c ioc.Code) string {
	switch c {
	case ioc.CodeForeign:
		return ReasonDirectory
	case ioc.CodeBusy:
		return ReasonBusy
	case ioc.CodeTooNew:
		return ReasonTooNew
	case ioc.CodeUnavailable:
		return ReasonStarting
	case ioc.CodeNoSpace:
		return ReasonNoSpace
	}
	return ReasonIO
}

// worthReporting limits status writes to real changes. Free space counts as changed when it has
// moved by more than 1% of the capacity. So does the capacity, which varies on ZFS.
func worthReporting(old, now v1alpha1.PoolNode) bool {
	same := old.Name == now.Name && old.Ready == now.Ready && old.Handles == now.Handles && old.PoolID == now.PoolID &&
		old.Reason == now.Reason && old.Message == now.Message && old.Extents == now.Extents &&
		old.Promised.Equal(now.Promised) && equality.Semantic.DeepEqual(old.Search, now.Search)
	step := now.Capacity.Value() / 100
	return !same || !slices.EqualFunc(old.AllDisks(), now.AllDisks(), isDiskUnchanged) ||
		max(distance(old.Capacity, now.Capacity), distance(old.Free, now.Free), distance(old.Available, now.Available)) > step
}

func distance(a, b resource.Quantity) int64 {
	d := a.Value() - b.Value()
	return max(d, -d)
}

// toRelease lists the replicas whose extents this node and pool must delete
// now, and those it has released before.
func toRelease(v *v1alpha1.Volume, at ioc.FileConfig) (now, before []string) {
	for _, r := range v.Status.Replicas {
		switch {
		case r.Node != at.Node || r.Pool != at.Pool:
		case r.Released:
			before = append(before, r.ID)
		case v.Releasing() || r.Releasing && members.Left(&v.Status, r):
			now = append(now, r.ID)
		}
	}
	return now, before
}
