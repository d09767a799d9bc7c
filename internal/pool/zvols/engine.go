// Package zvols is the engine ZFS of a StoragePool: replicas on the ZFS of the node's kernel.
//
// The pool directory is the mount point of a dataset. It has the marker and the records as with
// the engine File, so a dataset that is not mounted is refused like a disk that is not. The file
// of an extent stays empty. Its content is a volume of pkg/store/zvol, in a child of the dataset
// that has the extent's name. A handle is a socket for one call on that volume, so a replica needs
// no privileges. docs/zfs.md has the table of failures.
package zvols

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/store/zvol"
)

// creationTime is how long a new extent may lack its volume, which its replica creates.
const creationTime = 2 * time.Minute

// Engine is safe for concurrent use.
type Engine struct {
	*ioc.FileEngine
	node   zvol.Node
	parent string // the dataset of the directory
	log    *slog.Logger

	used  atomic.Pointer[map[string]uint64] // by extent, as of the last refresh
	turns turns
	calls sync.WaitGroup
}

// Open opens a pool directory, as ioc.OpenFile does.
func Open(ctx context.Context, cfg ioc.FileConfig, node zvol.Node) (*Engine, error) {
	parent, err := findDataset(cfg.Dir)
	if err != nil {
		return nil, err
	}
	e := &Engine{node: node, parent: parent, log: logs.Of(cfg.Log, nil)}
	cfg.Zvols = e
	if _, err = e.refresh(); err == nil {
		e.FileEngine, err = ioc.OpenFile(ctx, cfg)
	}
	if err != nil {
		return nil, err
	}
	return e, nil
}

func (e *Engine) refresh() (map[string]uint64, error) {
	used, err := e.node.ListVolumes(e.parent)
	if err != nil {
		return nil, &ioc.Error{Code: ioc.CodeIO, Object: "dataset " + e.parent, Cause: err}
	}
	e.used.Store(&used)
	return used, nil
}

// Used implements ioc.Zvols.
func (e *Engine) Used(extent string) uint64 { return (*e.used.Load())[extent] }

func (e *Engine) dataset(name string, size uint64) zvol.Dataset {
	return zvol.Dataset{Node: e.node, Name: e.parent + "/" + name, MaxSize: size}
}

// Create implements ioc.Engine.
func (e *Engine) Create(ctx context.Context, name string, size uint64) (string, error) {
	if _, err := e.Open(ctx, name); errors.Is(err, ioc.ErrDamaged) {
		return "", &ioc.Error{Code: ioc.CodeExists, Object: fmt.Sprintf("extent %q", name), Cause: err}
	}
	if _, err := e.refresh(); err != nil {
		return "", err
	}
	_, err := e.FileEngine.Create(ctx, name, size)
	return name + ioc.ZvolSuffix, err
}

// Open implements ioc.Engine.
func (e *Engine) Open(ctx context.Context, name string) (ioc.Extent, error) {
	x, err := e.FileEngine.Open(ctx, name)
	if !errors.Is(err, ioc.ErrNotFound) && !errors.Is(err, ioc.ErrMissing) {
		x.Path, x.Access.Protocol = name+ioc.ZvolSuffix, ioc.Zvol
		return x, err
	}
	used, unknown := e.refresh()
	if _, exists := used[name]; exists {
		return x, &ioc.Error{Code: ioc.CodeDamaged, Object: fmt.Sprintf("extent %q", name),
			Detail: fmt.Sprintf("dataset %s/%s has its data, but its files in the directory extents are gone; restore them, or replace the replica", e.parent, name)}
	}
	if unknown != nil {
		return x, unknown
	}
	return x, err
}

// List implements ioc.Engine.
func (e *Engine) List(ctx context.Context) ([]ioc.Extent, error) {
	used, err := e.refresh()
	if err != nil {
		return nil, err
	}
	all, err := e.FileEngine.List(ctx)
	if err != nil {
		return nil, err
	}
	unrecorded := maps.Clone(used)
	for i, x := range all {
		if _, exists := used[x.Name]; !exists && x.Fault == ioc.CodeOK && time.Since(x.Created) > creationTime {
			all[i].Fault = ioc.CodeMissing
		}
		delete(unrecorded, x.Name)
	}
	for name, bytes := range unrecorded {
		all = append(all, ioc.Extent{Name: name, Allocated: bytes, Fault: ioc.CodeDamaged})
	}
	slices.SortFunc(all, func(a, b ioc.Extent) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// Delete implements ioc.Engine, except that it fails while a process has the volume open. The
// record goes last, so that an interrupted deletion is repeated.
func (e *Engine) Delete(ctx context.Context, name string) error {
	release, err := e.turns.take(ctx, name)
	if err != nil {
		return err
	}
	defer release()
	if _, err := e.FileEngine.Open(ctx, name); errors.Is(err, ioc.ErrInvalid) {
		return err
	}
	if _, err := e.Status(ctx); err != nil { // the directory may not be this pool's any more
		return err
	}
	if err := e.dataset(name, 0).Remove(ctx); err != nil {
		return &ioc.Error{Code: ioc.CodeIO, Object: fmt.Sprintf("extent %q", name),
			Detail: "cannot destroy its dataset; on the node, look for holds and clones of it, and for programs that have its devices open", Cause: err}
	}
	return e.FileEngine.Delete(ctx, name)
}

// Handle implements ioc.Private.
func (e *Engine) Handle(ctx context.Context, name string) (ioc.Extent, *os.File, error) {
	release, err := e.turns.take(ctx, name)
	if err != nil {
		return ioc.Extent{}, nil, err
	}
	x, err := e.Open(ctx, name)
	var fds [2]int
	if err == nil {
		fds, err = unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	}
	if err != nil {
		release()
		return ioc.Extent{}, nil, err
	}
	e.calls.Go(func() { // Close waits for it
		defer release()
		if err := e.dataset(name, x.Size).Serve(context.WithoutCancel(ctx), os.NewFile(uintptr(fds[0]), name)); err != nil {
			e.log.Warn("a call of a replica was not answered", "extent", name, "err", err)
		}
	})
	return x, os.NewFile(uintptr(fds[1]), name), nil
}

// Close waits for calls, and releases the directory. Replicas keep their devices.
func (e *Engine) Close() error {
	e.calls.Wait()
	return e.FileEngine.Close()
}
