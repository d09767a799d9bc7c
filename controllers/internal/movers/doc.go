// Package movers is the operator's side of mover pods (internal/rules/mover): it creates the
// Secrets that they mount, and reads what they report. Package resources builds the pods.
//
// A reconciler runs a mover once in these steps:
//
//  1. Client.Start creates the pod.
//  2. Client.Status reads its progress, and Waiting says why it does not run.
//  3. Outcome returns its report. The reconciler records that in its own object.
//  4. Client.Remove deletes the pod, which frees its name.
//
// For a lasting mover it calls Client.Prepare, and creates the Deployment itself.
//
// Concurrency: a Client is a value, and may be used from any goroutine.
package movers

// +kubebuilder:rbac:groups="",namespace=cask-system,resources=pods,verbs=get;list;watch;create;delete
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=secrets,verbs=get;create;update
// +kubebuilder:rbac:groups=cask.storage,resources=backupstores,verbs=get;list;watch
// +kubebuilder:rbac:groups=cask.storage,resources=backupstores/finalizers,verbs=update
