// Package snapshot reconciles Snapshots. The volume's target takes and drops them
// (authority/kube). The operator watches over the object, so that a snapshot is dropped only
// when a person or a program has deleted it:
//
//	what is known of the object      what is done
//	-------------------------------  ------------------------------------------------
//	it lacks finalizer or label      both are set; then the target takes the snapshot
//	it is new, or has been taken     annotations record its UID and handle, for backups
//	its Volume was gone, and is back the target looks for the snapshot by its handle
//	a Volume is a copy of it         the Volume is listed in usedBy, until it has copied all
//	it is temporary and not used     it is deleted
//	... or its claim is gone         it is deleted, so that a linked clone copies
//	a Replication's, and its claim   it is deleted, so that the Volume can go
//	is gone
//	it is deleted, and used          it stays until no Volume reads from it; see below
//	it is deleted                    the target may drop the snapshot (releasing)
//	... and the target has done so   the finalizer is removed
//	... and its Volume is gone       the finalizer is removed
//	... with its kind                nothing: uninstalling deletes no data
//
// A Volume begins to read from a snapshot only when usedBy lists it. releasing is set in the
// same object, when the list is empty, and nothing is added after that. So no Volume loses its
// source, however old the operator's view of the Volumes is.
//
// A Volume stays while it has Snapshots: see package volume.
//
// Concurrency: one pass for each Snapshot at a time, by controller-runtime.
package snapshot

// +kubebuilder:rbac:groups=cask.storage,resources=snapshots,verbs=get;list;watch;update;delete
// +kubebuilder:rbac:groups=cask.storage,resources=snapshots/status,verbs=update
// +kubebuilder:rbac:groups=cask.storage,resources=volumes,verbs=get;list;watch
// +kubebuilder:rbac:groups=apiextensions.k8s.io,resources=customresourcedefinitions,verbs=get,resourceNames=snapshots.cask.storage
