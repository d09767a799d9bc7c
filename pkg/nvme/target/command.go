package target

import (
	"errors"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/buffer"
	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/blockstatus"
	"github.com/cask-storage/cask/pkg/nvme/tcp"
)

// direction of a command's data.
type direction uint8

const (
	noData direction = iota
	fromHost
	toHost
)

// command is one slot of a connection: a command from its capsule until its
// response was sent. Slots are reused.
type command struct {
	conn *conn
	tag  uint16 // number of the slot, and transfer tag of its R2T
	sqe  nvme.Command
	ns   *namespace
	pair *pair // of a fused command

	dir      direction
	length   uint32 // of the data
	buf      *buffer.Buffer
	received uint32 // bytes of H2CData
	needsR2T bool   // the writer must send an R2T, not the response
	awaited  bool   // the R2T was sent, H2CData is expected
	damaged  bool   // the digest of the data did not match

	scratchLen uint32         // bytes of scratch
	scratch    *buffer.Buffer // data that stays in the target: of a compare or copy
	room       uint32         // bytes that buf and scratch add to conn.bytes
	counted    bool           // they are in conn.bytes

	extent block.Extent   // the blocks that the command names
	gated  bool           // waits at the namespace's gate, or has passed it
	next   func(*command) // next step, on the stepper; nil: none
	copied struct{ ranges, bytes uint32 }
	req    block.Request
	vec    [1][]byte // of req

	status nvme.Status
	result uint64

	arrived int64 // Target.now
}

func newCommand(c *conn, tag uint16) *command {
	cmd := &command{conn: c, tag: tag}
	cmd.req.Done, cmd.req.Command = cmd.done, cmd
	return cmd
}

// reset prepares the slot for the next command.
func (cmd *command) reset(sqe *[nvme.CommandSize]byte) {
	cmd.sqe = nvme.Command(*sqe)
	cmd.ns, cmd.pair, cmd.next = nil, nil, nil
	cmd.dir, cmd.length, cmd.received = noData, 0, 0
	cmd.needsR2T, cmd.awaited, cmd.damaged = false, false, false
	cmd.scratchLen, cmd.room, cmd.counted, cmd.gated = 0, 0, false, false
	cmd.copied.ranges, cmd.copied.bytes = 0, 0
	cmd.status, cmd.result = nvme.Success, 0
	cmd.arrived = cmd.conn.t.now.Load()
}

// data is the command's buffer.
func (cmd *command) data() []byte { return cmd.buf.B }

// receive takes a command from its capsule, with the data that the capsule has.
// The command starts when there is memory for the rest of its data.
func (c *conn) receive(p *tcp.PDU) error {
	cmd, err := c.takeSlot(p)
	if err != nil {
		return err
	}
	s := c.prepare(cmd)
	if s.OK() {
		s = cmd.checkSGL(p.DataLen)
	}
	if cmd.sqe.Flags()&nvme.FlagFuseMask != 0 || c.fusing != nil {
		s = c.fuse(cmd, s)
	}
	if !s.OK() {
		cmd.refuse(s)
		return nil // the reader skips the data
	}
	if p.DataLen > 0 {
		cmd.buf = buffer.Get(int(cmd.length))
		if err := c.readData(cmd, cmd.data()); err != nil {
			return err
		}
	}
	if !c.reserveMemory(cmd) {
		return nil // the writer starts it later
	}
	return c.start(cmd)
}

// takeSlot gives the next command a slot. It fails when the host exceeds the depth of
// its queue. There are twice as many slots as entries, because the host may reuse an
// entry before the writer has returned from sending its response.
func (c *conn) takeSlot(p *tcp.PDU) (*command, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy >= c.depth || len(c.free) == 0 && len(c.slots) >= 2*c.depth {
		return nil, p.Fault(tcp.FESSequence, 0, "more than %d commands outstanding", c.depth)
	}
	c.busy++
	var cmd *command
	if n := len(c.free); n > 0 {
		cmd, c.free = c.free[n-1], c.free[:n-1]
	} else {
		cmd = newCommand(c, uint16(len(c.slots)))
		c.slots = append(c.slots, cmd)
	}
	cmd.reset(p.SQE())
	return cmd, nil
}

// prepare finds out what data goes with a command. It refuses what the queue does
// not accept.
func (c *conn) prepare(cmd *command) nvme.Status {
	ctrl := c.ctrl
	switch {
	case cmd.sqe.Opcode() == nvme.OpFabrics:
		return c.prepareFabrics(cmd)
	case ctrl == nil:
		return nvme.CommandSequenceError | nvme.DNR
	case c.login != nil && !c.login.Done():
		return nvme.AuthRequired | nvme.DNR
	case c.qid == 0:
		return ctrl.prepareAdmin(cmd)
	case !ctrl.ready():
		return nvme.CommandSequenceError
	}
	return ctrl.prepareIO(cmd)
}

// prepareIO is prepare for the I/O queues.
func (ctrl *controller) prepareIO(cmd *command) nvme.Status {
	op := cmd.sqe.Opcode()
	access, known := accessOf(op)
	if !known {
		return nvme.InvalidOpcode | nvme.DNR
	}
	if cmd.ns = ctrl.sub.byID[cmd.sqe.NSID()]; cmd.ns == nil {
		return nvme.InvalidNamespace | nvme.DNR
	}
	if s := cmd.ns.permits(ctrl.hostID, access); !s.OK() {
		return s
	}
	switch op {
	case nvme.OpRead, nvme.OpWrite, nvme.OpCompare, nvme.OpVerify:
		return cmd.prepareTransfer()
	case nvme.OpWriteZeroes:
		return cmd.findBlocks()
	case nvme.OpDSM:
		cmd.prepareDeallocate()
	case nvme.OpCopy:
		return cmd.prepareCopy()
	case nvme.OpReservationRegister, nvme.OpReservationAcquire, nvme.OpReservationRelease:
		cmd.prepareReservation()
	case nvme.OpReservationReport:
		return cmd.prepareReservationReport()
	}
	return nvme.Success
}

// start runs a command, or first requests the data that it lacks. There is memory
// for the data. The reader calls it, or the writer for a command that had to wait.
func (c *conn) start(cmd *command) error {
	if cmd.scratchLen > 0 {
		cmd.scratch = buffer.Get(int(cmd.scratchLen))
	}
	if cmd.length > 0 && cmd.buf == nil {
		cmd.buf = buffer.Get(int(cmd.length))
		if cmd.dir == fromHost {
			cmd.needsR2T = true
			c.send(cmd)
			return nil // receiveData goes on
		}
	}
	return c.run(cmd)
}

// run executes a command whose data is here.
func (c *conn) run(cmd *command) error {
	switch {
	case cmd.damaged:
		cmd.refuse(nvme.TransientTransportErr)
	case cmd.sqe.Opcode() == nvme.OpFabrics:
		return c.runFabrics(cmd)
	case c.qid == 0:
		c.ctrl.runAdmin(cmd)
	case cmd.pair != nil:
		cmd.pair.arrive(cmd, nvme.Success)
	default:
		cmd.runIO()
	}
	return nil
}

// runIO executes an I/O command. The command ends with end or drop.
func (cmd *command) runIO() {
	cmd.conn.running.Add(1)
	switch cmd.sqe.Opcode() {
	case nvme.OpFlush:
		cmd.submit(block.OpFlush, block.Extent{}, nil, nil)
	case nvme.OpRead:
		cmd.submit(block.OpRead, cmd.extent, cmd.data(), nil)
	case nvme.OpVerify:
		cmd.submit(block.OpRead, cmd.extent, cmd.scratch.B, nil)
	case nvme.OpCompare:
		cmd.submit(block.OpRead, cmd.extent, cmd.scratch.B, (*command).endCompare)
	case nvme.OpWrite:
		cmd.enterShared((*command).write)
	case nvme.OpWriteZeroes:
		cmd.enterShared((*command).writeZeroes)
	case nvme.OpDSM:
		cmd.runDeallocate()
	case nvme.OpCopy:
		cmd.enterShared((*command).copy)
	case nvme.OpReservationReport:
		cmd.end(cmd.reportReservations())
	case nvme.OpReservationRegister, nvme.OpReservationAcquire, nvme.OpReservationRelease:
		cmd.ns.reserving.Add(1)
		cmd.enterAlone((*command).changeReservations)
	default: // prepareIO has refused it
		cmd.end(nvme.InvalidOpcode | nvme.DNR)
	}
}

// submit hands a request to the device. After its success comes the next step, if
// any, or the command ends.
func (cmd *command) submit(op block.Op, e block.Extent, data []byte, next func(*command)) {
	cmd.next = next
	r := &cmd.req
	r.Op, r.Extent, r.Bufs = op, e, nil
	r.FUA = cmd.sqe.DW(12)&nvme.CDW12FUA != 0 && op != block.OpFlush && op != block.OpRead
	if data != nil {
		cmd.vec[0] = data
		r.Bufs = cmd.vec[:]
	}
	cmd.ns.Device.Submit(r)
}

// done is called by the device when the request has completed. It must not block,
// so the stepper takes the next step.
func (cmd *command) done(r *block.Request, err error) {
	s, noStatus := blockstatus.FromError(r.Op, err)
	switch {
	case errors.Is(err, block.ErrAbandoned):
		cmd.drop()
	case noStatus != nil:
		cmd.conn.endAssociation(err)
		cmd.drop()
	case !s.OK():
		cmd.end(s)
	case cmd.next != nil:
		cmd.conn.server.step(cmd)
	default:
		cmd.countTransfer(r)
		cmd.end(nvme.Success)
	}
}

// end completes an I/O command that was executed.
func (cmd *command) end(s nvme.Status) {
	c := cmd.conn
	if cmd.pair != nil {
		cmd.pair.end(s)
	} else {
		cmd.leaveGate()
		cmd.complete(s)
	}
	c.running.Done()
}

// drop is end without a response: the connection is being closed.
func (cmd *command) drop() {
	c := cmd.conn
	cmd.leaveGate()
	c.running.Done()
}

// refuse completes a command that was not executed.
func (cmd *command) refuse(s nvme.Status) {
	if cmd.pair != nil {
		cmd.pair.arrive(cmd, s)
		return
	}
	cmd.complete(s)
}

// complete has the writer send the response. The slot is not the caller's any more.
func (cmd *command) complete(s nvme.Status) {
	cmd.status = s
	cmd.conn.send(cmd)
}
