//go:build linux

package fusefs

import (
	"crypto/rand"
	"errors"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/cask-storage/cask/internal/share/nfs"
)

// creator returns the user who creates an entry in a directory. The kernel has allowed that,
// perhaps because of a supplementary group.
func (f *FS) creator(in *fuse.InHeader, dir *node) nfs.User {
	f.mu.Lock()
	defer f.mu.Unlock()
	as := nfs.User{UID: in.Uid, GID: in.Gid}
	if dir.attr.Mode&0o030 == 0o030 {
		as.Groups = []uint32{dir.attr.GID}
	}
	return as
}

func (f *FS) makeEntry(in *fuse.InHeader, e nfs.Entry, out *fuse.EntryOut) fuse.Status {
	dir := f.node(in.NodeId)
	var x found
	err := f.client.Do(func(call nfs.Call) error {
		call.As = f.creator(in, dir)
		return call.Run(append([]nfs.Op{nfs.Put(dir.handle), nfs.Make(e)}, x.ops()...)...)
	})
	if err == nil {
		describeEntry(f.remember(x), x.attr, out)
	}
	return f.status(err)
}

// Mkdir creates a directory.
func (f *FS) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.makeEntry(&in.InHeader, nfs.Entry{Name: name, Mode: syscall.S_IFDIR | in.Mode}, out)
}

// Symlink creates a symbolic link.
//
//lint:signature go-fuse prescribes it
func (f *FS) Symlink(_ <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	return f.makeEntry(in, nfs.Entry{Name: name, Mode: syscall.S_IFLNK, Target: target}, out)
}

// Mknod creates anything but a device.
func (f *FS) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	switch in.Mode & syscall.S_IFMT {
	case syscall.S_IFIFO, syscall.S_IFSOCK:
		return f.makeEntry(&in.InHeader, nfs.Entry{Name: name, Mode: in.Mode}, out)
	case syscall.S_IFREG:
		var created fuse.CreateOut
		status := f.Create(nil, &fuse.CreateIn{InHeader: in.InHeader, Flags: syscall.O_EXCL, Mode: in.Mode}, name, &created)
		if status.Ok() {
			f.Release(nil, &fuse.ReleaseIn{Fh: created.Fh})
		}
		*out = created.EntryOut
		return status
	}
	return fuse.EPERM
}

// Link gives a file another name.
func (f *FS) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	n := f.node(in.Oldnodeid)
	if err := f.link(n, f.node(in.NodeId), name); err != nil {
		return f.status(err)
	}
	a, err := f.readAttr(n)
	if err == nil {
		describeEntry(f.remember(found{n.handle, a}), a, out)
	}
	return f.status(err)
}

func (f *FS) link(n, dir *node, name string) error {
	return f.client.Run(nfs.Put(n.handle), nfs.Save(), nfs.Put(dir.handle), nfs.Link(name))
}

// Rmdir removes a directory.
func (f *FS) Rmdir(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.status(f.client.Run(nfs.Put(f.node(in.NodeId).handle), nfs.Remove(name)))
}

// hiddenName keeps a file that was removed while it is open here. Only a file with a name survives
// a restart of the server.
type hiddenName struct {
	dir  nfs.Handle
	name string
}

func (f *FS) removeHidden(h hiddenName) {
	if err := f.client.Run(nfs.Put(h.dir), nfs.Remove(h.name)); err != nil && !errors.Is(err, nfs.ErrNoEntry) {
		f.log.Warn("a removed file is left behind", "name", h.name, "err", err)
	}
}

// hideIfOpen gives an entry that is about to lose its name a hidden one, if it is open here.
func (f *FS) hideIfOpen(dir *node, name string) error {
	if !f.hasOpenFiles() {
		return nil
	}
	x, err := f.find(dir, name)
	if err != nil {
		return nil // the operation itself reports what is wrong
	}
	f.mu.Lock()
	n := f.byHandle[x.handle]
	f.mu.Unlock()
	if n == nil {
		return nil
	}
	defer n.takeTurn()()
	if !f.needsHiddenName(n, hiddenName{dir.handle, name}) {
		return nil
	}
	h := hiddenName{dir.handle, ".nfs" + rand.Text()}
	if err := f.link(n, dir, h.name); err != nil && !errors.Is(err, nfs.ErrExists) { // it is repeated after a failover
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n.hidden = &h
	return nil
}

// needsHiddenName reports whether an open file has none, or is losing it.
func (f *FS) needsHiddenName(n *node, going hiddenName) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(n.files) > 0 && (n.hidden == nil || *n.hidden == going)
}

// Unlink removes a name. On a full share it does so even if an open file then becomes stale.
func (f *FS) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	dir := f.node(in.NodeId)
	if err := f.hideIfOpen(dir, name); err != nil && nfs.Errno(err) != syscall.ENOSPC {
		return f.status(err)
	}
	return f.status(f.client.Run(nfs.Put(dir.handle), nfs.Remove(name)))
}

// Rename moves an entry. NFS has none of the flags of renameat2(2).
func (f *FS) Rename(_ <-chan struct{}, in *fuse.RenameIn, from, to string) fuse.Status {
	if in.Flags != 0 {
		return fuse.EINVAL
	}
	source, dir := f.node(in.NodeId), f.node(in.Newdir)
	if err := f.hideIfOpen(dir, to); err != nil {
		return f.status(err)
	}
	err := f.client.Run(nfs.Put(source.handle), nfs.Save(), nfs.Put(dir.handle), nfs.Rename(from, to))
	if errors.Is(err, nfs.ErrExists) { // the kernel has compared the types
		err = syscall.ENOTEMPTY
	}
	return f.status(err)
}

// OpenDir needs no state: the offsets of a listing are the server's cookies.
func (f *FS) OpenDir(<-chan struct{}, *fuse.OpenIn, *fuse.OpenOut) fuse.Status { return fuse.OK }

// FsyncDir has nothing to do, because the server makes each change of a directory stable.
func (f *FS) FsyncDir(<-chan struct{}, *fuse.FsyncIn) fuse.Status { return fuse.OK }

// ReadDir lists a directory. NFS reserves the cookies 1 and 2 for the two entries that it leaves out.
func (f *FS) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	dir, cookie := f.node(in.NodeId), in.Offset
	if dots := []string{".", ".."}; cookie <= uint64(len(dots)) {
		for _, name := range dots[cookie:] {
			out.AddDirEntry(fuse.DirEntry{Name: name, Mode: syscall.S_IFDIR})
		}
		cookie = 0
	}
	var entries []nfs.DirEntry
	if err := f.client.Run(nfs.Put(dir.handle), nfs.ReadDir(cookie, min(max(in.Size, 4096), 64<<10), &entries)); err != nil {
		return f.status(err)
	}
	for _, e := range entries {
		if !out.AddDirEntry(fuse.DirEntry{Name: e.Name, Mode: e.Mode, Ino: e.FileID, Off: e.Cookie}) {
			break
		}
	}
	return fuse.OK
}
