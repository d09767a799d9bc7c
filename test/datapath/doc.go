// Package datapath is a random test of the whole data path on real ZFS. The target runs in the
// test's process. Each replica is a process of its own with the engine of pkg/store/dmu, so a
// kill loses what was not flushed. CONTRIBUTING.md says how to run it.
//
// # A run
//
// A seed decides the shape of a volume (replicas, record size, compression, backlog, encryption, deduplication) and its
// steps: writes, trims, zeroes, flushes, reads, snapshots and their deletion, clones, rollbacks
// (also interrupted ones), growth, bad sectors, repairs of a replica that silently differs, kills
// of replicas and of the target, outages, replaced disks and new targets. steps_test.go has their
// weights. The seed does not decide the timing of the processes, so a failure may need several
// runs to show again.
//
// After each round of steps all replicas come back, and the test compares with a shadow copy:
//
//   - what the host reads from the volume and from each snapshot;
//   - what the store of each replica has, in the volume and in each snapshot;
//   - the lists of changed blocks of the target and of each replica, also since deleted snapshots;
//   - what is restored from each backup. Snapshots are backed up incrementally to a bucket in memory,
//     also during outages, and random backups expire.
//
// Then zdb looks for leaks in the pool of one replica, and in all pools after the last round.
//
// # What may be lost
//
// A session may end only after a write quorum was killed. Each sector then has its flushed
// content or a later one (shadow_test.go). A replica may fail to read a record only if the test
// has corrupted it there, or if the replica had no source with a good copy. A host may fail to
// read a record only if that is true of all replicas (damage_test.go).
package datapath
