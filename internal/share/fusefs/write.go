//go:build linux

package fusefs

import (
	"cmp"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/nfs"
)

// A write commits its file when that has more kept than this, or all files have. In bytes.
const (
	maxKeptOfFile = 16 << 20
	maxKept       = 48 << 20
	keptOverhead  = 64 // of each write
)

// keptWrite is one that the server has acknowledged, and may lose.
type keptWrite struct {
	offset   uint64
	data     []byte
	verifier nfs.Verifier
}

// Write writes to the server's memory.
func (f *FS) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	h := f.file(in.Fh)
	n, w := h.node, keptWrite{offset: in.Offset, data: slices.Clone(data)}
	appends := in.Flags&syscall.O_APPEND != 0 && in.WriteFlags&fuse.WRITE_CACHE == 0
	done, tooMuch := 0, false
	err := f.withOpen(h, nfs.ReadWrite, func(call nfs.Call) error {
		if appends { // the kernel's idea of the end may be old. A repeated write keeps its place
			var a nfs.Attr
			if err := call.Run(nfs.Put(n.handle), nfs.GetAttr(&a)); err != nil {
				return err
			}
			w.offset, appends = a.Size, false
		}
		if f.kernel.isAbandoned(in.Unique) { // its caller may write the same again
			return syscall.EINTR
		}
		t := nfs.Transfer{State: n.open.id, Offset: w.offset, Data: w.data}
		if err := call.Run(nfs.Put(n.handle), nfs.Write(&t)); err != nil {
			return err
		}
		done, w.data, w.verifier = t.Done, w.data[:t.Done], t.Verifier
		n.writes = append(n.writes, w)
		f.countKept(n, int64(done+keptOverhead))
		tooMuch = n.keptBytes > maxKeptOfFile || f.kept.Load() > maxKept
		return nil
	})
	if tooMuch {
		err = f.commit(n)
	}
	if err == nil && done < len(data) && in.WriteFlags&fuse.WRITE_CACHE != 0 {
		err = syscall.ENOSPC // the kernel does not continue the write of a mapped page
	}
	return uint32(done), f.status(err)
}

func (f *FS) countKept(n *node, bytes int64) {
	n.keptBytes += bytes
	f.kept.Add(bytes)
}

func (f *FS) dropKept(n *node) {
	f.countKept(n, -n.keptBytes)
	n.writes = nil
	f.setUnsent(n, false)
}

func (f *FS) setUnsent(n *node, unsent bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n.unsent = unsent
}

func (f *FS) hasUnsent(n *node) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return n.unsent
}

// commitKept makes the kept writes stable. If that is impossible, it drops them and leaves the error
// with the node's files. It needs the turn.
func (f *FS) commitKept(call nfs.Call, n *node) error {
	if len(n.writes) == 0 {
		return nil
	}
	err := f.commitOrResend(call, n)
	if nfs.IsTransient(err) || nfs.IsStateLost(err) {
		return err
	}
	f.dropKept(n)
	if err != nil {
		f.log.Error("written data is lost; fsync and close report it", "err", err)
		f.mu.Lock()
		defer f.mu.Unlock()
		for h := range n.files {
			h.failure = err
		}
	}
	return err
}

func (f *FS) commitOrResend(call nfs.Call, n *node) error {
	const rounds = 3 // in one session the verifier changes only if the server is broken
	for range rounds {
		var now nfs.Verifier
		if err := call.Run(nfs.Put(n.handle), nfs.Commit(&now)); err != nil {
			return err
		}
		if !slices.ContainsFunc(n.writes, func(w keptWrite) bool { return w.verifier != now }) {
			return nil
		}
		if err := f.ensureOpen(call, n, nfs.ReadWrite); err != nil {
			return err
		}
		for i := range n.writes { // all of them, because they may overlap
			if err := resend(call, n, &n.writes[i]); err != nil {
				return err
			}
		}
	}
	return nfs.ErrProtocol
}

func resend(call nfs.Call, n *node, w *keptWrite) error {
	t := nfs.Transfer{State: n.open.id, Offset: w.offset, Data: w.data}
	for len(t.Data) > 0 {
		if err := call.Run(nfs.Put(n.handle), nfs.Write(&t)); err != nil {
			return err
		}
		t.Offset, t.Data = t.Offset+uint64(t.Done), t.Data[t.Done:]
	}
	w.verifier = t.Verifier
	return nil
}

// commit returns at once if nothing is kept, also while the server is away.
func (f *FS) commit(n *node) error {
	if f.kept.Load() == 0 {
		return nil
	}
	defer n.takeTurn()()
	return f.withState(n, func(call nfs.Call) error { return f.commitKept(call, n) })
}

// sync commits, and returns what has gone wrong since the file's last sync.
func (f *FS) sync(h *file, unique uint64) error {
	err := f.commit(h.node)
	if f.kernel.isAbandoned(unique) { // the next sync reports a failure
		return syscall.EINTR
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err, h.failure = cmp.Or(err, h.failure), nil; h.lost {
		return errLockLost
	}
	return err
}

// Fsync commits.
func (f *FS) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.status(f.sync(f.file(in.Fh), in.Unique))
}

// changeCommitted runs a change that no earlier write may follow when it is sent again.
func (f *FS) changeCommitted(h *file, change func(nfs.Call, nfs.StateID) error) error {
	return f.withOpen(h, nfs.ReadWrite, func(call nfs.Call) error {
		if err := f.commitKept(call, h.node); err != nil {
			return err
		}
		return change(call, h.node.open.id)
	})
}

// Fallocate reserves space or punches a hole.
func (f *FS) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	op := map[uint32]func(nfs.StateID, nfs.Extent) nfs.Op{0: nfs.Allocate, unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE: nfs.Deallocate}[in.Mode]
	if op == nil {
		return fuse.Status(syscall.EOPNOTSUPP)
	}
	h := f.file(in.Fh)
	return f.status(f.changeCommitted(h, func(call nfs.Call, state nfs.StateID) error {
		return call.Run(nfs.Put(h.node.handle), op(state, nfs.Extent{Offset: in.Offset, Length: in.Length}))
	}))
}
