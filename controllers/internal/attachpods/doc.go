// Package attachpods replaces outdated attach pods without a drain. The I/O of mounted volumes
// goes through these pods, so Kubernetes must not replace them (the DaemonSet is OnDelete).
//
//	the pod                                       what is done
//	--------------------------------------------  ----------------------------------------------
//	is outdated, and the template can take over   It is retired: it moves to a DaemonSet of its
//	                                              own, so cask-attach starts a new pod next to it.
//	is retired, and serves volumes                An annotation names them.
//	is retired, serves none, and the node's       It is deleted, with a grace period that never
//	current pod gets the new attachments          ends. Its DaemonSet goes with it.
//
// csi/DESIGN.md has the invariants and the failures. The reconciler keeps no state, and one
// pass handles all nodes.
//
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=events,verbs=list;watch
// +kubebuilder:rbac:groups="",namespace=cask-system,resources=pods,verbs=list;watch;update;delete
// +kubebuilder:rbac:groups=apps,namespace=cask-system,resources=daemonsets,verbs=get;list;watch;create
package attachpods
