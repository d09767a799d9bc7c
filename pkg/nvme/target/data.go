package target

import (
	"errors"
	"slices"

	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/reservation"
	"github.com/cask-storage/cask/pkg/nvme/tcp"
)

// checkSGL compares the data descriptor with the direction and length that the
// command's fields ask for, and with the data in the capsule.
func (cmd *command) checkSGL(inCapsule uint32) nvme.Status {
	sgl := cmd.sqe.SGL()
	switch {
	case cmd.dir == noData:
		if inCapsule != 0 {
			return nvme.SGLLengthInvalid | nvme.DNR
		}
		return nvme.Success
	case cmd.sqe.Flags()&nvme.FlagPSDTMask != nvme.FlagPSDTSGL:
		return nvme.InvalidField | nvme.DNR
	case sgl.Len != cmd.length:
		return nvme.SGLLengthInvalid | nvme.DNR
	case sgl.Type == nvme.SGLTransport:
		if inCapsule != 0 {
			return nvme.SGLLengthInvalid | nvme.DNR
		}
		return nvme.Success
	case sgl.Type != nvme.SGLInCapsule || cmd.dir == toHost:
		return nvme.SGLTypeInvalid | nvme.DNR
	case sgl.Addr != 0:
		return nvme.SGLOffsetInvalid | nvme.DNR
	case sgl.Len != inCapsule:
		return nvme.SGLLengthInvalid | nvme.DNR
	}
	return nvme.Success
}

// readData reads all data of the PDU into b. A wrong digest concerns the command
// only, not the connection.
func (c *conn) readData(cmd *command, b []byte) error {
	if err := c.rd.ReadData(b); err != nil {
		return err
	}
	err := c.rd.EndData()
	if errors.Is(err, tcp.ErrDataDigest) {
		cmd.damaged = true
		return nil
	}
	return err
}

// receiveData takes data that an R2T requested, and runs the command when it is
// complete.
func (c *conn) receiveData(p *tcp.PDU) error {
	t := p.Transfer()
	cmd := c.awaiting(t)
	if cmd == nil {
		return p.Fault(tcp.FESInvalidHeader, 10, "H2CData with tag %d for command %d, which requested none", t.TTAG, t.CCCID)
	}
	if t.Offset != cmd.received || t.Len > cmd.length-cmd.received {
		return p.Fault(tcp.FESDataRange, 12, "H2CData of %d bytes at %d, expected at %d of %d", t.Len, t.Offset, cmd.received, cmd.length)
	}
	last := cmd.received+t.Len == cmd.length
	if last != (p.Flags&tcp.FlagLast != 0) {
		return p.Fault(tcp.FESInvalidHeader, 1, "H2CData at %d+%d of %d has the wrong LAST_PDU", t.Offset, t.Len, cmd.length)
	}
	if err := c.readData(cmd, cmd.data()[cmd.received:][:t.Len]); err != nil {
		return err
	}
	cmd.received += t.Len
	if !last {
		return nil
	}
	c.mu.Lock()
	cmd.awaited = false
	c.mu.Unlock()
	return c.run(cmd)
}

// awaiting finds the command that an H2CData belongs to.
func (c *conn) awaiting(t tcp.Transfer) *command {
	c.mu.Lock()
	defer c.mu.Unlock()
	if int(t.TTAG) >= len(c.slots) {
		return nil
	}
	cmd := c.slots[t.TTAG]
	if !cmd.awaited || uint16(cmd.sqe.CID()) != t.CCCID {
		return nil
	}
	return cmd
}

// reserveMemory reserves the memory that the command will need. When there is too
// little, it returns false: the writer starts the command later.
func (c *conn) reserveMemory(cmd *command) bool {
	cmd.room = cmd.scratchLen
	// The data of Fabrics commands is small, and the writer must not run them.
	if cmd.buf == nil && cmd.sqe.Opcode() != nvme.OpFabrics {
		cmd.room += cmd.length
	}
	if cmd.room == 0 {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) > 0 && !c.isAloneLocked(cmd) || !c.reserveLocked(cmd) {
		c.waiting = append(c.waiting, cmd)
		return false
	}
	return true
}

// kind tells reads, writes and other commands apart.
func (cmd *command) kind() reservation.Access {
	access, _ := accessOf(cmd.sqe.Opcode())
	return access
}

// isAloneLocked reports that no command of the same kind has memory. Then cmd does not wait for
// other kinds, which the device may delay for seconds.
func (c *conn) isAloneLocked(cmd *command) bool { return c.holders[cmd.kind()] == 0 }

// reserveLocked reserves memory if the limits allow it. A connection that holds
// nothing always gets it, so that others who hold much do not block it.
func (c *conn) reserveLocked(cmd *command) bool {
	l := &c.t.cfg.Limits
	n := int(cmd.room)
	full := c.bytes+n > l.InflightBytes && !c.isAloneLocked(cmd)
	if c.bytes > 0 && (full || c.t.held.Load()+int64(n) > int64(l.TotalBytes)) {
		return false
	}
	cmd.counted = true
	c.bytes += n
	c.holders[cmd.kind()]++
	c.t.held.Add(int64(n))
	return true
}

// abortWaiting aborts a command that waits for memory.
func (c *conn) abortWaiting(cid nvme.CID) bool {
	c.mu.Lock()
	i := slices.IndexFunc(c.waiting, func(cmd *command) bool { return cmd.sqe.CID() == cid })
	if i < 0 {
		c.mu.Unlock()
		return false
	}
	cmd := c.waiting[i]
	c.waiting = slices.Delete(c.waiting, i, i+1)
	c.mu.Unlock()
	cmd.refuse(nvme.AbortRequested)
	return true
}
