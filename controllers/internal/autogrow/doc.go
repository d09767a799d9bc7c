// Package autogrow expands PersistentVolumeClaims whose file systems fill up. Package growth has the
// rules, the invariants and the failures. The result is the condition Growable of the Volume, and
// events on the claim.
//
// Everything is read from the cache. The only requests are the patch of a claim, a condition that
// has changed, and their events.
//
// Concurrency: one worker, so that each step sees the space that earlier ones have asked for.
package autogrow

// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=list;watch;patch
// +kubebuilder:rbac:groups="",resources=persistentvolumes,verbs=list;watch
// +kubebuilder:rbac:groups=storage.k8s.io,resources=storageclasses,verbs=list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=volumes;storagepools,verbs=list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=volumes/status,verbs=update
// +kubebuilder:rbac:groups="",resources=events,verbs=create;patch
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=events,verbs=list;watch
