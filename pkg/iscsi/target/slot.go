package target

import (
	"slices"

	"github.com/cask-storage/cask/pkg/iscsi"
	"github.com/cask-storage/cask/pkg/scsi"
	"github.com/cask-storage/cask/pkg/scsi/lun"
)

// takeSlot gives a request a slot and counts it in the CmdSN window. It returns nil for a
// request outside the window, which is ignored (RFC 7143 4.2.2.1).
func (c *conn) takeSlot(p *iscsi.PDU) (*command, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	counted := !p.Immediate()
	if sn := iscsi.Serial(p.Uint32(iscsi.AtCmdSN)); counted && sn != c.expCmdSN {
		depth := iscsi.Serial(c.t.cfg.Limits.QueueDepth - c.busy)
		if sn.Before(c.expCmdSN) || !sn.Before(c.expCmdSN+depth) {
			return nil, nil
		}
		return nil, p.Fault(iscsi.ReasonProtocol, "CmdSN %d, expected %d: a command is missing", sn, c.expCmdSN)
	}
	if c.byITT[p.ITT()] != nil {
		return nil, p.Fault(iscsi.ReasonInProgress, "task tag %#x is in use", p.ITT())
	}
	if counted {
		if c.busy >= c.t.cfg.Limits.QueueDepth {
			return nil, nil
		}
		c.expCmdSN++
		c.busy++
	}
	cmd := c.freeSlotLocked()
	if cmd == nil {
		return nil, p.Fault(iscsi.ReasonNoResources, "more than %d immediate requests are outstanding", immediates)
	}
	cmd.state, cmd.counted, cmd.aborted, cmd.tellAborted, cmd.held = receiving, counted, false, false, true
	c.byITT[p.ITT()] = cmd
	cmd.reset(p)
	return cmd, nil
}

// freeSlotLocked returns a free slot, or nil when there are too many. There are twice
// as many as the window has places, because the initiator may reuse a place before the
// writer has returned from sending the response.
func (c *conn) freeSlotLocked() *command {
	if n := len(c.free); n > 0 {
		cmd := c.free[n-1]
		c.free = c.free[:n-1]
		return cmd
	}
	if len(c.slots) >= 2*c.t.cfg.Limits.QueueDepth+immediates {
		return nil
	}
	cmd := newCommand(c, uint16(len(c.slots)))
	c.slots = append(c.slots, cmd)
	return cmd
}

// reset prepares the slot for a request.
func (cmd *command) reset(p *iscsi.PDU) {
	cmd.op, cmd.itt, cmd.flags = p.Opcode(), p.ITT(), p.Flags()
	cmd.lun = scsi.DecodeLUN(p.LUN())
	cmd.edtl, cmd.need = 0, lun.Need{}
	cmd.refused, cmd.damaged, cmd.needsR2T, cmd.unsolicited = false, false, false, false
	cmd.received, cmd.burst, cmd.dataSN, cmd.r2tSN = 0, 0, 0, 0
	cmd.reply, cmd.text, cmd.ttt, cmd.final = 0, nil, iscsi.NoTag, true
}

// release ends the reader's work on a command that waits for more data.
func (c *conn) release(cmd *command) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked(cmd)
}

// releaseLocked ends the work of the reader or writer on a command. If the command was
// aborted meanwhile, releaseLocked ends it and returns false.
func (c *conn) releaseLocked(cmd *command) bool {
	cmd.held = false
	if cmd.aborted || c.closing {
		c.dropLocked(cmd)
		c.wakeWriter() // others may have memory now
		return false
	}
	return true
}

// dropLocked ends an aborted command that is not held: with status TASK ABORTED when
// another initiator aborted it, else without an answer.
func (c *conn) dropLocked(cmd *command) {
	if !cmd.tellAborted || c.closing {
		c.freeLocked(cmd)
		return
	}
	if cmd.state != running && !cmd.refused { // else it has its status
		cmd.task.Status = scsi.TaskAborted
	}
	cmd.needsR2T, cmd.state = false, answering
	c.out = append(c.out, cmd)
}

// freeLocked frees a slot.
func (c *conn) freeLocked(cmd *command) {
	c.leaveWindowLocked(cmd)
	for i, b := range cmd.bufs {
		b.Free()
		cmd.bufs[i], cmd.vec[i] = nil, nil
	}
	cmd.task.Release()
	if cmd.room > 0 {
		c.bytes -= cmd.room
		c.holders[cmd.task.Access()]--
	}
	cmd.room = 0
	cmd.text = nil
	cmd.state, cmd.held = idle, false
	cmd.gen++
	c.free = append(c.free, cmd)
}

// leaveWindowLocked removes a command from the CmdSN window and from the index.
func (c *conn) leaveWindowLocked(cmd *command) {
	if c.byITT[cmd.itt] == cmd {
		delete(c.byITT, cmd.itt)
	}
	if cmd.counted {
		cmd.counted = false
		c.busy--
	}
}

// reserveMemory reserves memory for the command's data. When there is too little, it
// returns false: the writer starts the command later.
func (c *conn) reserveMemory(cmd *command, n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) == 0 && c.bytes+n <= c.t.cfg.Limits.InflightBytes || c.isAloneLocked(cmd) {
		cmd.room = n
		c.holdLocked(cmd)
		return true
	}
	if c.releaseLocked(cmd) {
		cmd.room, cmd.state = n, waiting
		c.waiting = append(c.waiting, cmd)
	}
	return false
}

// isAloneLocked reports that no command of the same kind (reads, writes, others) has memory. Then
// cmd does not wait for other kinds, which the device may delay for seconds.
func (c *conn) isAloneLocked(cmd *command) bool { return c.holders[cmd.task.Access()] == 0 }

// holdLocked counts the memory of a command until freeLocked.
func (c *conn) holdLocked(cmd *command) {
	c.bytes += cmd.room
	c.holders[cmd.task.Access()]++
}

// nextWaiting returns the next waiting command if there is memory for it now, else nil.
func (c *conn) nextWaiting() *command {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) == 0 {
		return nil
	}
	i := 0
	if c.bytes+c.waiting[0].room > c.t.cfg.Limits.InflightBytes {
		if i = slices.IndexFunc(c.waiting, c.isAloneLocked); i < 0 {
			return nil
		}
	}
	cmd := c.waiting[i]
	c.holdLocked(cmd)
	cmd.state, cmd.held = receiving, true
	c.waiting = slices.Delete(c.waiting, i, i+1)
	return cmd
}
