// Package restore lists the backups of a bucket, and brings them back: as claims of a cluster, or
// as a raw image without one.
//
// # Invariants
//
//  1. Nothing is written to the bucket, and no existing object or file is changed.
//  2. Each VolumeSnapshotContent has the deletion policy Retain. So deleting what Claims has created
//     never deletes a backup.
//  3. No claim is created before the API server has accepted all of them in a dry run.
//  4. What a manifest says is not authenticated here, because that takes a key. It is printed
//     without control characters, and the cluster checks the backup before it serves it.
//
// Concurrency: no goroutine outlives the call that has started it.
package restore
