// Package share maintains the objects of a Volume with spec.share.
//
//	object                              exists
//	----------------------------------  ---------------------------------------------------------
//	Service VOLUME-share                from the placement of the volume until its deletion
//	PersistentVolume and claim          as long, so that a start does not wait for their binding
//	Service VOLUME-export               while the share is open to machines outside the cluster
//	Deployment VOLUME-share             while the share is needed
//
// A share is needed while it has clients, or while it is open and its user's PersistentVolume is
// bound. It is not needed in the recycle bin, during a rollback, or while a Replication withholds
// the volume. A Replication that only demotes waits for the clients, which need the server to unmount.
//
//	when                                then
//	----------------------------------  ---------------------------------------------------------
//	the Service is deleted              It gets the same address again while there are clients.
//	the claim or its volume is deleted  Both are created again after the pod has ended.
//	the pod's file system has failed    The pod is deleted, so that the next one mounts it again.
//	outside access changes              The pod restarts at once.
//	an image or a setting changes       The pod restarts in its turn (--volume-updates-at-once).
//	a Replication has taken the disk    The next pod starts after Kubernetes has detached it.
//	pod and attachment are gone         Its part of status.share is cleared.
//
// Concurrency: one pass at a time. decide is pure.
package share

// +kubebuilder:rbac:groups=cask.storage,resources=volumes;storagepools,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=volumes/status;volumes/finalizers,verbs=update
// +kubebuilder:rbac:groups="",resources=persistentvolumes;persistentvolumeclaims,verbs=list;watch;create;delete
// +kubebuilder:rbac:groups="",resources=nodes,verbs=list;watch
// +kubebuilder:rbac:groups="",resources=events,verbs=create;patch
// +kubebuilder:rbac:groups=storage.k8s.io,resources=volumeattachments,verbs=list;watch
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=pods,verbs=list;watch;delete
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=secrets,verbs=get
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=services,verbs=list;watch;create;update;delete
// +kubebuilder:rbac:groups=apps,namespace=cask-system,resources=deployments,verbs=list;watch;create;update;delete
