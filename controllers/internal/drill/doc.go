// Package drill writes what is proven about the backups of each ProtectionPolicy (status.proof, and
// the conditions Verified and Proven), and runs its drills.
//
// A drill restores the newest backup of one claim. It takes more claims only if they are a group,
// or if the user's Job mounts them together. status.proof.running has its step. Each pass derives
// from that step which objects should exist, creates those, and removes all others.
//
//	step            objects besides the temporary claims
//	--------------  ----------------------------------------------------------------------
//	Provision       none
//	Restore         none
//	Compare         a block alias, and a mover that reads the device
//	Check, Recheck  a block alias, and a pod that checks the file system
//	Replay          a file system alias, and a pod that only mounts it
//	Job             a copy of the CronJob's Job
//	Cleanup         nothing, not even the claims
//
// An alias is a second PersistentVolume of the restored Volume, with a claim in Cask's namespace.
// So Cask's own pods stay in that namespace, and can have the device of a file system claim.
//
// # Invariants
//
//  1. A drill passes only if each step has succeeded for each claim.
//  2. Only the Volume that was provisioned for a temporary claim from the drill's backup gets an
//     alias. No other PersistentVolume is changed, and no other claim is deleted.
//  3. The Job is that of a CronJob whose author has named the policy. It mounts only temporary claims.
//  4. A volume has one user at a time: an alias or the Job is created only while it is detached.
//  5. Each object names its policy and its drill, and the temporary claims go last. So no finalizer
//     is needed: whatever is left starts a pass, also if the policy is gone.
//
// # Failures
//
//	what happens                                           outcome
//	-----------------------------------------------------  ------------------------------------------
//	the backup is damaged or gone; the key does not fit    Failed
//	data differs; the file system is damaged; Job fails    Failed
//	the time is up while a step works                      Failed
//	the time is up while a step waits for the cluster      NotRun
//	no private key, room or quota; a name is taken         NotRun, and tried again within an hour
//	the CronJob is missing or breaks invariant 3           the same
//	a temporary claim is deleted; spec.drill is removed    NotRun
//	one of Cask's pods is evicted                          it starts again
//	the operator restarts                                  the drill continues
//	the policy is deleted                                  everything is removed
//
// Concurrency: one worker.
package drill

// +kubebuilder:rbac:groups=cask.storage,resources=protectionpolicies;backups;backupstores;volumes,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=protectionpolicies/status,verbs=update
// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=get;list;watch;create;delete
// +kubebuilder:rbac:groups="",resources=persistentvolumes,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=pods,verbs=list
// +kubebuilder:rbac:groups=storage.k8s.io,resources=storageclasses,verbs=list;watch
// +kubebuilder:rbac:groups=snapshot.storage.k8s.io,resources=volumesnapshots,verbs=list
// +kubebuilder:rbac:groups=snapshot.storage.k8s.io,resources=volumesnapshotcontents,verbs=get
// +kubebuilder:rbac:groups=batch,resources=cronjobs,verbs=get
// +kubebuilder:rbac:groups=batch,resources=jobs,verbs=get;create;delete
