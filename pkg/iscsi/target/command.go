package target

import (
	"github.com/cask-storage/cask/pkg/block/buffer"
	"github.com/cask-storage/cask/pkg/iscsi"
	"github.com/cask-storage/cask/pkg/scsi"
	"github.com/cask-storage/cask/pkg/scsi/lun"
)

// state of a command. It changes with conn.mu held.
type state uint8

const (
	idle      state = iota
	receiving       // expects data from the initiator
	waiting         // in conn.waiting, for memory
	running         // its task runs
	answering       // in conn.out, or at the writer
)

// command is one slot of a connection: a request from its PDU until its response was
// sent. Slots are reused.
type command struct {
	conn *conn
	slot uint16
	gen  uint16 // counts the uses of the slot, for target transfer tags
	op   iscsi.Opcode
	itt  uint32
	lun  scsi.LUN
	task *lun.Task

	// Guarded by conn.mu.
	state       state
	counted     bool // in the CmdSN window
	aborted     bool
	tellAborted bool // another initiator aborted it, so it is answered
	held        bool // the reader or the writer works on it: an abort must not free it
	room        int  // bytes that it adds to conn.bytes
	waiters     []*waiter

	flags       uint8
	edtl        uint32 // expected data transfer length
	need        lun.Need
	refused     bool // its status is known: its data is read and dropped
	damaged     bool // data is missing, or its digest did not match
	needsR2T    bool // the writer must send an R2T, not the response
	unsolicited bool // more unsolicited data will come
	received    uint32
	burst       uint32 // where the current burst ends
	dataSN      uint32
	r2tSN       uint32
	bufs        [2]*buffer.Buffer // unsolicited data; the rest
	vec         [2][]byte

	reply uint8    // response code of task management and logout
	text  []byte   // of a text response or a ping
	ttt   uint32   // of a text response
	final bool     // of a text response
	sense [32]byte // room for the sense data segment
}

func newCommand(c *conn, slot uint16) *command {
	cmd := &command{conn: c, slot: slot}
	cmd.task = lun.NewTask(cmd.taskDone)
	cmd.task.Clock = &c.t.now
	return cmd
}

// receive takes a SCSI command, with the data that its PDU has. The command goes on
// when the unsolicited data has come, which may be now.
func (c *conn) receive(p *iscsi.PDU) error {
	if c.sess == nil {
		return p.Fault(iscsi.ReasonProtocol, "%v in a discovery session", p.Opcode())
	}
	cmd, err := c.takeSlot(p)
	if cmd == nil {
		return err
	}
	cmd.edtl = p.Uint32(iscsi.AtExpectedLen)
	if err := c.checkUnsolicited(p, cmd); err != nil {
		return err
	}
	var ok bool
	cmd.need, ok = cmd.task.Prepare(c.sess.nexus, lun.Command{
		CDB: scsi.CDB(*p.CDB()), LUN: cmd.lun, Attr: attribute(p.Flags()),
	})
	cmd.refused = !ok || !cmd.lengthsAgree()
	cmd.unsolicited = cmd.flags&iscsi.FlagWrite != 0 && !p.Final()
	if err := c.immediateData(p, cmd); err != nil {
		return err
	}
	if cmd.unsolicited {
		c.release(cmd) // receiveData goes on
		return nil
	}
	c.proceed(cmd)
	return nil
}

func attribute(flags uint8) lun.Attribute {
	switch flags & iscsi.MaskAttribute {
	case 2:
		return lun.Ordered
	case 3:
		return lun.HeadOfQueue
	case 4:
		return lun.ACA
	}
	return lun.Simple
}

// proceed goes on with a command whose unsolicited data has come. Without enough
// memory, the writer starts the command later.
func (c *conn) proceed(cmd *command) {
	switch {
	case cmd.refused:
		c.complete(cmd)
		return
	case cmd.damaged:
		c.run(cmd)
		return
	}
	first := 0
	if b := cmd.bufs[0]; b != nil {
		b.B = b.B[:cmd.received]
		first = len(b.B)
	}
	if room := cmd.need.Bytes() - first; room <= 0 || c.reserveMemory(cmd, room) {
		c.start(cmd)
	}
}

// start runs a command, or first requests the data that it lacks. There is memory for
// the data. The reader calls it, or the writer for a command that had to wait.
func (c *conn) start(cmd *command) {
	if cmd.received < cmd.need.Out {
		cmd.bufs[1] = buffer.Get(int(cmd.need.Out - cmd.received))
		c.requestData(cmd) // receiveData goes on
		return
	}
	c.run(cmd)
}

// run hands a command with all of its data to its task.
func (c *conn) run(cmd *command) {
	if cmd.damaged {
		cmd.task.BadData()
		c.complete(cmd)
		return
	}
	c.mu.Lock()
	ok := c.releaseLocked(cmd)
	if ok {
		cmd.state = running
	}
	c.mu.Unlock()
	if !ok {
		return
	}
	c.running.Add(1)
	cmd.task.Run(cmd.data())
}

// taskDone is called when the task has ended.
func (cmd *command) taskDone(t *lun.Task) {
	c := cmd.conn
	switch {
	case t.Gone != nil:
		c.mu.Lock()
		cmd.aborted = true
		c.mu.Unlock()
		c.endSession(t.Gone)
		c.complete(cmd)
	case len(t.Preempted) > 0:
		c.abortPreempted(cmd)
	default:
		c.complete(cmd)
	}
	c.running.Done()
}

// complete has the writer send the response.
func (c *conn) complete(cmd *command) {
	c.mu.Lock()
	if c.releaseLocked(cmd) {
		cmd.state = answering
		c.out = append(c.out, cmd)
	}
	ws := cmd.waiters
	cmd.waiters = nil
	c.mu.Unlock()
	c.wakeWriter()
	for _, w := range ws {
		w.release()
	}
}
