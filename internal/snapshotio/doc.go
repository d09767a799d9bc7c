// Package snapshotio lets the target of a volume read the snapshots of another one. The other
// one's target has a Server, and the copy a Reader.
//
// A connection begins like those between target and replicas (pkg/replication/peer), with the
// key that only reads snapshots. Each request is a replication.Read whose Base is the Seq of the
// snapshot. The answer is Data, which is empty for zeroes, or Done with the reason. There is
// one request at a time on a connection.
//
// A Read with replication.FlagBackground yields to the hosts of the server's volume. Other reads
// are for the application of a clone, and do not.
//
// The CSI controller asks for changed blocks: replication.Changed, from the beginning of its
// Extent on. The answer is Extents, whose Extent begins where the next page does.
//
// A copy asks in the same way, with replication.FlagAllocated, where the snapshot has data. It
// trusts only an answer that has the flag too.
//
// A mover serves a backup in the same way. While it cannot, the text of Done is a Refusal.
//
// # Concurrency
//
// Server.Serve owns its goroutines. A Reader may be used from any goroutine, and has none.
package snapshotio
