//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

import (
	"os"
	"syscall"
)

// The faults that setFaults can make.
const (
	faultWrites  = 1
	faultReads   = 2
	faultFlushes = 4
	faultFull    = 8   // writes of data, but not of labels, fail with ENOSPC
	faultTrims   = 16  // trims do nothing
	faultLooks   = 32  // reads pause between their looks at a block
	faultQuota   = 64  // writes of data with EDQUOT
	faultData    = 128 // writes of data with EIO

	faultOneFlush = 256 // the next flush fails after two seconds; all faults end with it
)

// setFaults is for tests. From now on, calls on the files of all extents fail, most of them
// with EIO.
func setFaults(kinds int) { C.cask_file_fault(C.int(kinds)) }

// setBadSector is for tests. Reads of the sector at byte off of f fail with e until it is
// written. There is one bad sector at a time.
func setBadSector(f *os.File, off int64, e syscall.Errno) {
	C.cask_bad_sector(C.int(f.Fd()), C.uint64_t(off), C.int(e))
}

// setUndoLog is for tests. It writes an undo log to fd: what a loss of power could undo.
func setUndoLog(fd uintptr) { C.cask_undo_log(C.int(fd)) }

// counts is for tests: requests to extents' files, and the bytes written.
type counts struct{ Reads, Writes, Flushes, Bytes uint64 }

func ioCounts() counts {
	var w [C.CASK_COUNT_WORDS]C.uint64_t
	C.cask_io_counts(&w[0])
	return counts{uint64(w[0]), uint64(w[1]), uint64(w[2]), uint64(w[3])}
}
