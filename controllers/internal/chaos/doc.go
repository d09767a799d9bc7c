// Package chaos is a random test of the control plane against people and tools. It has only tests.
//
// These parts are real: the API server with Cask's RBAC, its admission policies and the eviction
// API; the scheduler; Kubernetes' controllers for Deployments, disruption budgets, garbage
// collection and PersistentVolumes; the operator; a pool agent for each node, on a directory;
// the CSI controller; the code with which a target reads and writes its Volume and Snapshots; that
// with which a share follows its clients; and the commands that rotate and prune keys.
//
// Stand-ins play the kubelet, the provisioner, the attacher, the snapshotter, the replication and
// the applications. They know only what the real parts know: a pod needs its Secrets and its
// directory, an address leads only through a Service, a volume's content is only in its
// extents, a restarted provisioner forgets its requests, and a drained node is deleted
// with its directory. A replica sees a change of its keys late, reports it later still, and
// fails if it starts without its key (replica_test.go).
//
// A round is a few operations that do not wait for each other (operations_test.go). After
// every step of the stand-ins:
//
//   - some extent on an existing node has all acknowledged writes of each wanted volume;
//   - no application finds its volume blank, which it would format, or older than it was;
//   - each wanted volume that has had a snapshot has one, also when its claim's name is used again;
//   - the condition EncryptedAtRest is not True while a replica's extent is plain, and a volume
//     keeps its number of voters while it is being encrypted;
//   - the Secret with the keys is missing, or has the key of each replica: the operator does not
//     replace it, and no key is pruned too early;
//   - each extent of a deduplicated volume deduplicates.
//
// Within a time limit:
//
//   - after every round, each wanted volume is healthy and its application writes, and an extent
//     has each of its snapshots. All extents of an encrypted one have the current key. The test
//     acts as a person only where a condition names what to do;
//   - after every few rounds, no object and no extent is left of what is not wanted.
//
// A seed fixes the operations, not the timing of the real parts. To run new seeds for an hour:
//
//	go test ./controllers/internal/chaos -v -timeout 70m -seed 0 -duration 1h
//
// Concurrency: the stand-ins take turns on the test's goroutine. A target's code for Snapshots
// runs on its own, and hands each call over to that one.
package chaos
