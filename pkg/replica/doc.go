// Package replica is the replica's side of replication. A replica keeps one copy of one
// volume in a store.Store. It obeys the target of the highest epoch, and refuses all
// older ones.
//
// Core has the rules, without goroutines, clocks or sockets: messages come in, replies
// go out, a Store is below. The simulator runs it on a store in memory. Server runs a
// Core behind TCP connections. pkg/volume/DESIGN.md explains the rules.
//
// # The way of a write
//
//	Server.read        server.go  reads the message from the target's connection
//	Server.work        server.go  hands messages to the Core, in order
//	Core.Handle        handle.go  finds the messages that are writes
//	Core.write         write.go   checks connection, epoch, Seq and range
//	Core.ackEarly      write.go   makes the write pending and acknowledges it
//	write              server.go  sends the acknowledgement
//	Server.catchUp     server.go  up to 3 ms later, or at once after a flush:
//	Core.CatchUp       apply.go   takes the pending writes, in batches
//	Core.applyToStore  apply.go   has the store apply them
//
// # Concurrency
//
// One goroutine at a time calls Core.Handle. Work that only reads or waits goes to
// Config.Run, which may use other goroutines. CatchUp may be called on any goroutine.
package replica
