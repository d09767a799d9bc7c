// Package replication reconciles Replications. Function decide is the whole policy, and is pure.
// The mover (internal/backup/orders) and the targets (Snapshots with spec.pull) only obey.
//
//	          demote            last point is stored
//	Primary ---------> Demoting --------------------> Standby <-----------+
//	 ^  |                                               | promote         |
//	 |  |              store and volumes are ready      v                 |
//	 +--|------------------------------------------ Promoting             |
//	    | the series has another owner                  ^ promote --force |
//	    +--------------> Superseded or Refused ---------+--> Resyncing ---+
//	                                                 resync
//
// # Invariants
//
//  1. The store has one owner at a time, and takes points only from it (internal/backup/series).
//     A takeover names the owner that the person saw, and fails if there is another one.
//  2. Only a request with the present status.token takes a series from another site, or lets
//     data of this site be overwritten. The spec never does.
//  3. A volume is overwritten only while it has the label Standby. It gets that label if it was
//     never used, if the store has its content, or if a VolumeSnapshot has.
//  4. It loses the label only after a round that gave all members the content of one point.
//  5. The Snapshots of status.point have the content of that point. They are deleted only after
//     the status names others.
//  6. The Snapshots of a round are created once, after the status names it. One that is created
//     again would be of a later instant.
//  7. There is at most one round, so a slow link lengthens the interval and queues nothing.
//
// # Failures
//
//	what happens                              result
//	----------------------------------------  ----------------------------------------------------
//	the store or the mover is unavailable     no round begins; the primary goes on serving
//	a snapshot or a put fails                 the round is dropped; the next one has its changes
//	the answer to a put is lost               the ID in the newest manifest tells
//	a standby's target crashes midway         the next target repeats the pull
//	the standby is far behind                 it goes to the newest point in one step
//	a claim grows, or is added                the standby expands or creates its claim first
//	a pod waits for a new standby claim       the CSI controller refuses its first attachment
//	a claim is removed                        its standby stays withheld, with its last snapshot
//	two sites are promoted at once            one manifest wins; the other promotion fails
//	the newest point cannot be read           a forced promotion uses the last one that all have
//	the store is lost with the primary        --local does the same; the series is taken later
//	the store is empty, or older than it was  the primary begins a new history; standbys follow it
//	another site begins the series again      standbys keep their data, and say so
//	the status is lost, or from a backup      it is rebuilt from the Volumes and the Snapshots
//	the Replication is deleted                its mover goes; withheld volumes stay withheld
//
// Concurrency: one pass for each Replication at a time, by controller-runtime.
package replication

// +kubebuilder:rbac:groups=cask.storage,resources=replications,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=replications/status,verbs=update
// +kubebuilder:rbac:groups=cask.storage,resources=volumes,verbs=get;list;watch;patch
// +kubebuilder:rbac:groups=cask.storage,resources=snapshots,verbs=get;list;watch;create;delete
// +kubebuilder:rbac:groups=storage.k8s.io,resources=volumeattachments,verbs=get;list;watch
// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=get;list;watch;create;patch
// +kubebuilder:rbac:groups=snapshot.storage.k8s.io,resources=volumesnapshots,verbs=list;create
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=secrets,verbs=get;create
