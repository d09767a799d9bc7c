//go:build caskzfs

package dmu

// #include <stdlib.h>
// #include "shim.h"
import "C"

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
	"unsafe"

	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/vhostuser"
)

// backEndWait is how long requests wait for a back end. Only tests change it.
var backEndWait = time.Minute

// vhost is a medium that keeps a connection to its back end.
type vhost struct {
	lock    *os.File
	from    vhostuser.Source
	ring    *C.cask_vhost
	stop    context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	session *vhostuser.Session // the last one
	err     error              // there will be no other
}

// dialVhost takes over the lock, and returns when the first connection is there.
func dialVhost(lock *os.File, from vhostuser.Source) (medium, error) {
	ctx, stop := context.WithCancel(from.Context())
	v := &vhost{lock: lock, from: from, ring: C.cask_vhost_new(), stop: stop}
	v.changed.L = &v.mu
	v.registerRing(v.ring)
	if err := v.connect(ctx, nil); err != nil {
		return nil, errors.Join(v.wrapError(err), v.Close())
	}
	v.running.Go(func() { // ended by Close
		err := v.serve(ctx)
		v.mu.Lock()
		v.err = v.wrapError(err)
		v.mu.Unlock()
		v.changed.Broadcast()
		C.cask_vhost_fail(v.ring)
	})
	return v, nil
}

func (v *vhost) wrapError(err error) error {
	return fmt.Errorf("extent %s: %w: %w", v.lock.Name(), store.ErrIO, err)
}

func (v *vhost) registerRing(ring *C.cask_vhost) {
	path := C.CString(v.lock.Name())
	defer C.free(unsafe.Pointer(path))
	C.cask_vhost_name(path, ring)
}

func (v *vhost) connect(ctx context.Context, before *vhostuser.Disk) error {
	ctx, cancel := context.WithTimeout(ctx, backEndWait)
	defer cancel()
	s, err := vhostuser.Dial(ctx, v.from, before)
	if err != nil {
		return err
	}
	r := C.cask_ring{
		memory: (*C.char)(unsafe.Pointer(&s.Memory[0])), bytes: vhostuser.MemorySize, entries: vhostuser.RingSize,
		available_at: vhostuser.AvailableAt, used_at: vhostuser.UsedAt, free_at: vhostuser.FreeAt, transfer: C.uint32_t(s.Transfer),
		kick: C.int(s.Kick), call: C.int(s.Call), socket: C.int(s.Socket),
		durable: C._Bool(s.Durable), discard: C._Bool(s.Discard), poll: C._Bool(s.Poll),
	}
	if s.SCSI {
		r.scsi_block = C.int(s.BlockSize)
	}
	C.cask_vhost_connect(v.ring, r, C.uint64_t(s.Size))
	v.mu.Lock()
	defer v.mu.Unlock()
	v.session = s
	v.changed.Broadcast()
	return nil
}

// serve handles completions, and reconnects whenever a connection ends.
func (v *vhost) serve(ctx context.Context) error {
	for {
		s := v.session
		stop := context.AfterFunc(ctx, s.Hangup)
		e := C.cask_vhost_serve(v.ring)
		stop()
		s.Close()
		if e != 0 {
			return errors.New("the vhost-user back end has answered a request that it did not get")
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := v.connect(ctx, &s.Disk); err != nil {
			return err
		}
	}
}

func (v *vhost) size() (uint64, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.session.Size, v.err
}

// refreshSize reconnects, because a connection keeps the size that it began with.
func (v *vhost) refreshSize() error {
	ctx, cancel := context.WithTimeout(v.from.Context(), backEndWait)
	defer cancel()
	size, err := v.from.Size(ctx)
	if err != nil {
		return v.wrapError(err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.err == nil && v.session.Size < size {
		v.session.Hangup()
		v.changed.Wait()
	}
	return v.err
}

func (v *vhost) Fd() uintptr { return v.lock.Fd() }

func (v *vhost) Close() error {
	v.stop()
	v.running.Wait()
	v.registerRing(nil)
	C.free(unsafe.Pointer(v.ring))
	return v.lock.Close()
}
