//go:build linux

package mounter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/mountfd"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// kernelOptions make a mount that waits for its server, and whose caches are as brief as those of fusefs.
const kernelOptions = "vers=4.2,proto=tcp,addr=127.0.0.1,clientaddr=127.0.0.1,port=2049,noresvport,hard,actimeo=1,lookupcache=positive"

const (
	redialInterval = 100 * time.Millisecond
	leaveTimeout   = 5 * time.Second
	forceRounds    = 10
)

// kernelMount keeps a mount of its own, in namespaces that only one thread is in. So nothing else on
// the node reaches the relay, and the host name that identifies the client is the attachment's.
type kernelMount struct {
	mounting
	path    string
	own     *os.File // opened with O_PATH; keeps path busy
	tasks   sync.WaitGroup
	closing chan struct{} // capacity 1
	nudging sync.Mutex
	sent    byteCount // to the gate
}

func (m mounting) mountInKernel() (*agent.Mount, error) {
	if fs, err := unix.Fsopen("nfs", unix.FSOPEN_CLOEXEC); err != nil { // it loads the module
		return nil, fmt.Errorf("file system nfs: %w", err)
	} else if err := unix.Close(fs); err != nil {
		return nil, err
	}
	k := &kernelMount{mounting: m, path: filepath.Join(m.Dir, "mnt"), closing: make(chan struct{}, 1)}
	k.life, k.end = context.WithCancel(m.life)
	done, started := make(chan struct{}), make(chan error, 1)
	mount := &agent.Mount{Path: agent.PathKernelNFS, Why: "the kernel has NFS 4.2", Done: done, Close: k.requestClose, Abort: k.end,
		WindDown: sync.OnceFunc(func() { go k.windDown() })} // ends with life
	go func() { // ends when the mount does, and its thread with it
		runtime.LockOSThread()
		defer close(done)
		defer k.tasks.Wait()
		defer k.end()
		var err error
		mount.Root, err = k.mount()
		if started <- err; err == nil {
			k.awaitEnd()
		}
	}()
	return mount, <-started
}

func (k *kernelMount) mount() (*os.File, error) {
	if err := k.isolate(); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp4", "127.0.0.1:2049")
	if err != nil {
		return nil, err
	}
	context.AfterFunc(k.life, func() { _ = l.Close() })
	k.tasks.Go(func() { k.relay(l) })                         // ends with life
	k.tasks.Go(func() { k.follower.Follow(k.life, k.nudge) }) // ends with life
	if err := os.MkdirAll(k.path, 0o700); err != nil {
		return nil, err
	}
	if err := unix.Mount(k.source(), k.path, "nfs", unix.MS_NODEV, kernelOptions); err != nil {
		return nil, fmt.Errorf("mount: %w", err)
	}
	own, err := unix.Open(k.path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	k.nudging.Lock()
	k.own = os.NewFile(uintptr(own), k.path)
	k.nudging.Unlock()
	root, err := unix.OpenTree(unix.AT_FDCWD, k.path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("clone the mount: %w", err)
	}
	return os.NewFile(uintptr(root), "nfs"), nil
}

func (k *kernelMount) isolate() error {
	if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create namespaces: %w", err)
	}
	// As a slave, this namespace keeps no mount alive that the node has removed.
	if err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""), unix.Sethostname([]byte(k.owner()))); err != nil {
		return fmt.Errorf("set up namespaces: %w", err)
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	loopback, _ := unix.NewIfreq("lo") // the name is short enough
	loopback.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback)
}

// relay serves one connection at a time, as the kernel has.
func (k *kernelMount) relay(l net.Listener) {
	for stop := func() {}; ; {
		local, err := l.Accept()
		if stop(); errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue
		}
		ctx, cancel := context.WithCancel(k.life)
		stop = cancel
		k.tasks.Go(func() { k.carry(ctx, local) }) // ends with ctx
	}
}

// carry keeps the kernel's connection open until the gate answers: the kernel would retry ever more slowly.
func (k *kernelMount) carry(ctx context.Context, local net.Conn) {
	defer local.Close()
	remote, err := k.follower.Dial(ctx)
	for ; err != nil; remote, err = k.follower.Dial(ctx) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(redialInterval):
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	pump := func(to io.Writer, from io.Reader) {
		defer cancel()
		_, _ = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 256<<10))
	}
	k.tasks.Go(func() { pump(local, remote) })                          // ends when the connections are closed below
	k.tasks.Go(func() { pump(io.MultiWriter(remote, &k.sent), local) }) // likewise
	<-ctx.Done()
	cancel()
	remote.Close()
}

// nudge makes an idle client notice a new server, whose grace period waits for it.
func (k *kernelMount) nudge() {
	go func() { // ends when the server answers, or with the process
		if k.nudging.TryLock() {
			defer k.nudging.Unlock()
			if k.own != nil {
				_ = unix.Fstatfs(int(k.own.Fd()), new(unix.Statfs_t))
			}
		}
	}()
}

func (k *kernelMount) requestClose() {
	select {
	case k.closing <- struct{}{}:
	default:
	}
}

// awaitEnd runs in the thread of the namespaces.
func (k *kernelMount) awaitEnd() {
	var st unix.Statx_t
	_ = unix.Statx(int(k.own.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &st) // without it there is no shutdown file
	defer shutDown(st)                                                                      // of a mount that some namespace still has
	select {
	case <-k.closing: // the kernel has written each file back at its last close
	case <-k.life.Done():
	}
	if k.life.Err() != nil || k.follower.State().Err != nil {
		shutDown(st)
		for range forceRounds { // each fails the calls that wait now
			_ = unix.Unmount(k.path, unix.MNT_FORCE)
			<-time.After(redialInterval)
		}
	}
	_ = unix.Unmount(k.path, unix.MNT_DETACH)
	left := make(chan struct{})
	go func() { // ends when the server has heard that the client leaves, or with the process
		defer close(left)
		k.nudging.Lock()
		defer k.nudging.Unlock()
		k.own.Close()
	}()
	select {
	case <-left:
	case <-time.After(leaveTimeout):
	}
}

// shutDown makes all I/O on a mount fail for good. Linux can do that from 6.5 on. The file is visible
// only in a sysfs of the mount's network namespace.
func shutDown(mount unix.Statx_t) {
	_ = mountfd.Trigger("sysfs", fmt.Sprintf("fs/nfs/%d:%d/shutdown", mount.Dev_major, mount.Dev_minor)) // an older kernel lacks it
}
