//go:build linux

package fusefs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/nfs"
	"github.com/cask-storage/cask/pkg/block/buffer"
)

// From the kernel's include/uapi/linux/fuse.h.
const (
	opForget, opUnlink, opRmdir, opRename, opOpen, opRead     = 2, 10, 11, 12, 14, 15
	opRelease, opFlush, opReadDir, opGetLk, opSetLk, opSetLkw = 18, 25, 28, 31, 32, 33
	opCreate, opInterrupt, opBatchForget                      = 35, 36, 42

	opcodeAt, uniqueAt, inHeaderLen = 4, 8, 40
	readSizeAt                      = inHeaderLen + 16
	outHeaderLen, entryOutLen       = 16, 128
	notifyInode                     = 2
)

const (
	headersRoom   = 8 << 10 // for all of a request or an answer that is not data
	maxBackground = 32
	maxAbandoned  = 256
)

// kernel carries requests between a FUSE connection and go-fuse. go-fuse's own server cannot
// answer a request before its handler has returned.
type kernel struct {
	fs       *FS
	protocol *fuse.ProtocolServer
	patience time.Duration
	conn     *os.File
	// notifying keeps conn open, because a notification may wait for answers.
	notifying sync.RWMutex

	mu       sync.Mutex
	inFlight map[uint64]*request
}

type request struct {
	opcode      uint32
	began       time.Time
	interrupted chan struct{}
	done        chan struct{}
	answered    atomic.Bool
}

func newKernel(f *FS, patience time.Duration) *kernel {
	return &kernel{fs: f, patience: cmp.Or(patience, Patience), inFlight: map[uint64]*request{},
		protocol: fuse.NewProtocolServer(f, &fuse.MountOptions{
			MaxWrite: nfs.MaxData, MaxBackground: maxBackground, EnableLocks: true, DisableXAttrs: true, DisableReadDirPlus: true,
			DisabledCapabilities: fuse.CAP_READDIRPLUS | fuse.CAP_ALLOW_IDMAP | fuse.CAP_PASSTHROUGH,
			Logger:               slog.NewLogLogger(f.log.Handler(), slog.LevelDebug),
		})}
}

// serve reads requests until the file system is gone or ctx ends. Closing the connection fails
// all that the kernel still waits for.
func (k *kernel) serve(ctx context.Context, conn *os.File) {
	k.conn = conn
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.fs.tasks.Go(func() { k.watch(ctx) }) // ends with ctx
	for next := make([]byte, nfs.MaxData+headersRoom); ; {
		n, err := conn.Read(next)
		if errors.Is(err, unix.ENOENT) { // it was interrupted
			continue
		}
		if err != nil || n < inHeaderLen {
			return
		}
		k.dispatch(next[:n])
	}
}

func (k *kernel) dispatch(in []byte) {
	opcode, unique := binary.NativeEndian.Uint32(in[opcodeAt:]), binary.NativeEndian.Uint64(in[uniqueAt:])
	switch opcode {
	case opInterrupt:
		k.interrupt(binary.NativeEndian.Uint64(in[inHeaderLen:]))
		return
	case opForget, opBatchForget:
		k.protocol.HandleRequest([][]byte{in}, nil)
		return
	}
	own := buffer.Get(len(in))
	copy(own.B, in)
	r := &request{opcode: opcode, began: time.Now(), interrupted: make(chan struct{}), done: make(chan struct{})}
	earlier := k.register(unique, r)
	k.fs.tasks.Go(func() { // ends with the call, at the latest with the context of the file system
		defer own.Free()
		defer k.unregister(unique, r)
		for _, release := range earlier {
			<-release.done
		}
		k.answer(r, own.B)
	})
}

// register returns the requests that must end first. close(2) does not wait for its release, but
// what follows expects that the file's locks and its hidden name are gone. A close that was abandoned
// would also release the locks that its process takes later.
func (k *kernel) register(unique uint64, r *request) (earlier []*request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch r.opcode {
	case opUnlink, opRmdir, opRename, opReadDir, opGetLk, opSetLk, opSetLkw:
		for _, other := range k.inFlight {
			isAbandonedClose := other.opcode == opFlush && other.answered.Load()
			if other.opcode == opRelease || isAbandonedClose {
				earlier = append(earlier, other)
			}
		}
	}
	k.inFlight[unique] = r
	return earlier
}

func (k *kernel) unregister(unique uint64, r *request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.inFlight, unique)
	close(r.done)
}

func (k *kernel) answer(r *request, in []byte) {
	size := headersRoom
	if r.opcode == opRead || r.opcode == opReadDir {
		size += min(int(binary.NativeEndian.Uint32(in[readSizeAt:])), nfs.MaxData)
	}
	out := buffer.Get(size)
	defer out.Free()
	n, status := k.protocol.HandleRequest([][]byte{in}, [][]byte{out.B})
	switch {
	case !r.answered.CompareAndSwap(false, true):
		k.undo(r, out.B[:n])
	case !status.Ok():
		k.reply(binary.NativeEndian.Uint64(in[uniqueAt:]), unix.EIO)
	case n > 0:
		k.send(out.B[:n])
	}
}

// undo closes a file whose caller has not waited.
func (k *kernel) undo(r *request, out []byte) {
	at := outHeaderLen
	if r.opcode == opCreate {
		at += entryOutLen
	}
	if (r.opcode == opOpen || r.opcode == opCreate) && len(out) > at {
		k.fs.Release(nil, &fuse.ReleaseIn{Fh: binary.NativeEndian.Uint64(out[at:])})
	}
}

func (k *kernel) reply(unique uint64, errno unix.Errno) {
	k.write(fuse.OutHeader{Length: outHeaderLen, Status: -int32(errno), Unique: unique})
}

func (k *kernel) write(message any) {
	if b, err := binary.Append(nil, binary.NativeEndian, message); err == nil {
		k.send(b)
	}
}

// send avoids File.Write, which admits one caller at a time. A notification waits in the kernel for
// pages that are being read or written, and so for other calls of send.
func (k *kernel) send(message []byte) {
	if raw, err := k.conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _, _ = unix.Write(int(fd), message) }) // the request, the inode or the file system may be gone
	}
}

func (k *kernel) interrupt(unique uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r := k.inFlight[unique]; r != nil && !isClosed(r.interrupted) {
		close(r.interrupted)
	}
}

// signalled is closed when the caller of a request that is in flight gets a signal.
func (k *kernel) signalled(unique uint64) <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.inFlight[unique].interrupted
}

// isAbandoned reports whether the caller of a request that is in flight has been told that it has failed.
func (k *kernel) isAbandoned(unique uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.inFlight[unique].answered.Load()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (k *kernel) watch(ctx context.Context) {
	defer k.close()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-time.After(min(time.Second, k.patience)):
			k.abandonOverdue(now)
		}
	}
}

// close follows the end of the context, so the requests that a notification waits for fail at once.
func (k *kernel) close() {
	k.notifying.Lock()
	defer k.notifying.Unlock()
	k.conn.Close()
}

// abandonOverdue lets processes end while the server is away. Not even SIGKILL ends the wait for a
// FUSE server, and a process that closes its files as it exits sends no interrupt.
func (k *kernel) abandonOverdue(now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	abandoned := 0
	for _, r := range k.inFlight {
		if r.answered.Load() {
			abandoned++
		}
	}
	for unique, r := range k.inFlight {
		errno := unix.EINTR
		switch {
		case now.Sub(r.began) < k.patience:
			continue
		case r.opcode == opFlush: // the data is not stable yet, and many programs ignore EINTR from close
			errno = unix.EIO
		case !isClosed(r.interrupted) || abandoned >= maxAbandoned:
			continue
		}
		if r.answered.CompareAndSwap(false, true) {
			abandoned++
			k.reply(unique, errno)
		}
	}
}

// dropAttributes makes the kernel ask for the attributes of a file again.
func (k *kernel) dropAttributes(n *node) { k.invalidate(n, -1) }

// dropCache also makes it write back mapped pages, and forget all pages.
func (k *kernel) dropCache(n *node) { k.invalidate(n, 0) }

func (k *kernel) invalidate(n *node, from int64) {
	k.notifying.RLock()
	defer k.notifying.RUnlock()
	k.write(struct {
		fuse.OutHeader
		fuse.NotifyInvalInodeOut
	}{fuse.OutHeader{Length: outHeaderLen + 24, Status: notifyInode}, fuse.NotifyInvalInodeOut{Ino: n.id, Off: from}})
}
