//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import "context"

// WaitForSpace makes the writes of all stores in this process wait when the file system of
// their extent is full, until ctx ends. Otherwise such a write suspends its pool. It has no
// effect on a vhost-user disk, which does not say why a write failed.
func WaitForSpace(ctx context.Context) {
	C.cask_wait_for_space(1)
	context.AfterFunc(ctx, func() { C.cask_wait_for_space(0) })
}

// WaitsForSpace reports whether writes have been waiting for more than half a second.
func WaitsForSpace() bool { return C.cask_waits_for_space() != 0 }
