// Package dmu is a store.Store on the DMU of ZFS in user space. A volume is an ordinary zvol in
// an ordinary pool on one extent file, which any machine with OpenZFS can import and read.
// DESIGN.md explains how it works, and what happens when something fails.
//
// # Files
//
// Go files call C through shim.h. The C files are two layers. Those whose names begin with
// runtime_ are what ZFS runs on: threads, task queues, I/O, allocation and memory (runtime.h).
// The others are the volume: its format and its operations (volume.h).
//
// # Format
//
// The pool's label has the comment "cask volume v1", which Create writes last. The dataset
// <pool>/vol has these objects, in the pool's byte order:
//
//	object 1  data        as in any zvol
//	object 2  properties  as in any zvol: a ZAP with "size"
//	object 3  mark        8192 bytes
//	  0  magic "CASKMARK"     32  tainted: content changed after the mark moved
//	  8  version, 1           40  offset and
//	 16  mark (Seq)           48  length of an unmap that may be unfinished
//	 24  TXG of this record   56  number of checkpoints
//	 64  252 checkpoints (TXG, Seq), ascending: what changed after Seq was born after TXG
//	4096 number of ghosts     4104 bytes per region of object 5
//	4112 170 ghosts (TXG, offset, length), by offset: changes without a birth, see ghost.c
//	object 4  metadata    16384 bytes: magic "CASKMETA", version 1, length; content from 64
//	object 5  regions     an array of TXGs: when each region was last zeroed, even in part
//	object 6  ring        16 MiB, or missing: the journal's, see ring.c and pkg/store/dmu/internal/journal
//	object 7  description missing, or as object 4 with magic "CASKDESC", in blocks of 16384 bytes
//
// While the ring has writes that the pool lacks, the pool's feature storage.cask:journal is active.
//
// An encrypted extent is that pool in aes-xts-plain64, with sectors of 4096 bytes from offset 0. Two
// detached LUKS2 headers are at 1 MiB and 3 MiB of the extent, in ZFS's unused boot area.
//
// A snapshot of <pool>/vol belongs to the volume if it has these user properties:
//
//	cask:seq   the Seq of the operation that took it
//	cask:size  the size of the volume then, in bytes
//	cask:drop  the Seq of the operation that drops it, or 0
//
// The snapshot cask_kept is a kept state; its cask:seq is the mark plus one. cask_kept_<name>
// is a snapshot of the kept state that was dropped later. The property cask:lost of <pool>/vol
// lists the ranges lost during the last log replay, as "offset+length …".
//
// ZFS has a checksum for each block, so the records have none. The versions are frozen: a store
// with a higher one is refused with store.ErrFormat.
//
// # Concurrency
//
// As store.Store. A call that ZFS may block forever runs on its own thread or goroutine, with its
// own memory. So it can be abandoned when the pool is suspended or ZFS is stuck. Close waits for
// all others. Flushes run on a bounded number of threads. Concurrent reads, batches of operations
// and write-backs occupy no Go thread (async.go).
//
// # Process
//
// ZFS runs once per process, and the bounds on memory are those of the process: the last
// Options.Memory counts. When an assertion in ZFS fails, the process aborts.
package dmu
