//go:build caskzfs

package dmu

// #include <stdlib.h>
// #include "shim.h"
import "C"

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu/internal/luks"
)

// headerOffsets are in the boot area, which ZFS leaves alone. Frozen.
var headerOffsets = [2]C.uint64_t{1 << 20, 3 << 20}

// lockedExtent is a medium with its encryption.
type lockedExtent struct {
	medium
	path *C.char

	rekeying sync.Mutex
	unlocked atomic.Pointer[luks.Unlocked] // nil: it is not encrypted
}

// unlockExtent locks the extent against other processes, and finds its data key if it is
// encrypted. It writes nothing.
func unlockExtent(o Options) (*lockedExtent, error) {
	m, err := lockExtent(o)
	if err != nil {
		return nil, err
	}
	x := &lockedExtent{medium: m, path: C.CString(o.Path)}
	C.cask_locked(x.path, C.int(m.Fd()))
	if err := x.findDataKey(o); err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return x, nil
}

// findDataKey looks at ZFS's labels first. Where they are blank or readable, a header can only be
// left from an interrupted Create.
func (x *lockedExtent) findDataKey(o Options) error {
	if _, err := readLabel(o.Path); err == nil || errors.Is(err, store.ErrNotFound) {
		return nil
	}
	u, err := luks.Unlock(x, o.Keys)
	switch {
	case err == nil:
		return x.useDataKey(&u)
	case errors.Is(err, luks.ErrNoHeader):
		return nil
	}
	return newHeaderError(o.Path, err)
}

func newHeaderError(path string, err error) error {
	switch {
	case errors.Is(err, luks.ErrDamaged):
		err = fmt.Errorf("%w in both copies; rebuild the replica: %w", err, store.ErrCorrupt)
	case errors.Is(err, luks.ErrUnknown):
		err = fmt.Errorf("%w: %w", err, store.ErrFormat)
	}
	return fmt.Errorf("extent %s: %w", path, err)
}

// newDataKey begins the encryption of an extent without labels, or ends it if there are no keys.
func (x *lockedExtent) newDataKey(o Options) error {
	if len(o.Keys) == 0 {
		return x.useDataKey(nil)
	}
	u, err := luks.Create(x, o.Keys[0])
	if err != nil {
		return newHeaderError(o.Path, err)
	}
	return x.useDataKey(&u)
}

// useDataKey must not be called while the pool is open.
func (x *lockedExtent) useDataKey(u *luks.Unlocked) error {
	var key unsafe.Pointer
	if u != nil {
		key = unsafe.Pointer(&u.DataKey[0])
	}
	x.unlocked.Store(u)
	return newExtentError("set up the cipher of", C.GoString(x.path), C.cask_use_key(x.path, key))
}

// ReadHeader implements luks.Disk.
func (x *lockedExtent) ReadHeader(i int, b []byte) error {
	return classifyErrno(C.cask_raw_read(x.path, unsafe.Pointer(&b[0]), C.size_t(len(b)), headerOffsets[i]))
}

// WriteHeader implements luks.Disk.
func (x *lockedExtent) WriteHeader(i int, b []byte) error {
	return classifyErrno(C.cask_raw_write(x.path, unsafe.Pointer(&b[0]), C.size_t(len(b)), headerOffsets[i]))
}

// Flush implements luks.Disk.
func (x *lockedExtent) Flush() error { return classifyErrno(C.cask_raw_flush(x.path)) }

func (x *lockedExtent) Close() error {
	err := x.useDataKey(nil)
	C.cask_locked(x.path, -1)
	C.free(unsafe.Pointer(x.path))
	return errors.Join(err, x.medium.Close())
}

// KeyID returns the ID of the key that the extent needs, or "" if it is not encrypted.
func (s *Store) KeyID() string { return s.lock.keyID() }

func (x *lockedExtent) keyID() string {
	if u := x.unlocked.Load(); u != nil {
		return u.KeyID
	}
	return ""
}

// Rekey makes the first of keys the one that the extent needs, and repairs its headers. No data is
// rewritten. Unless keys have the extent's key, it changes nothing. It does not encrypt an extent.
func (s *Store) Rekey(keys diskkey.Ring) error {
	if err := s.enter("key change"); err != nil {
		return err
	}
	defer s.leave()
	x := s.lock
	x.rekeying.Lock()
	defer x.rekeying.Unlock()
	u := x.unlocked.Load()
	if u == nil {
		return nil
	}
	if err := s.checkExtentFile(); err != nil {
		return err
	}
	if err := luks.Wrap(x, *u, keys); err != nil {
		return newHeaderError(s.opt.Path, err)
	}
	x.unlocked.Store(&luks.Unlocked{DataKey: u.DataKey, KeyID: keys[0].ID()})
	return nil
}
