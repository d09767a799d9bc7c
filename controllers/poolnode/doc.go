// Package poolnode is the IO container's side in a cluster: it opens the pool
// directory of its node with the settings of the StoragePool, reports the node's
// entry in the StoragePool's status, serves each replica a socket for its own
// extent, and deletes the extents of Volumes that are released. All reconcilers are level-triggered: gather, decide (pure),
// apply. The data itself is handed out by pkg/ioc, which goes on without the
// API server.
//
// # Which directory is trusted
//
// The pool ID recorded in the StoragePool's status must be the directory's. A
// directory is made into a pool only when no ID is recorded for this node, no
// Volume has a replica on it, and it is empty. A disk that was replaced on
// purpose is accepted by the annotation AnnotationReplaceDisk, and one from a node with another
// name by v1alpha1.AnnotationRenamedNodes.
//
// # Extents without a Volume
//
// The entry lists each extent that no Volume's status has at this place, and the Volumes without
// replicas that were known at that time. So the operator can tell a report that covers a restored
// Volume from an older one.
//
// # Concurrency
//
// The manager runs the reconcilers, once at a time for an object. Agent.mu guards the
// engine between them, Places.mu the sockets, which Places.Start owns.
package poolnode
