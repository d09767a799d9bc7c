//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"syscall"
	"unsafe"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

// Inspect imports the pool on an extent read-only, and calls look with what it has. Nothing is
// written, and no log is replayed. The View is valid until look returns. Inspect can block forever
// on a disk that hangs, so call it in a process that can be killed.
func Inspect(o Options, look func(store.View) error) (err error) {
	if o, err = o.withDefaults(); err != nil {
		return err
	}
	o.readOnly = true
	lock, err := unlockExtent(o)
	if err != nil {
		return err
	}
	c := newCStrings(o)
	defer func() {
		c.free()
		err = errors.Join(err, lock.Close())
	}()
	l, err := readLabel(o.Path)
	if err == nil {
		err = checkLabel(o, l, lock)
	}
	if err != nil {
		return err
	}
	if e := initZFS(o); e != 0 {
		return newExtentError("start ZFS for", o.Path, e)
	}
	var vol *C.cask_vol
	if e := C.cask_view_open(c.pool, c.path, &vol); e != 0 {
		return newOpenError("read the pool on", o.Path, c, e)
	}
	view, err := readView(vol, o.Path)
	if view.KeyID = lock.keyID(); err == nil {
		err = look(view)
	}
	return errors.Join(err, newExtentError("close", o.Path, C.cask_view_close(vol)))
}

func readView(vol *C.cask_vol, path string) (v store.View, err error) {
	var info [C.CASK_INFO_WORDS]C.uint64_t
	C.cask_info(vol, &info[0])
	v.Info = store.Info{Size: uint64(info[0]), BlockSize: uint32(info[1]), Mark: history.Seq(info[2])}
	var n C.uint64_t
	b := make([]byte, store.MaxDescription)
	switch e := C.cask_get_meta(vol, unsafe.Pointer(&b[0]), store.MaxMeta, &n); e {
	case 0:
		v.Meta = slices.Clone(b[:n])
	case C.int(syscall.ENOENT):
	default:
		return v, newExtentError("read the metadata of", path, e)
	}
	if C.cask_get_description(vol, unsafe.Pointer(&b[0]), store.MaxDescription, &n) == 0 { // the data does not depend on it
		v.Description = b[:n]
	}
	v.ReadAt = func(p []byte, off uint64) error {
		return newExtentError("read", path, C.cask_view_read(vol, C.uint64_t(off), C.uint64_t(len(p)), unsafe.Pointer(unsafe.SliceData(p))))
	}
	v.Snapshots, err = listSnapshots(vol, path)
	return v, err
}

// listSnapshots leaves out the kept state, and the snapshots that are being dropped.
func listSnapshots(vol *C.cask_vol, path string) (list []store.SnapshotInfo, err error) {
	var cookie C.uint64_t
	for {
		var text [C.CASK_NAME]C.char
		var w [C.CASK_SNAP_WORDS]C.uint64_t
		switch e := C.cask_snap_next(vol, &cookie, &text[0], &w[0]); e {
		case 0:
		case C.int(syscall.ENOENT):
			slices.SortFunc(list, func(a, b store.SnapshotInfo) int { return cmp.Compare(a.Seq, b.Seq) })
			return list, nil
		default:
			return nil, newExtentError("list the snapshots of", path, e)
		}
		if name := C.GoString(&text[0]); w[2] == 0 && !strings.HasPrefix(name, keptName) {
			list = append(list, store.SnapshotInfo{Name: name, Seq: history.Seq(w[0]), Size: uint64(w[1])})
		}
	}
}
