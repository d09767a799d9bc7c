//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"fmt"
	"syscall"

	"github.com/cask-storage/cask/pkg/store"
)

// errCksum is ZFS's ECKSUM on Linux.
const errCksum = C.int(syscall.EBADE)

// classifyErrno maps a C error code to an error class of package store.
func classifyErrno(e C.int) error {
	switch e {
	case 0:
		return nil
	case C.CASK_SUSPENDED:
		return store.ErrSuspended
	case C.CASK_STUCK:
		return errStuck
	case C.CASK_FORMAT, C.int(syscall.ENOTSUP):
		return store.ErrFormat
	case errCksum:
		return store.ErrCorrupt
	case C.int(syscall.ENOSPC), C.int(syscall.EDQUOT):
		return store.ErrNoSpace
	case C.int(syscall.EBUSY), C.int(syscall.EEXIST):
		return store.ErrInUse
	case C.int(syscall.ENOENT):
		return store.ErrNotFound
	}
	return fmt.Errorf("%w: %w", store.ErrIO, syscall.Errno(e))
}

// newExtentError returns the error of operation what on the extent at path, or nil if e is 0.
func newExtentError(what, path string, e C.int) error {
	err := classifyErrno(e)
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s extent %s: %w", what, path, err)
}
