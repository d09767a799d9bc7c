// Package verify has the stored parts of each series read and checked within the store's
// verifyEvery. A mover does that (internal/app/moverd/prove), one share at a time. It records
// damage in the bucket, so that the next backup sends those blocks again. This package records it in
// the condition Intact of the Backups or of the Replication, and tells the namespace by an event.
//
// # Invariants
//
//  1. A round is complete only when movers have read shares that add up to the whole.
//  2. Only a mover's report says that something is damaged, or no longer is. An outage says neither.
//  3. A report counts once, and its pod is removed only after the cache shows it as recorded.
//  4. The progress of a series moves to each new Backup, before retention can delete the old one.
//
// # When a mover starts
//
//	what has happened                               share
//	----------------------------------------------  -----------------------------------------
//	a day has passed, or a shorter verifyEvery      all that is due, also after an outage
//	the store's annotation cask.storage/verify      the whole
//	a drill could not read a backup                 the whole, so that the next backup heals
//	a backup follows a damaged one                  the smallest: known damage is always read
//	a mover has failed                              the same again, after at most an hour
//
// Concurrency: each of the two reconcilers makes one pass at a time.
package verify

// +kubebuilder:rbac:groups=cask.storage,resources=backups;backupstores;protectionpolicies;replications,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=backups/status;replications/status,verbs=update
// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=list;watch
