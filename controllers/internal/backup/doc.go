// Package backup reconciles BackupStores and Backups. It never sees the bucket: movers do the work
// and report (package movers). There are three reconcilers, each with a pure decision:
//
//	of               mover             file
//	---------------  ----------------  ----------------------------------
//	a store          probe             store.go
//	a series         upload, maintain  decide.go, upload.go, maintain.go
//	imported Backup  describe          imported.go
//
// # Invariants
//
//  1. A Backup is Ready only after a mover has found its point in the bucket, and not deleted.
//  2. The Snapshot of a Backup stays until that, or until the Backup is deleted. It keeps its Volume.
//  3. A series has one mover at a time, because all have the same name. The cluster has at most
//     Settings.BackupsAtOnce of them, and series get their turns in order.
//  4. Only the deletion of its Backup deletes a point. A missing object deletes nothing.
//  5. The last Backup of a series stays, also if it is deleted, until nothing is left to expire.
//     So a series is maintained without its volume.
//  6. A mover's pod is removed only after its report is in the status. One that has failed stays
//     until the next attempt, which keeps its log and times the back-off.
//
// # Failures
//
//	what happens                            what is done
//	--------------------------------------  ------------------------------------------------------
//	a mover fails, or is killed             another starts after 10 s, then 20 s, up to 10 minutes;
//	                                        Ready has its reason. An upload is never given up
//	... with a reason of the store          the store is probed again
//	the store is not ready                  no mover starts, so nothing expires
//	... because it is full                  deletions go on
//	the store is deleted                    uploads wait; deleted Backups go, and their points stay
//	a mover's node is lost                  its pod is deleted by force 2 minutes after its eviction
//	a mover's pod is refused or waits       Ready says why
//	the volume sleeps                       it wakes while a mover reads it
//	the volume is down                      its uploads wait, and take no turn
//	the claim is deleted during the upload  the Snapshot keeps the Volume, and the upload ends
//	the Backup is deleted during it         the mover is stopped; its parts are collected later
//	the Snapshot is gone, or the status     a mover looks for the point: Ready, or else Abandoned
//	a Snapshot never gets its Backup        it is deleted after an hour
//	the cluster's key does not fit          the next mover gets the store's private key
//	a volume restores from a deleted point  nothing of the series expires
//	the whole cluster is cloned or set back points without a Backup are no base for a list of changes
//	the kind Backup is deleted              the objects go, and their points stay
//
// Concurrency: each reconciler makes one pass at a time.
package backup

// +kubebuilder:rbac:groups=cask.storage,resources=backups,verbs=get;list;watch;update;delete
// +kubebuilder:rbac:groups=cask.storage,resources=backups/status;backupstores/status,verbs=update
// +kubebuilder:rbac:groups=cask.storage,resources=backups/finalizers,verbs=update
// +kubebuilder:rbac:groups=cask.storage,resources=snapshots,verbs=get;list;watch;update;delete
// +kubebuilder:rbac:groups=apiextensions.k8s.io,resources=customresourcedefinitions,verbs=get,resourceNames=backups.cask.storage
