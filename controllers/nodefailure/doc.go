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
// # Writers, clients and shares
//
// A node has a ReadWriteMany volume by its entry in spec.writers or spec.clients. It can also have
// the disk of the same share, by spec.attachment; the volume handle tells the two apart. The table
// above applies to both, with these differences:
//
//	what is known                       what is done                          why it is safe
//	----------------------------------  ------------------------------------  ------------------------------------------
//	Ready is Unknown, or the Node was   The share's pod moves without a       Its disk is fenced first. Clients wait, and
//	removed                             grace period, even if that is 0.      repeat what they have not committed.
//	An entry is to be withdrawn         Its fence becomes Withdrawn.          The other nodes keep their entries.
//	The target or share, on another     The entry counts as fenced.           An ID is dropped only after its host is cut
//	node, lists only admitted IDs; or                                         off. A share whose disk may be given back
//	no share has the disk                                                     could still write, so it counts as having it.
//	A pod is to be deleted, or none     The fence becomes Revoked first.      Writes that wait on the node can never
//	uses the fenced entry                                                     overwrite those of a replacement.
//	Ready is True, and the entry is     It is admitted again if its           No pod of it has been replaced.
//	Withdrawn                           VolumeAttachment stays, and it has
//	                                    pods, none of them terminating.
//	                                    Otherwise it becomes Revoked.
//	Ready is True, and the entry is     Its VolumeAttachment is deleted.      A new pod gets a new attachment with a new
//	Revoked                             Without one, the entry is removed.    ID.
//	The Node was removed, and a fenced  The entry is removed.                 Its ID is never admitted again.
//	entry has no VolumeAttachment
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
// +kubebuilder:rbac:groups=storage.k8s.io,resources=volumeattachments,verbs=get;list;watch;delete
// +kubebuilder:rbac:groups="",resources=events,verbs=create;patch
