// Package growth decides when a PersistentVolumeClaim grows by itself. A node reports how full a
// file system is (package attachments), and the operator raises the claim's request. From there it
// is an ordinary expansion. All functions are pure.
//
// # Invariants
//
//  1. A request only rises, to a multiple of 1Mi, and never above growTo.
//  2. There is no step while an expansion is in progress or has failed, whatever started it.
//  3. A report causes at most one step. It counts only for the volume's current attachment, and
//     only if the file system in it spans the claim's capacity.
//  4. The same state gives the same condition, and no message has a figure that changes with use.
//     So a cluster at rest writes nothing.
//
// # Failures
//
//	what happens                                   what follows
//	---------------------------------------------  -------------------------------------------------
//	the report is older than the last expansion    its file system is too small: wait for the next
//	the volume has grown, its file system has not  the same; the claim does not run up to growTo
//	another node reports the volume                ignored
//	the volume's own node lies                     steps up to growTo, as if it had filled the volume
//	the node's plugin is old or down               no report, no step
//	the operator restarts, or its cache is behind  the claim is the state; the patch names its version
//	two claims need the last space of a pool       the request of the first counts against the second
//	a tool applies the first size again            Kubernetes refuses that
//	a person lowers a request that has failed      the expansion to that size ends first
//	a quota or a policy refuses the request        the operator says so and retries, at growing intervals
package growth
