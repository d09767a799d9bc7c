//go:build linux

// Package fusefs mounts a share on a node whose kernel has no NFS client: a FUSE file system in
// front of package nfs. The server keeps all locks, so they agree with those of the kernel's client.
//
// # Caches
//
// A write returns when the server has it. It is also kept here until the server has committed it:
// at fsync, close and unlock, after commitInterval, and when too much is kept.
//
// The kernel caches data, the names of directories and, for a second, attributes. Opening a file
// shows all that was closed before, and taking a lock shows all that was written before.
//
// # Permissions
//
// FUSE does not pass a caller's supplementary groups. So the kernel checks permissions, and calls
// are made as root. Only new files are created as the caller, so that they never have another owner.
//
// # Failures
//
//	what happens                           result
//	-------------------------------------  ----------------------------------------------------
//	the server restarts                    Opens and locks are reclaimed, and kept writes are
//	                                       sent again in their order, before anything else runs.
//	the server has given a lock away       I/O through the descriptors that were open then fails
//	                                       with EIO. Their kept writes are dropped.
//	the server has forgotten an open file  It is opened again when it is next used.
//	a commit fails                         The next fsync or close of each descriptor fails.
//	a call waits for longer than Patience  A signal ends it with EINTR, and close fails with EIO.
//	                                       The call goes on in the background. But a write that is
//	                                       not sent yet is dropped, and a new lock is released.
//	the context ends                       All calls fail.
//
// # Concurrency
//
// Each request has a goroutine, and Serve waits for them all. Lock order: a node's turn, an attempt
// of the client, FS.mu. A node's open state, locks and kept writes change only in an attempt that
// has its turn, or in reclaim, which runs alone. The kernel is never notified with a turn held,
// because it may answer with a write. The process that serves must not use the mount.
package fusefs
