package poolnode

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/pool/blockdev"
	"github.com/cask-storage/cask/internal/pool/disks"
	"github.com/cask-storage/cask/internal/pool/qsd"
	"github.com/cask-storage/cask/internal/pool/spdk"
	"github.com/cask-storage/cask/internal/pool/zvols"
	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/store/zvol"
)

// stack is the engine that a StoragePool asks for, and its parts. Those that it does not need
// are nil.
type stack struct {
	ioc.PrivateEngine
	directory directory
	disks     *disks.Pool
	daemons   *qsd.Engine
	poll      *atomic.Bool

	formerNodes atomic.Pointer[string] // set by observe, before a disk is opened
}

// directory is an open pool directory.
type directory interface {
	ioc.PrivateEngine
	SetLimits(ioc.Limits)
	Close() error
}

// nodeRoot is the root directory of the node, for a pod in its PID namespace.
const nodeRoot = "/proc/1/root"

func openDirectory(ctx context.Context, cfg ioc.FileConfig, engine string) (directory, error) {
	if engine == v1alpha1.EngineZFS {
		return zvols.Open(ctx, cfg, zvol.Node{Root: nodeRoot})
	}
	return ioc.OpenFile(ctx, cfg)
}

// buildStack puts mounts and sockets in the temporary directory, which the pod shares with SPDK.
func (a *Agent) buildStack(directory directory, spec v1alpha1.StoragePoolSpec) *stack {
	s := &stack{PrivateEngine: directory, directory: directory}
	files := a.Base
	files.Dir = filepath.Join(os.TempDir(), "disks")
	var format disks.Format = disks.XFS{Files: files, FormerNodes: func() string { return *s.formerNodes.Load() }}
	if spec.SPDK != nil {
		target := &spdk.Target{Dir: os.TempDir(), SCSI: spec.SPDK.Protocol == "scsi"}
		format, s.poll = target, &target.Poll
	}
	if spec.Devices != nil {
		s.disks = disks.New(disks.Config{Home: directory, Format: format, Links: blockdev.Links, Where: a.diskOf,
			Retry: 30 * time.Second, Wait: 3 * time.Second, Stuck: 2 * time.Minute, Log: logs.Of(files.Log, nil)})
		s.PrivateEngine = s.disks
	}
	if spec.Engine == v1alpha1.EngineVhostUser {
		s.daemons = &qsd.Engine{PrivateEngine: s.PrivateEngine, User: files.Owner}
		s.PrivateEngine, s.poll = s.daemons, &s.daemons.Poll
	}
	return s
}

// observe applies the desired state, and reads the status of the disks and extents.
func (s *stack) observe(ctx context.Context, t disks.Desired) observation {
	o := observation{disks: t.Before.Disks}
	s.directory.SetLimits(t.Limits)
	s.formerNodes.Store(new(strings.Join(t.Pool.FormerNames(t.Before.Name), ",")))
	if s.poll != nil {
		s.poll.Store(t.Pool.Spec.Polling)
	}
	if s.disks != nil && t.Pool.Spec.Devices != nil { // the pool may be a new one of the same name
		var all []v1alpha1.PoolDisk
		if all, o.problem = s.disks.Refresh(ctx, t); o.problem != nil {
			return o
		}
		o.disks = new(append([]v1alpha1.PoolDisk{}, all...))
	}
	if o.status, o.problem = s.Status(ctx); o.problem == nil {
		o.extents, o.problem = s.List(ctx)
	}
	return o
}

// Release implements ioc.Releaser.
func (s *stack) Release(ctx context.Context, name string, size uint64) (ioc.Extent, error) {
	return ioc.Release(ctx, s.PrivateEngine, name, size)
}

func (s *stack) Close() error {
	if s.daemons != nil {
		s.daemons.Close()
	}
	if s.disks != nil {
		s.disks.Close()
	}
	return s.directory.Close()
}
