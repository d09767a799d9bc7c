// Package bucket stores the objects of backups in S3.
//
// # Invariants
//
//  1. An object is written once and never changed. It is visible whole, or not at all.
//  2. A read returns exactly the stored bytes that it asked for, or an error. It does not detect that the store has
//     corrupted them: that is the job of the caller's hashes.
//  3. Only [ErrNotFound] means that an object is absent. A missing bucket, a refusal or an outage never looks like a
//     missing object or an empty list.
//  4. A write that fails with [ErrUnavailable] or with the error of its context may have happened, or may still happen.
//  5. An error names the object, the cause and the next step. It never contains a credential.
//
// # Object lock
//
// S3 locks versions, not keys. Anyone with the credentials can hide a locked version behind a delete marker or a newer
// version, and If-None-Match then passes. So in a bucket with object lock, the object of a key is its oldest version,
// and delete markers mean nothing. Hidden objects need no repair: reads and lists still find them. Delete removes all
// versions of a key, which frees their space, and never leaves a marker.
//
// Keys that may not read the bucket's lock configuration see it as a bucket without object lock.
//
// In other buckets the object is the current version. With versioning, a lifecycle rule must remove deleted versions.
//
// # Concurrency
//
// All methods are safe for concurrent use.
package bucket
