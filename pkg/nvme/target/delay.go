package target

import "time"

// A command is the block.Command of its requests.

// Abandoned is true from the moment at which the connection is closed, so also when
// controller.kill returns.
func (cmd *command) Abandoned() bool { return cmd.conn.abandoned.Load() }

// Urgent is true while a change of reservations waits at the gate.
func (cmd *command) Urgent() bool { return cmd.ns.reserving.Load() > 0 }

// Age includes the waits for memory, for data and at the gate.
func (cmd *command) Age() time.Duration { return time.Duration(cmd.conn.t.now.Load() - cmd.arrived) }
