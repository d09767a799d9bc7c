// Package nodefailure moves pods away from nodes that Kubernetes has lost, as far
// as Cask has fenced what they write to. It moves nothing else: the taint
// node.kubernetes.io/out-of-service applies to a whole node, so it could also start a second
// instance of pods with other storage, or none.
//
// # The rule
//
// Decide applies this table to one node. A node is reachable if its kubelet has renewed its lease
// recently. Kubernetes sets Ready to Unknown when a kubelet stops reporting, and to False when the
// kubelet itself says so.
//
//	what is known                       what is done                          why it is safe
//	----------------------------------  ------------------------------------  ------------------------------------------
//	Ready is True                       A withdrawn attachment is given       The same node goes on with the same
//	                                    back, if Kubernetes still counts      attachment; no other had one meanwhile.
//	                                    on it.
//	Most nodes are not ready, or not    Nothing.                              I/O needs no API server. The fault is
//	reachable                                                                 between nodes and API server, or there is
//	                                                                          nowhere to go.
//	Ready is False                      Only pods that have been told to      The kubelet works. It ends pods, writes back
//	                                    end, and are still there a grace      what they wrote, and shuts down in order.
//	                                    period after their time, are moved;
//	                                    so are targets after that period.
//	Ready is Unknown, or the Node was   Targets there are deleted.            The next target's epoch fences the old one.
//	removed; the replicas elsewhere                                           Hosts see a pause, no error.
//	can serve the volume
//	... for a grace period, and each    The volume's attachment is            Another node takes over. Otherwise the pods
//	pod that uses the volume there      withdrawn, and kept in an             may still be running, and keep their disks.
//	can move with all that it has       annotation.
//	The live target, on another node,   The volume counts as fenced.          That target has cut the node's hosts off
//	says that it admits the node no                                           before it says so; replicas obey only it.
//	more
//	All that a pod can write to is      The pod is deleted by force, its      Should it still run, what it writes is
//	fenced                              volumes are detached at once.         refused.
//	A pod has other storage as well     An event names it, and the command    Only a person can know that the node is off.
//	                                    that lets the node's pods move.
//
// A pod can move when a controller starts it again, and another reachable node suits it, or when
// it is terminating. Volumes that share a pod stay or go together.
//
// # Detaching at once
//
// Kubernetes' attach/detach controller waits up to six minutes before it detaches a
// volume that is mounted, by status.volumesInUse of the Node. The fenced volumes are
// taken from that list; a kubelet that returns writes its own again. When the Node was
// removed the controller keeps to the last list it saw, until it sees another: a Node
// without any is created, and deleted in the same moment.
//
// # Concurrency
//
// Each pass is gather (past the cache), decide (pure) and apply. There is one pass for
// each Node at a time, by controller-runtime; memory guards what outlives a pass.
package nodefailure

// Nodes: create and delete are for the Node that exists for a moment, patch is for the
// taint that releases up to 05856d3 left, nodes/status for volumesInUse. The chart's
// policy cask-confine-operator refuses other writes to Nodes and pods.
//
// +kubebuilder:rbac:groups="",resources=nodes,verbs=get;list;watch;patch;create;delete
// +kubebuilder:rbac:groups="",resources=nodes/status,verbs=patch
// +kubebuilder:rbac:groups="",resources=pods,verbs=list;delete
// +kubebuilder:rbac:groups="",resources=pods/status,verbs=patch
// +kubebuilder:rbac:groups="",resources=persistentvolumes,verbs=list
// +kubebuilder:rbac:groups=coordination.k8s.io,namespace=kube-node-lease,resources=leases,verbs=list
// +kubebuilder:rbac:groups=cask.storage,resources=volumes,verbs=get;list;watch;patch
// +kubebuilder:rbac:groups=storage.k8s.io,resources=volumeattachments,verbs=get;list;watch
// +kubebuilder:rbac:groups="",resources=events,verbs=create;patch
