//go:build linux

package fusefs

import (
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/cask-storage/cask/internal/share/nfs"
)

// cacheTime is how long the kernel keeps attributes, and the names of directories. It looks up any
// other name at each use, so that an open finds the file that another node has just put there.
const cacheTime = time.Second

// node is a file that the kernel knows.
type node struct {
	id     uint64
	handle nfs.Handle
	turn   chan struct{} // capacity 1; waiters are served in order
	// mayHaveLocks spares most closes a turn.
	mayHaveLocks atomic.Bool

	// Guarded by FS.mu.
	lookups uint64
	attr    nfs.Attr // as the kernel last got it
	files   map[*file]bool
	hidden  *hiddenName
	cache   cacheAge
	open    openState // changes as the fields below do
	unsent  bool      // the server may lack the kept writes

	// Changed in an attempt that has the turn, or by reclaim.
	writes    []keptWrite
	keptBytes int64
	lockers   map[lockOwner]*locker
}

// takeTurn waits until no other call changes the node.
func (n *node) takeTurn() (done func()) {
	n.turn <- struct{}{}
	return func() { <-n.turn }
}

// found is what the server says about the current file.
type found struct {
	handle nfs.Handle
	attr   nfs.Attr
}

func (x *found) ops() []nfs.Op { return []nfs.Op{nfs.GetHandle(&x.handle), nfs.GetAttr(&x.attr)} }

func (f *FS) node(id uint64) *node {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.nodes[id]; n != nil {
		return n
	}
	return &node{turn: make(chan struct{}, 1), files: map[*file]bool{}} // of a request that was abandoned; the server refuses its handle
}

// remember counts one more reference of the kernel to a file.
func (f *FS) remember(x found) *node {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.byHandle[x.handle]
	if n == nil {
		f.lastID++
		n = &node{id: f.lastID, handle: x.handle, turn: make(chan struct{}, 1), files: map[*file]bool{}}
		f.nodes[n.id], f.byHandle[n.handle] = n, n
	}
	n.lookups++
	n.attr = x.attr
	return n
}

// Forget drops references of the kernel.
func (f *FS) Forget(id, lookups uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.nodes[id]; n != nil {
		n.lookups -= min(lookups, n.lookups)
		f.dropUnusedLocked(n)
	}
}

func (f *FS) dropUnusedLocked(n *node) {
	if n.lookups == 0 && len(n.files) == 0 && n.id != fuse.FUSE_ROOT_ID && f.nodes[n.id] == n {
		delete(f.nodes, n.id)
		delete(f.byHandle, n.handle)
	}
}

func describe(a nfs.Attr, out *fuse.Attr) {
	*out = fuse.Attr{Ino: a.FileID, Size: a.Size, Blocks: (a.Used + 511) / 512, Mode: a.Mode, Nlink: a.Links,
		Owner: fuse.Owner{Uid: a.UID, Gid: a.GID}, Blksize: nfs.MaxData}
	out.SetTimes(&a.Accessed, &a.Modified, &a.Changed)
}

func describeEntry(n *node, a nfs.Attr, out *fuse.EntryOut) {
	out.NodeId = n.id
	describe(a, &out.Attr)
	out.SetAttrTimeout(cacheTime)
	if a.Mode&syscall.S_IFMT == syscall.S_IFDIR {
		out.SetEntryTimeout(cacheTime)
	}
}

// Lookup finds an entry.
func (f *FS) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	x, err := f.find(f.node(in.NodeId), name)
	if err != nil {
		return f.status(err)
	}
	n := f.remember(x)
	if f.hasUnsent(n) {
		if x.attr, err = f.readAttr(n); err != nil {
			f.Forget(n.id, 1)
			return f.status(err)
		}
	}
	describeEntry(n, x.attr, out)
	return fuse.OK
}

func (f *FS) find(dir *node, name string) (x found, err error) {
	err = f.client.Run(append([]nfs.Op{nfs.Put(dir.handle), nfs.Lookup(name)}, x.ops()...)...)
	return x, err
}

// readAttr returns attributes that include all acknowledged writes.
func (f *FS) readAttr(n *node) (nfs.Attr, error) {
	var a nfs.Attr
	for {
		if err := f.client.Run(nfs.Put(n.handle), nfs.GetAttr(&a)); err != nil || !f.hasUnsent(n) {
			return a, err
		}
		if err := f.commit(n); err != nil {
			return a, err
		}
	}
}

// GetAttr asks the server.
func (f *FS) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	n := f.node(in.NodeId)
	a, err := f.readAttr(n)
	return f.answerAttr(n, a, out, err)
}

func (f *FS) answerAttr(n *node, a nfs.Attr, out *fuse.AttrOut, err error) fuse.Status {
	if err != nil {
		return f.status(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n.attr = a
	describe(a, &out.Attr)
	out.SetTimeout(cacheTime)
	return fuse.OK
}

// SetAttr commits first: a write that is sent again must not undo a truncation, or change the time.
func (f *FS) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	n, change := f.node(in.NodeId), changeOf(in)
	var a nfs.Attr
	set := func(call nfs.Call, state nfs.StateID) error {
		return call.Run(nfs.Put(n.handle), nfs.SetAttr(state, change), nfs.GetAttr(&a))
	}
	if change == (nfs.Change{}) {
		return f.GetAttr(nil, &fuse.GetAttrIn{InHeader: in.InHeader}, out)
	}
	if fh, byFile := in.GetFh(); byFile && change.Size != nil {
		err := f.changeCommitted(f.file(fh), set)
		return f.answerAttr(n, a, out, err)
	}
	defer n.takeTurn()()
	err := f.client.Do(func(call nfs.Call) error {
		if err := f.commitKept(call, n); err != nil {
			return err
		}
		return set(call, nfs.StateID{})
	})
	return f.answerAttr(n, a, out, err)
}

func changeOf(in *fuse.SetAttrIn) (c nfs.Change) {
	if size, ok := in.GetSize(); ok {
		c.Size = &size
	}
	if mode, ok := in.GetMode(); ok {
		c.Mode = &mode
	}
	if uid, ok := in.GetUID(); ok {
		c.UID = &uid
	}
	if gid, ok := in.GetGID(); ok {
		c.GID = &gid
	}
	if at, ok := in.GetATime(); ok {
		c.Accessed = timeToSet(at, in.Valid&fuse.FATTR_ATIME_NOW)
	}
	if at, ok := in.GetMTime(); ok {
		c.Modified = timeToSet(at, in.Valid&fuse.FATTR_MTIME_NOW)
	}
	return c
}

func timeToSet(at time.Time, now uint32) *time.Time {
	if now != 0 {
		return new(time.Time)
	}
	return &at
}

// Readlink reads a symbolic link.
func (f *FS) Readlink(_ <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	var target string
	err := f.client.Run(nfs.Put(f.node(in.NodeId).handle), nfs.ReadLink(&target))
	return []byte(target), f.status(err)
}
