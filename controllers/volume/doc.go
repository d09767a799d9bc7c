// Package volume reconciles Volumes: it finds a place for the replicas, records
// it, and keeps the pods, Services and PodDisruptionBudget of the volume as
// they should be; when a Volume is deleted it takes the pods down and has the
// extents released before it lets the object go.
//
// Each pass is gather (everything from the API, into a State), decide (pure:
// State in, Plan out) and apply. A pass does at most one kind of change to
// the Volume itself and relies on the watch for the next one, so that what was
// decided is recorded before anything is built on it: first the finalizer, then
// the placement, then Services, then their addresses, then Deployments. Writes
// of the Volume carry the resourceVersion that was gathered: a decision taken
// on an old state fails and is taken again.
//
// Replicas are placed where their pods can run and their extents fit. A new volume
// begins without some of its replicas when nodes are missing, for maintenance or permanently, if
// each write is still on as many replicas as declared (internal/rules/placement, Least). The
// condition Placed is False until every replica has a place; one that gets it later is rebuilt
// before it votes. It needs room for the volume's snapshots too, and gets another place if it
// cannot be built; see space.go. Placement also counts pod slots, memory, CPU and Service
// addresses, so that it preempts no pod; see room.go.
//
// A replica that is to go is marked (leaving), loses its vote by its target, and
// only then its pod, its Service and its extent; see membership.go. The mark is in
// the object that holds the record, which gives no marked replica a vote: so what
// was seen without a vote once, in however old a copy, never has one again. Its
// extent stays while the volume is damaged or does not serve (lastcopy.go).
//
// The target follows its pod (follow.go). A replica moves on request, for locality or to rebalance
// a pool (relocate.go). With locality strict it never leaves its node (strict.go).
//
// # Restored, edited and abandoned objects
//
// A Volume without replicas is placed only if it is new. Otherwise its extents are adopted, or
// it waits: see the table in adopt.go. kubectl cask recover chooses extents in the same way.
// A new Volume whose claim is deleted before it is bound is
// deleted too (abandoned.go). Deleted objects are created again, and the fields that I/O needs
// are put back (edits.go, services.go). While hosts could not connect again, the condition
// Reachable is False and the state is not Healthy (reachable.go).
//
// # Drained nodes
//
// A drained node may never return: managed clusters delete it next, with its disks. So
// after a drain every volume, used or not, can be served without that node.
//
// A drain evicts pods as the volume's PodDisruptionBudget allows, and the API server tells
// no one that it refused one. So a node counts as being drained when it is cordoned, is being
// deleted, or has the taint of a tool that removes nodes. The table (emptied.step) says
// what is done about each replica there:
//
//	what is known of the replica         what is done
//	-----------------------------------  -------------------------------------------------
//	a pause was accepted                 It may be evicted.
//	some replica has unreadable blocks   This one may have their last good copy. It counts
//	                                     as needed; if it is behind, it is only held.
//	it is behind or has no vote          It may be evicted, unless a leaving replica is
//	                                     about to hand over to it.
//	I/O waits already                    It is held, for it may be what is waited for.
//	the volume survives without it       It may be evicted, one replica at a time; after
//	                                     the target, if that is there and the next one
//	                                     needs to hear this replica.
//	others will soon be in sync          It is held until then.
//	the volume needs it                  It is held, and once the node has been cordoned
//	                                     for as long as a copy takes, copied to another
//	                                     node. When its vote is gone it may be evicted.
//	... and no node has room             The condition Drainable names the reason, and the
//	                                     command that accepts a pause.
//
// The budget does not hold a pod that is not running; a finalizer does (drainguard.go).
// A needed replica that has lost its pod starts on the drained node again (readmit.go).
// Each node with data also has a drain guard, which holds the drain while a replica has no pod
// or no budget, and while an extent waits for its adoption (nodeguard.go).
//
// # Sleep
//
// A healthy volume that nothing needs has no pods. sleep.go has the phases, needs.go the reasons to
// be awake, and asleep.go what the operator does meanwhile in place of a target.
//
// # Recycle bin
//
// A volume whose claim was deleted can stay for spec.keepDeleted (bin.go), unless another needs its
// space (reclaim.go).
//
// # Fields and Secrets
//
// The operator's own fields are the finalizer, status.replicas[] id, node, pool,
// zone, address, leaving and releasing, the first status.voters,
// status.nextReplica, status.target.address and zone, and the conditions Placed, PodsReady, Drainable and Deleting; of what the target writes it
// touches only state and Serving, and only when the target that wrote them is
// gone. While the volume sleeps it writes the replicas' states and Healthy too. It also writes status.sleep, status.provisioning, status.target.keys, the conditions Restored,
// ExtentsListed and Reachable, and the whole record when it adopts extents. It keeps the
// places of the replicas in an annotation, for backups without status (lastknown.go).
//
// A volume whose nodes authenticate has a Secret with its keys. It is created before the target
// and deleted with the Volume; see keys.go. Each volume also has a Secret with the key that its
// target and replicas authenticate with; see peers.go.
//
// Concurrency: one pass for each Volume at a time, by controller-runtime. Passes of different
// Volumes run together, except while they take room or a turn to be updated (allot.go).
package volume

// +kubebuilder:rbac:groups=cask.storage,resources=volumes,verbs=get;list;watch;update;patch;delete
// +kubebuilder:rbac:groups=cask.storage,resources=volumes/status,verbs=update
// +kubebuilder:rbac:groups=cask.storage,resources=volumes/finalizers,verbs=update
// +kubebuilder:rbac:groups=cask.storage,resources=storagepools,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=snapshots;backupstores,verbs=get;list;watch
// +kubebuilder:rbac:groups="",resources=nodes,verbs=get;list;watch
// +kubebuilder:rbac:groups="",resources=pods,verbs=list
// +kubebuilder:rbac:groups=networking.k8s.io,resources=servicecidrs;ipaddresses,verbs=list
// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=get
// +kubebuilder:rbac:groups="",resources=persistentvolumes,verbs=get;list
// +kubebuilder:rbac:groups=storage.k8s.io,resources=volumeattachments,verbs=get;list;watch
// +kubebuilder:rbac:groups=apiextensions.k8s.io,resources=customresourcedefinitions,verbs=get,resourceNames=volumes.cask.storage
// +kubebuilder:rbac:groups="",resources=events,verbs=create;patch
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=pods,verbs=get;list;watch;update;delete
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=pods/resize,verbs=patch
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=secrets,verbs=get;create;update
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=services,verbs=get;list;watch;create;update;delete
// +kubebuilder:rbac:groups=apps,namespace=cask-system,resources=deployments,verbs=get;list;watch;create;update;delete
// +kubebuilder:rbac:groups=policy,namespace=cask-system,resources=poddisruptionbudgets,verbs=get;list;watch;create;update;delete
