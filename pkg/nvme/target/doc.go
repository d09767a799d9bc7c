// Package target serves block devices as namespaces of NVM subsystems over
// NVMe/TCP: discovery, associations, admin and I/O queues, digests, keep-alive,
// asynchronous events. It uses block.Device and does not know what is behind it.
//
//	t, err := target.New(target.Config{Admit: admit})
//	err = t.AddSubsystem(target.Subsystem{NQN: nqn, Namespaces: ns})
//	err = t.Serve(ctx, listener)
//
// # The way of a write
//
// Read command.go from top to bottom. It has the way of every command; what a kind
// of command does is in a file of its own.
//
//	conn.read             conn.go       takes the command's capsule from the socket
//	conn.receive          command.go    gives it a slot, prepares it, reads its data
//	controller.prepareIO  command.go    checks ANA state, reservations and range
//	conn.start            command.go    requests the data if the capsule has none
//	command.runIO         command.go    chooses what to do
//	command.enterShared   namespace.go  passes the namespace's gate, or waits there
//	command.write         write.go      checks reservations again
//	command.submit        command.go    hands the request to the device
//	command.done          command.go    is called by the device and ends the command
//	conn.write            writer.go     sends the response
//
// # Associations
//
// When a host connects its admin queue again (same host NQN and host identifier), it
// displaces its older associations with that subsystem. The target closes their
// connections, and waits until the device has completed what they submitted. Then it
// answers the new Connect. So a write that was delayed in a broken connection cannot be
// executed after its repetition. Discovery displaces nothing: a host may open a second
// discovery connection.
//
// When a host shuts the controller down (CC.SHN), the shutdown is complete once its I/O
// queues have ended and the devices are flushed.
//
// When a device answers block.ErrFenced or block.ErrClosed, it must not be used any
// more. The target closes the association without an answer, and the host repeats the
// command elsewhere.
//
// # Concurrency
//
// Each connection has two goroutines, owned by the Serve that accepted it: the reader
// takes PDUs and submits requests, the writer sends responses in batches. Serve also
// owns one goroutine that watches the clock, and the stepper, which takes the next step
// of commands that have several steps or had to wait at the gate. Commands have no
// goroutines: they are slots of their connection. Serve returns when all of its
// goroutines have ended and the devices have completed what was submitted. A Device that
// completes nothing delays that, so close a stalled Device first.
//
// Lock order: Target.mu, subsystem.mu, controller.mu, pair.mu, conn.mu. None is held
// while a Device or Config.Admit is called.
//
// # Atomicity
//
// Commands that change a device pass their namespace's gate (pkg/block/gate) together.
// A compare-and-write and a change of reservations pass it alone. So nothing is written
// between a fused Compare and its Write, and the writes of a preempted host have
// completed when the preempting command has. This holds among the hosts of one Target.
// It does not hold for others that write to the Device.
//
// # Bounds
//
// See Limits. A data buffer is allocated after the command's length was checked, and
// only while the connection holds less than Limits.InflightBytes and all connections
// together less than Limits.TotalBytes. Further commands wait without a buffer. A
// connection may always hold the data of one command, so that others cannot block it.
// InflightBytes does not hold up the only read, the only write or the only other command
// of a connection, so that a Device that delays one kind does not delay the others.
// In-capsule data (at most 64 KiB) and the data of Fabrics commands (at most 4 KiB) are
// not counted; there is one of them for each queue entry. When Limits.Connections are
// open, a new connection replaces the oldest one that has not connected its queue yet.
//
// DESIGN.md says what is not supported, and how another transport would fit.
package target
