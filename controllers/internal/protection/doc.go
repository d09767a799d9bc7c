// Package protection reconciles ProtectionPolicies. It creates and deletes Kubernetes' own
// VolumeSnapshots and VolumeGroupSnapshots, so they are restored like any other. They have the
// policy's label and no owner: deleting a policy deletes no snapshot.
//
// A series is the snapshots of one volume, or the groups of the policy. A claim that is deleted and
// created again has another volume, and so begins another series.
//
//	what is known of a series               what is done
//	--------------------------------------  -----------------------------------------------
//	a scheduled time has passed             one snapshot is requested, however many have passed
//	... and the last one is not ready       it gets 15 minutes; then it is replaced
//	... and that is a backup being uploaded it is replaced only after a day of trouble without progress
//	... and the volumes sleep, unchanged    none is requested, and the claims are not late
//	no rule keeps a good snapshot           it is deleted; those that are not ready never count
//	an overcommitted pool runs short        the policy's oldest one there goes, one each minute
//	... and that is a backup                it stays: it takes no space there
//	it is the last good one of a volume     it always stays
//
// Concurrency: one pass for each policy at a time, by controller-runtime.
package protection

// +kubebuilder:rbac:groups=cask.storage,resources=protectionpolicies,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=protectionpolicies/status,verbs=update
// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=list
// +kubebuilder:rbac:groups=snapshot.storage.k8s.io,resources=volumesnapshots,verbs=list;create;delete
// +kubebuilder:rbac:groups=groupsnapshot.storage.k8s.io,resources=volumegroupsnapshots,verbs=list;create;delete
