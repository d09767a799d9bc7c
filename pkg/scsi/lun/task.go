package lun

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/buffer"
	"github.com/cask-storage/cask/pkg/scsi"
)

// Attribute is a task attribute.
type Attribute uint8

// The attributes. ACA is not supported.
const (
	Simple Attribute = iota
	Ordered
	HeadOfQueue
	ACA
)

// Command is what an initiator sent.
type Command struct {
	CDB  scsi.CDB
	LUN  scsi.LUN
	Attr Attribute
}

// Need is the memory that a Task needs, in bytes.
type Need struct {
	In      uint32 // to the initiator, at most
	Out     uint32 // from the initiator, exactly
	Scratch uint32 // for the task itself
}

// Bytes is the sum.
func (n Need) Bytes() int { return int(n.In) + int(n.Out) + int(n.Scratch) }

// Task is a slot for one command at a time. A transport reuses it.
type Task struct {
	Command
	// The outcome. It is valid after done was called or Prepare returned false.
	Status scsi.Status
	Sense  scsi.Sense // with CheckCondition
	In     []byte     // data for the initiator, valid until Release
	// Gone is set when the device must not be used any more. The transport must end
	// the nexus without an answer, so that the initiator goes elsewhere.
	Gone error
	// Preempted has the nexuses whose tasks on this unit the transport must abort
	// before it answers.
	Preempted []*Nexus
	// Clock is the time in nanoseconds, which the transport advances. Without it, the
	// device sees commands of age 0.
	Clock *atomic.Int64

	done    func(*Task)
	n       *Nexus
	u       *Unit // nil for a LUN without a unit
	at      int   // of u
	desc    *scsi.Command
	need    Need
	place   place
	inOrder bool
	aborted atomic.Bool
	arrived time.Duration
	after   *Task // next of the tasks that order.leave returned

	out     [][]byte
	in      *buffer.Buffer
	scratch *buffer.Buffer
	vec     [1][]byte
	req     block.Request
	next    func(*Task) // next step, after req
	extent  block.Extent
	pos     uint64 // progress of a command with several requests
	ranges  []scsi.BlockRange
}

// NewTask creates a slot. done is called once for each Run. It must not block, because
// tasks of other nexuses may wait for it.
func NewTask(done func(*Task)) *Task {
	t := &Task{done: done}
	t.req.Done, t.req.Command = t.completed, (*delayable)(t)
	t.place.task = t
	return t
}

// Prepare begins a command: it finds the unit, checks what can be checked without data,
// and returns what data the command needs. If it returns false, the command is refused
// and its outcome is set.
func (t *Task) Prepare(n *Nexus, c Command) (Need, bool) {
	t.reset(n, c)
	if !t.find() {
		return Need{}, false
	}
	if !t.plan() {
		return Need{}, false
	}
	return t.need, true
}

// Access tells how the command uses the unit. It is valid after Prepare has returned true.
func (t *Task) Access() scsi.Access { return t.desc.Access }

func (t *Task) reset(n *Nexus, c Command) {
	t.Command, t.n, t.u, t.at, t.desc = c, n, nil, 0, nil
	t.Status, t.Sense, t.In, t.Gone, t.Preempted = scsi.Good, scsi.Sense{}, nil, nil, nil
	t.need, t.inOrder, t.out, t.next, t.pos = Need{}, false, nil, nil, 0
	t.place.kind, t.place.extent, t.extent = reading, block.Extent{}, block.Extent{}
	t.aborted.Store(false)
	t.arrived = t.readClock()
}

// find finds the unit and the command. Then it checks what precedes every command: unit
// attentions, reservations and access state.
func (t *Task) find() bool {
	t.at = t.n.m.find(t.LUN)
	op := t.CDB.Opcode()
	if t.at >= 0 {
		t.u = t.n.m.units[t.at].Unit
	} else if op != scsi.Inquiry && op != scsi.ReportLUNs {
		return t.fail(scsi.Sense{Key: scsi.IllegalRequest, Code: scsi.LUNotSupported})
	}
	desc, known := scsi.Lookup(&t.CDB)
	switch {
	case !known:
		return t.fail(scsi.Sense{Key: scsi.IllegalRequest, Code: scsi.InvalidOpcode})
	case desc == nil:
		return t.badCDB(1, 4)
	case t.CDB.Control()&scsi.ControlNACA != 0:
		return t.badCDB(uint16(t.CDB.Len()-1), 2)
	case t.Attr == ACA:
		return t.fail(scsi.Sense{Key: scsi.AbortedCommand, Code: scsi.InvalidMessage})
	}
	t.desc = desc
	if t.u == nil || op == scsi.Inquiry || op == scsi.ReportLUNs || op == scsi.RequestSense {
		return true
	}
	if s, ok := t.n.take(t.at); ok {
		return t.fail(s)
	}
	return t.allowed()
}

// allowed checks the access state of the port, reservations and write protection. It is
// called when the command comes, and again when its turn has come.
func (t *Task) allowed() bool {
	u := t.u
	if s := t.n.m.Access(); s > scsi.ActiveNonOptimized && !throughInactive(t.desc.Opcode) {
		return t.fail(scsi.Sense{Key: scsi.NotReady, Code: accessCode(s)})
	}
	if u.reserved.Load() && u.conflicts(t) {
		t.Status = scsi.ReservationConflict
		return false
	}
	if u.mode.Load().WriteProtect && writesMedium(t.desc.Opcode) {
		return t.fail(scsi.Sense{Key: scsi.DataProtect, Code: scsi.SoftwareWriteProtect})
	}
	return true
}

func throughInactive(o scsi.Opcode) bool {
	switch o {
	case scsi.MaintenanceIn, scsi.ReserveIn, scsi.ReserveOut, scsi.ModeSense6, scsi.ModeSense10:
		return true
	}
	return false
}

func accessCode(s scsi.AccessState) scsi.Code {
	switch s {
	case scsi.Standby:
		return scsi.AccessStandby
	case scsi.Transitioning:
		return scsi.AccessTransition
	}
	return scsi.AccessUnavailable
}

func writesMedium(o scsi.Opcode) bool {
	switch o {
	case scsi.Write6, scsi.Write10, scsi.Write12, scsi.Write16, scsi.WriteVerify10, scsi.WriteVerify12, scsi.WriteVerify16,
		scsi.WriteSame10, scsi.WriteSame16, scsi.Unmap, scsi.CompareAndWrite, scsi.OrWrite:
		return true
	}
	return false
}

// Run executes the command with the data that it needs. done is called once, possibly
// before Run returns. The data must stay until then.
func (t *Task) Run(data [][]byte) {
	t.out = data
	if t.u == nil || !t.ordered() {
		t.execute()
		return
	}
	p := &t.place
	if t.Attr == Ordered || runsAlone(t.desc.Opcode) {
		p.kind = alone
	}
	if t.desc.Opcode == scsi.ReserveOut {
		t.u.order.reserving.Add(1)
	}
	t.inOrder = true
	if t.u.order.enter(p) {
		t.start()
	}
}

// ordered reports whether the command has a place in the order of the unit: it uses the
// medium, or changes who may.
func (t *Task) ordered() bool {
	return t.Attr == Ordered || t.desc.Access != scsi.AccessFree || t.desc.Opcode == scsi.ReserveOut
}

// runsAlone reports commands that change what others may do.
func runsAlone(o scsi.Opcode) bool {
	return o == scsi.ReserveOut || o == scsi.ModeSelect6 || o == scsi.ModeSelect10
}

// start executes the task when its turn has come.
func (t *Task) start() {
	if t.desc.Opcode == scsi.ReserveOut {
		t.u.order.reserving.Add(-1)
	}
	switch {
	case t.aborted.Load():
		t.Status = scsi.TaskAborted
	case t.allowed():
		t.execute()
		return
	}
	t.finish()
}

// submit submits a request. After its success comes the next step.
func (t *Task) submit(op block.Op, e block.Extent, next func(*Task)) {
	t.next = next
	r := &t.req
	r.Op, r.Extent = op, e
	r.FUA = op != block.OpRead && op != block.OpFlush && t.fua()
	t.u.dev.Submit(r)
}

// fua reports whether the written data must be stable when the command ends.
func (t *Task) fua() bool {
	if !t.u.mode.Load().WriteCache {
		return true
	}
	switch t.desc.Opcode {
	case scsi.Write10, scsi.Write12, scsi.Write16, scsi.OrWrite, scsi.CompareAndWrite:
		return t.CDB[1]&scsi.FlagFUA != 0
	case scsi.WriteVerify10, scsi.WriteVerify12, scsi.WriteVerify16:
		return true
	}
	return false
}

// completed is called by the Device.
func (t *Task) completed(r *block.Request, err error) {
	r.Bufs = nil
	switch {
	case err == nil && !t.aborted.Load():
		t.next(t)
		return
	case err == nil, errors.Is(err, block.ErrAbandoned):
		t.Status = scsi.TaskAborted
	case errors.Is(err, block.ErrFenced), errors.Is(err, block.ErrClosed):
		t.Gone = err
		t.Status = scsi.Busy
	default:
		t.fail(FromError(r.Op, err))
	}
	t.finish()
}

// finish ends the task. After done was called, t belongs to the transport again. Tasks
// that waited for this one start after that, so that responses keep the order.
func (t *Task) finish() {
	t.scratch.Free()
	t.scratch, t.out = nil, nil
	if t.Status != scsi.Good && t.in != nil {
		t.Release()
	}
	var next *Task
	if t.inOrder {
		t.inOrder = false
		next = t.u.order.leave(&t.place)
	}
	t.done(t)
	startAll(next)
}

// Abort makes the Task end with TASK ABORTED: before it begins, or between two steps. A
// request in the device still completes, and done is called in any case.
func (t *Task) Abort() { t.aborted.Store(true) }

// Release frees the data for the initiator after it was sent.
func (t *Task) Release() {
	t.in.Free()
	t.in, t.In = nil, nil
}

// whole returns the data from the initiator in one piece.
func (t *Task) whole() []byte {
	switch len(t.out) {
	case 0:
		return nil
	case 1:
		return t.out[0]
	}
	n := 0
	for _, b := range t.out {
		n += len(b)
	}
	all := make([]byte, 0, n)
	for _, b := range t.out {
		all = append(all, b...)
	}
	return all
}

// fail sets CHECK CONDITION and returns false.
func (t *Task) fail(s scsi.Sense) bool {
	t.Status, t.Sense = scsi.CheckCondition, s
	return false
}

// badCDB refuses a field of the CDB.
func (t *Task) badCDB(at uint16, bit int8) bool {
	return t.fail(scsi.Sense{Key: scsi.IllegalRequest, Code: scsi.InvalidFieldInCDB, Field: scsi.CDBField(at, bit)})
}

// badList refuses a byte of the parameter list.
func (t *Task) badList(at uint16) bool {
	return t.fail(scsi.Sense{Key: scsi.IllegalRequest, Code: scsi.InvalidFieldInList, Field: scsi.ListField(at)})
}

// BadLength refuses a command because its CDB and its transport disagree about the
// length of the data. Nothing was executed.
func (t *Task) BadLength() {
	t.fail(scsi.Sense{Key: scsi.IllegalRequest, Code: scsi.InvalidFieldInIU})
}

// BadData refuses a command because its data is damaged. Nothing was executed.
func (t *Task) BadData() {
	t.fail(scsi.Sense{Key: scsi.AbortedCommand, Code: scsi.ServiceCRC})
}

// DescriptorSense reports whether the unit uses the descriptor format for sense data.
func (t *Task) DescriptorSense() bool { return t.u != nil && t.u.mode.Load().DescriptorSense }

// AppendSense appends the sense data in the format of the unit.
func (t *Task) AppendSense(b []byte) []byte {
	if t.DescriptorSense() {
		return t.Sense.Append(b, scsi.DescriptorSense)
	}
	return t.Sense.Append(b, scsi.FixedSense)
}
