// Package series stores the backups of volumes in a bucket, and reads them again. A series is the backups of one
// volume or of one replicated group. A point is one instant of it, with one member for each volume.
//
// docs/backup-format.md has the format, the reasons for it and the table of failures.
//
//	SERIES/manifests/NUMBER  signed; the one with the highest number is the whole state of the series
//	SERIES/index/ID          the place and the hash of each block, encrypted with the key of the series
//	SERIES/index/ID.copy     the same bytes again
//	SERIES/parts/ID          blocks, encrypted to the recipients
//
// # Invariants
//
//  1. A point exists when the newest manifest names it. All that it refers to was stored before that manifest.
//  2. A change counts only if its manifest was still the newest after it was stored, or a newer one contains it.
//     The newest manifest is never deleted. So a late writer that reuses a deleted number notices that.
//  3. An object is deleted only if a manifest does not refer to it and forbids its writer to finish.
//     Clocks and listings decide when that happens, but not whether it is safe.
//  4. A read returns the bytes of the snapshot or an error. An unreadable block never becomes zeroes.
//  5. Damage is reported only if the store has answered. An outage is never damage.
//  6. Only the owner adds points.
//
// # Errors
//
// Errors have one of this package's classes, or [block.ErrMedium], or come from the bucket, the source or the context.
// Each operation can be repeated after any error.
//
// # Concurrency
//
// All methods are safe for concurrent use, also from several processes and clusters. There are no locks.
// No goroutine outlives the call that started it.
package series
