//go:build linux

package fusefs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/cask-storage/cask/internal/share/nfs"
)

const (
	// Patience is longer than a failover, so that signals interrupt nothing during one.
	Patience = 2 * time.Minute

	commitInterval = 5 * time.Second
	leaveTimeout   = 3 * time.Second
)

// Options say what to mount.
type Options struct {
	Dial  func(context.Context) (net.Conn, error)
	Owner string // see nfs.Options
	// Patience replaces the constant of that name, if it is not zero.
	Patience time.Duration
	Log      *slog.Logger
}

// FS is a mounted share.
type FS struct {
	fuse.RawFileSystem
	client *nfs.Client
	kernel *kernel
	log    *slog.Logger
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	kept   atomic.Int64 // bytes of all nodes

	mu       sync.Mutex
	nodes    map[uint64]*node
	byHandle map[nfs.Handle]*node
	files    map[uint64]*file
	lastID   uint64
}

// Connect reaches the server, within connecting. The file system lasts until life ends or Serve returns.
func Connect(life, connecting context.Context, o Options) (*FS, error) {
	f := &FS{RawFileSystem: fuse.NewDefaultRawFileSystem(), log: o.Log,
		nodes: map[uint64]*node{}, byHandle: map[nfs.Handle]*node{}, files: map[uint64]*file{}}
	f.ctx, f.cancel = context.WithCancel(life)
	f.kernel = newKernel(f, o.Patience)
	f.client = nfs.New(f.ctx, nfs.Options{Dial: o.Dial, Owner: o.Owner, Reclaim: f.reclaim, Log: o.Log})
	f.tasks.Go(f.client.KeepLease) // ends with f.ctx
	stop := context.AfterFunc(connecting, f.cancel)
	var root found
	err := f.client.Run(append([]nfs.Op{nfs.PutRoot()}, root.ops()...)...)
	if !stop() || err != nil {
		f.Close()
		return nil, fmt.Errorf("read the root of the share: %w", errors.Join(err, connecting.Err()))
	}
	f.remember(root) // the first ID is that of FUSE's root
	return f, nil
}

// Serve answers on a FUSE connection, which it closes. After the last unmount it waits until all
// writes are committed.
func (f *FS) Serve(conn *os.File) {
	f.tasks.Go(f.commitRegularly) // ends with f.ctx
	f.kernel.serve(f.ctx, conn)
	f.commitAll()
	f.Close()
}

// Close says goodbye to the server if that answers soon, and ends everything.
func (f *FS) Close() {
	timer := time.AfterFunc(leaveTimeout, f.cancel)
	defer timer.Stop()
	f.client.Leave(f.cancel)
	f.tasks.Wait()
}

func (f *FS) commitRegularly() {
	for {
		select {
		case <-f.ctx.Done():
			return
		case <-time.After(commitInterval):
			f.commitAll()
		}
	}
}

func (f *FS) commitAll() {
	for _, n := range f.listOpen() {
		_ = f.commit(n) // its descriptors report the error
	}
}

func (f *FS) status(err error) fuse.Status {
	if errors.Is(err, nfs.ErrProtocol) {
		f.log.Error("a request has failed", "err", err)
	}
	return fuse.Status(nfs.Errno(err))
}

// StatFs reports the space of the share.
func (f *FS) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	const unit = 4096
	var a nfs.Attr
	err := f.client.Run(nfs.PutRoot(), nfs.GetSpace(&a))
	*out = fuse.StatfsOut{Bsize: unit, Frsize: unit, NameLen: 255, Files: a.Space.Files, Ffree: a.Space.FilesFree,
		Blocks: a.Space.Total / unit, Bfree: a.Space.Free / unit, Bavail: a.Space.Available / unit}
	return f.status(err)
}
