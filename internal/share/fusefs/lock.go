//go:build linux

package fusefs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/cask-storage/cask/internal/share/nfs"
)

// A caller that waits for a lock asks again, less and less often.
const (
	minLockPoll = 2 * time.Millisecond
	maxLockPoll = 100 * time.Millisecond
)

var wholeFile = nfs.Range{Last: nfs.EndOfFile}

// lockOwner is a process, or a file description. As in Linux's client, flock(2) locks all bytes.
type lockOwner struct {
	id    uint64
	flock bool
}

func ownerOf(in *fuse.LkIn) lockOwner { return lockOwner{in.Owner, in.LkFlags&fuse.FUSE_LK_FLOCK != 0} }

func (o lockOwner) name() string { return fmt.Sprintf("%x-%t", o.id, o.flock) }

func rangeOf(in *fuse.LkIn) nfs.Range {
	return nfs.Range{First: in.Lk.Start, Last: min(in.Lk.End, nfs.EndOfFile), Exclusive: in.Lk.Typ == syscall.F_WRLCK}
}

// locker has the locks of one owner on one node.
type locker struct {
	nfs.Locker
	file *file // whose release ends them, if no close has
	held ranges
}

// GetLk asks the server for a lock that is in the way.
func (f *FS) GetLk(_ <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	r := rangeOf(in)
	err := f.client.Run(nfs.Put(f.node(in.NodeId).handle), nfs.TestLock(ownerOf(in).name(), &r))
	out.Lk = fuse.FileLock{Start: r.First, End: r.Last, Typ: syscall.F_UNLCK}
	if !errors.Is(err, nfs.ErrDenied) {
		return f.status(err)
	}
	if out.Lk.Typ = syscall.F_RDLCK; r.Exclusive {
		out.Lk.Typ = syscall.F_WRLCK
	}
	return fuse.OK
}

// SetLk takes or releases a lock.
func (f *FS) SetLk(_ <-chan struct{}, in *fuse.LkIn) fuse.Status { return f.status(f.setLock(in)) }

// SetLkw waits for a lock until the caller gets a signal.
func (f *FS) SetLkw(_ <-chan struct{}, in *fuse.LkIn) fuse.Status {
	for wait := minLockPoll; ; wait = min(2*wait, maxLockPoll) {
		if err := f.setLock(in); !errors.Is(err, nfs.ErrDenied) {
			return f.status(err)
		}
		select {
		case <-f.kernel.signalled(in.Unique):
			return fuse.EINTR
		case <-time.After(wait/2 + rand.N(wait/2)):
		}
	}
}

func (f *FS) setLock(in *fuse.LkIn) error {
	h, owner, r := f.file(in.Fh), ownerOf(in), rangeOf(in)
	if in.Lk.Typ == syscall.F_UNLCK {
		return f.unlock(h.node, owner, r)
	}
	if !r.Exclusive && h.node.mayHaveLocks.Load() {
		f.kernel.dropCache(h.node) // this may replace an exclusive lock
	}
	err := f.lock(h, in)
	if errors.Is(err, nfs.ErrDenied) && owner.flock && !f.kernel.isAbandoned(in.Unique) { // flock(2) gives up the old lock, or two conversions would wait for each other
		return errors.Join(err, f.unlock(h.node, owner, wholeFile))
	}
	if err == nil {
		f.kernel.dropCache(h.node)
	}
	return err
}

func (f *FS) lock(h *file, in *fuse.LkIn) error {
	n, owner, r, access := h.node, ownerOf(in), rangeOf(in), nfs.ReadOnly
	if r.Exclusive {
		access = nfs.ReadWrite
	}
	return f.withOpen(h, access, func(call nfs.Call) error {
		if err := f.commitKept(call, n); err != nil {
			return err
		}
		if f.kernel.isAbandoned(in.Unique) {
			return syscall.EINTR
		}
		l := n.lockers[owner]
		if l == nil {
			l = &locker{Locker: nfs.Locker{Name: owner.name(), Open: n.open.id}, file: h}
		}
		if err := call.Run(nfs.Put(n.handle), nfs.Lock(&l.Locker, r)); err != nil {
			if nfs.IsTransient(err) && !r.Exclusive { // see unlockRange
				l.held = l.held.sharedIn(r)
			}
			return err
		}
		before := l.held
		if l.held = l.held.with(r); n.lockers == nil {
			n.lockers = map[lockOwner]*locker{}
		}
		n.lockers[owner] = l
		n.mayHaveLocks.Store(true)
		if f.kernel.isAbandoned(in.Unique) {
			return f.revertLock(call, n, l, before)
		}
		return nil
	})
}

// revertLock releases what an owner has gained through a call that it has not waited for.
func (f *FS) revertLock(call nfs.Call, n *node, l *locker, before ranges) error {
	gained := l.held
	for _, r := range before {
		if gained = gained.without(r); r.Exclusive {
			continue
		}
		l.held = l.held.with(r) // the call may have made it exclusive
		if err := call.Run(nfs.Put(n.handle), nfs.Lock(&l.Locker, r)); err != nil {
			return err
		}
	}
	for _, r := range gained {
		if err := f.unlockRange(call, n, l, r); err != nil {
			return err
		}
	}
	return syscall.EINTR
}

// unlock commits first, or a write that is sent again could overwrite those of the next holder.
func (f *FS) unlock(n *node, owner lockOwner, r nfs.Range) error {
	if !n.mayHaveLocks.Load() {
		return nil
	}
	f.kernel.dropCache(n)
	defer n.takeTurn()()
	return f.withState(n, func(call nfs.Call) error { return f.unlockRange(call, n, n.lockers[owner], r) })
}

// unlockRange forgets the range even without an answer. The server may have given it to another
// client before it died, and only that one may reclaim it.
func (f *FS) unlockRange(call nfs.Call, n *node, l *locker, r nfs.Range) error {
	if l == nil {
		return nil
	}
	if err := f.commitKept(call, n); nfs.IsTransient(err) || nfs.IsStateLost(err) { // the files report any other
		return err
	}
	err := call.Run(nfs.Put(n.handle), nfs.Unlock(l.State, r))
	if err == nil || nfs.IsTransient(err) {
		l.held = l.held.without(r)
	}
	return err
}

// releaseLocks ends all locks of some owners. It needs the turn.
func (f *FS) releaseLocks(n *node, chosen func(lockOwner, *locker) bool) {
	if !n.mayHaveLocks.Load() {
		return
	}
	_ = f.withState(n, func(call nfs.Call) error { // what the server refuses to release is gone there
		for owner, l := range n.lockers {
			if !chosen(owner, l) {
				continue
			}
			err := f.unlockRange(call, n, l, wholeFile)
			if err == nil {
				err = call.Run(nfs.FreeState(l.State))
			}
			if nfs.IsTransient(err) {
				return err
			}
			delete(n.lockers, owner)
		}
		n.mayHaveLocks.Store(len(n.lockers) > 0)
		return nil
	})
}
