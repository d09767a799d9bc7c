//go:build linux

package fusefs

import (
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/cask-storage/cask/internal/share/nfs"
)

// errLockLost is the error of a descriptor that was open when the server gave a lock away.
var errLockLost = errors.New("a lock on the file was lost")

// file is an open file description.
type file struct {
	id   uint64
	node *node

	// Guarded by FS.mu.
	lost    bool
	failure error // of a commit; reported once
}

// openState is the one open that the server has for all files of a node.
type openState struct {
	access nfs.Access // 0: closed
	epoch  nfs.Epoch  // 0: the server has forgotten it
	id     nfs.StateID
}

func (f *FS) addFile(n *node) *file {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastID++
	h := &file{id: f.lastID, node: n}
	f.files[h.id], n.files[h] = h, true
	return h
}

func (f *FS) file(id uint64) *file {
	f.mu.Lock()
	h := f.files[id]
	f.mu.Unlock()
	if h == nil { // of a request that was abandoned
		return &file{node: f.node(0), lost: true}
	}
	return h
}

func (f *FS) hasOpenFiles() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.files) > 0
}

func (f *FS) listOpen() (open []*node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	seen := map[*node]bool{}
	for _, h := range f.files {
		if !seen[h.node] {
			seen[h.node], open = true, append(open, h.node)
		}
	}
	return open
}

func (f *FS) setOpen(n *node, s openState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n.open = s
}

// ensureOpen opens a node for at least this access. It needs the turn.
func (f *FS) ensureOpen(call nfs.Call, n *node, access nfs.Access) error {
	if n.open.epoch == call.Epoch && n.open.access >= access {
		return nil
	}
	next := openState{access: max(access, n.open.access), epoch: call.Epoch}
	if err := call.Run(nfs.Put(n.handle), nfs.Open(next.access, &next.id)); err != nil {
		return err
	}
	f.setOpen(n, next)
	return nil
}

// withOpen runs an attempt in the node's turn, while the server has the file open and has its
// acknowledged writes.
func (f *FS) withOpen(h *file, access nfs.Access, attempt func(nfs.Call) error) error {
	n := h.node
	defer n.takeTurn()()
	return f.withState(n, func(call nfs.Call) error {
		if f.isLost(h) {
			return errLockLost
		}
		if err := f.ensureOpen(call, n, access); err != nil {
			return err
		}
		if f.hasUnsent(n) {
			if err := f.commitKept(call, n); err != nil {
				return err
			}
		}
		return attempt(call)
	})
}

// withState repeats an attempt once if the server has forgotten the open. It needs the turn.
func (f *FS) withState(n *node, attempt func(nfs.Call) error) (err error) {
	for range 2 {
		err = f.client.Do(func(call nfs.Call) error {
			err := attempt(call)
			if nfs.IsStateLost(err) {
				f.loseState(n, err)
			}
			return err
		})
		if !nfs.IsStateLost(err) {
			break
		}
	}
	return err
}

func (f *FS) isLost(h *file) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return h.lost
}

// Create makes a regular file, and opens it.
func (f *FS) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	dir := f.node(in.NodeId)
	var x found
	state := openState{access: nfs.ReadWrite}
	err := f.client.Do(func(call nfs.Call) error {
		call.As, state.epoch = f.creator(&in.InHeader, dir), call.Epoch
		return call.Run(append([]nfs.Op{nfs.Put(dir.handle), nfs.Create(nfs.Entry{Name: name, Mode: in.Mode}, &state.id)}, x.ops()...)...)
	})
	if errors.Is(err, nfs.ErrExists) && in.Flags&syscall.O_EXCL == 0 {
		return fuse.Status(syscall.ESTALE) // another node was faster. The kernel looks again, and checks the permissions
	}
	if err != nil {
		return f.status(err)
	}
	n := f.remember(x)
	defer n.takeTurn()()
	out.Fh = f.addFile(n).id
	describeEntry(n, x.attr, &out.EntryOut)
	return f.status(f.client.Do(func(call nfs.Call) error {
		if n.open.access == 0 { // if the epoch has ended since, the first use opens it again
			f.setOpen(n, state)
		}
		return nil
	}))
}

// Open opens a file.
func (f *FS) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	n, access := f.node(in.NodeId), nfs.ReadWrite
	if in.Flags&syscall.O_ACCMODE == syscall.O_RDONLY {
		access = nfs.ReadOnly
	}
	h := f.addFile(n)
	var a nfs.Attr
	if err := f.withOpen(h, access, func(call nfs.Call) error { return call.Run(nfs.Put(n.handle), nfs.GetAttr(&a)) }); err != nil {
		f.Release(nil, &fuse.ReleaseIn{Fh: h.id})
		return f.status(err)
	}
	f.mu.Lock()
	changed := a.Change != n.attr.Change || a.Size != n.attr.Size
	if out.Fh = h.id; n.cache.isCurrent(a.Change, time.Now()) {
		out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	}
	f.mu.Unlock()
	if changed {
		f.kernel.dropAttributes(n)
	}
	return fuse.OK
}

// cacheAge decides whether an open keeps the cached pages. The change attribute is a coarse time,
// so two writes can have the same. Pages count only if they were read when that time was over.
type cacheAge struct {
	change  uint64
	seen    time.Time
	settled bool
}

func (c *cacheAge) isCurrent(change uint64, now time.Time) bool {
	if change != c.change || c.seen.IsZero() {
		*c = cacheAge{change: change, seen: now}
	}
	keep := c.settled
	c.settled = now.Sub(c.seen) > cacheTime
	return keep
}

// Flush is close(2): it commits, and releases the locks of the process.
func (f *FS) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	h := f.file(in.Fh)
	err := f.sync(h, in.Unique)
	if n := h.node; n.mayHaveLocks.Load() {
		defer n.takeTurn()()
		f.releaseLocks(n, func(o lockOwner, _ *locker) bool { return o == lockOwner{id: in.LockOwner} })
	}
	return f.status(err)
}

// Release follows the last close of a file description.
func (f *FS) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	h := f.file(in.Fh)
	n := h.node
	defer n.takeTurn()() // an abandoned lock may still have it
	f.releaseLocks(n, func(_ lockOwner, l *locker) bool { return l.file == h })
	var hidden *hiddenName
	_ = f.withState(n, func(call nfs.Call) (err error) { // no caller waits for an error
		hidden, err = f.closeFile(call, h)
		return err
	})
	if hidden != nil {
		f.removeHidden(*hidden)
	}
}

// closeFile forgets a file. After the last one it closes the node, and returns the name to remove.
func (f *FS) closeFile(call nfs.Call, h *file) (*hiddenName, error) {
	n := h.node
	f.mu.Lock()
	last := len(n.files) == 1 && n.files[h]
	f.mu.Unlock()
	if last {
		if err := f.commitKept(call, n); nfs.IsTransient(err) || nfs.IsStateLost(err) {
			return nil, err
		}
		if n.open.epoch == call.Epoch {
			if err := call.Run(nfs.Put(n.handle), nfs.Close(n.open.id)); nfs.IsTransient(err) {
				return nil, err
			}
		}
		f.setOpen(n, openState{})
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.files, h.id)
	delete(n.files, h)
	f.dropUnusedLocked(n)
	if len(n.files) > 0 {
		return nil, nil
	}
	hidden := n.hidden
	n.hidden = nil
	return hidden, nil
}

// Read fills buf, up to the end of the file: the kernel takes a short read for that.
func (f *FS) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	h := f.file(in.Fh)
	buf = buf[:min(int(in.Size), len(buf))]
	done := 0
	for t := (nfs.Transfer{}); done < len(buf) && !t.End; done += t.Done {
		t = nfs.Transfer{Offset: in.Offset + uint64(done), Data: buf[done:]}
		if err := f.read(h, &t); err != nil {
			return nil, f.status(err)
		}
	}
	return fuse.ReadResultData(buf[:done]), fuse.OK
}

var errNeedsTurn = errors.New("the file must be opened again")

// read takes no turn while all is well, so that reads overlap.
func (f *FS) read(h *file, t *nfs.Transfer) error {
	n := h.node
	attempt := func(call nfs.Call) error {
		f.mu.Lock()
		usable := n.open.epoch == call.Epoch && !n.unsent && !h.lost
		t.State = n.open.id
		f.mu.Unlock()
		if !usable {
			return errNeedsTurn
		}
		return call.Run(nfs.Put(n.handle), nfs.Read(t))
	}
	err := f.client.Do(attempt)
	if errors.Is(err, errNeedsTurn) || nfs.IsStateLost(err) {
		return f.withOpen(h, nfs.ReadOnly, attempt)
	}
	return err
}
