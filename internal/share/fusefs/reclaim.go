//go:build linux

package fusefs

import (
	"errors"
	"maps"

	"github.com/cask-storage/cask/internal/share/nfs"
)

// reclaim gets back the opens and locks of an earlier epoch, and then sends the kept writes again.
// It takes no turns, because no attempt runs meanwhile.
func (f *FS) reclaim(call nfs.Call) error {
	open := f.listOpen()
	for _, n := range open {
		if n.open.epoch == call.Epoch {
			continue
		}
		f.setUnsent(n, len(n.writes) > 0)
		if err := f.reclaimNode(call, n); nfs.IsTransient(err) {
			return err
		} else if err != nil {
			f.loseState(n, err)
		}
	}
	for _, n := range open {
		if n.open.epoch == call.Epoch {
			if err := f.commitKept(call, n); errors.Is(err, nfs.ErrClosed) { // after any other error the next use goes on
				return err
			}
		}
	}
	return nil
}

func (f *FS) reclaimNode(call nfs.Call, n *node) error {
	if n.open.epoch == 0 {
		return nil
	}
	next := openState{access: n.open.access, epoch: call.Epoch}
	if err := call.Run(nfs.Put(n.handle), nfs.ReclaimOpen(next.access, &next.id)); err != nil {
		return err
	}
	maps.DeleteFunc(n.lockers, func(_ lockOwner, l *locker) bool { return len(l.held) == 0 })
	for _, l := range n.lockers {
		l.Open, l.State = next.id, nfs.StateID{}
		for _, r := range l.held {
			if err := call.Run(nfs.Put(n.handle), nfs.ReclaimLock(&l.Locker, r)); nfs.IsTransient(err) {
				return err
			} else if err != nil {
				_ = call.Run(nfs.Put(n.handle), nfs.Close(next.id)) // releases the locks that were reclaimed
				return err
			}
		}
	}
	f.setOpen(n, next)
	return nil
}

// loseState notes that the server has forgotten a node's open. If the node had locks, another client
// may have them now, so nothing more is written through its descriptors.
func (f *FS) loseState(n *node, cause error) {
	hadLocks := false
	for _, l := range n.lockers {
		hadLocks = hadLocks || len(l.held) > 0
	}
	n.lockers = nil
	f.setOpen(n, openState{access: n.open.access})
	if !hadLocks {
		return
	}
	f.log.Error("the locks on a file are lost; its descriptors fail with EIO until it is opened again", "err", cause)
	f.dropKept(n)
	f.mu.Lock()
	defer f.mu.Unlock()
	for h := range n.files {
		h.lost = true
	}
	f.tasks.Go(func() { f.kernel.dropCache(n) }) // ends when the kernel has written back, which fails
}
