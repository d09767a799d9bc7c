// Package target serves block devices as logical units of iSCSI target nodes (RFC 7143,
// error recovery level 0): discovery, CHAP, digests, immediate and unsolicited data,
// task management, NOPs, asynchronous messages. Package lun executes the SCSI commands.
// Neither knows what is behind the block.Device.
//
//	t, err := target.New(target.Config{Admit: admit})
//	err = t.AddNode(target.Node{Name: iqn, Units: units})
//	err = t.Serve(ctx, listener)
//
// # The way of a write
//
//	conn.read           conn.go       takes the command's PDU from the socket
//	conn.receive        command.go    gives it a slot (slot.go)
//	Task.Prepare        pkg/scsi/lun  checks it and says how much data it needs
//	conn.immediateData  data.go       reads the data that came with the command
//	conn.proceed        command.go    requests the rest of the data by R2Ts
//	conn.run            command.go    calls Task.Run, which writes to the device
//	command.taskDone    command.go    is called when the task has ended
//	conn.write          writer.go     sends the response
//
// # Sessions
//
// A session has one connection: MaxConnections is negotiated to 1, and a login that
// names an existing session is refused with status 0206h. An initiator that logs in
// again (same name and ISID) reinstates its session. The target closes the old
// connection, and waits until the device has completed what it submitted. Then it
// answers the login. So a write that was delayed in a broken connection cannot be
// executed after its repetition.
//
// When a device answers block.ErrFenced or block.ErrClosed, it must not be used any
// more. The target drops the session without an answer, and the initiator repeats the
// command elsewhere.
//
// # Concurrency
//
// Each connection has two goroutines, owned by the Serve that accepted it: the reader
// takes PDUs and runs tasks, the writer sends responses in batches. Serve also owns one
// goroutine that watches the clock. Commands have no goroutines: they are slots of
// their connection. Serve returns when all of its goroutines have ended and the devices
// have completed what was submitted. A Device that completes nothing delays that, so
// close a stalled Device first.
//
// Lock order: Target.mu, conn.mu, then the locks of package lun. None is held while a
// Device, Config.Admit or Config.Auth is called.
//
// # Bounds
//
// See Limits. A data buffer is allocated after the command's length was checked, and
// only while the connection holds less than Limits.InflightBytes. Further commands wait
// without a buffer. The only read, the only write and the only other command of a
// connection never wait, so that a Device that delays one kind does not delay the others.
// Unsolicited data is not counted: at most Limits.FirstBurst for each of
// Limits.QueueDepth commands.
package target
