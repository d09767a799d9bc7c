package target

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/iscsi"
	"github.com/cask-storage/cask/pkg/scsi"
)

// waiter calls then when all tasks that it waits for have ended.
type waiter struct {
	left atomic.Int32
	then func()
}

func newWaiter(then func()) *waiter {
	w := &waiter{then: then}
	w.left.Store(1)
	return w
}

func (w *waiter) release() {
	if w.left.Add(-1) == 0 {
		w.then()
	}
}

// abortAnswer is the answer to an aborted command.
type abortAnswer uint8

const (
	noAnswer    abortAnswer = iota // its own initiator aborts it, or has gone
	taskAborted                    // another initiator aborts it (TAS in the Control mode page)
)

// abortLocked aborts a command that was not answered yet. If its task runs, w waits for
// the end of the task.
func (c *conn) abortLocked(cmd *command, w *waiter, a abortAnswer) {
	cmd.tellAborted = a == taskAborted
	switch cmd.state {
	case receiving:
		cmd.aborted = true
		c.leaveWindowLocked(cmd)
		atWriter := cmd.needsR2T // unless it is still in out
		if i := slices.Index(c.out, cmd); i >= 0 {
			c.out = slices.Delete(c.out, i, i+1)
			atWriter = false
		}
		if !cmd.held && !atWriter {
			c.dropLocked(cmd)
		}
	case waiting:
		c.waiting = slices.DeleteFunc(c.waiting, func(o *command) bool { return o == cmd })
		cmd.room = 0
		c.leaveWindowLocked(cmd)
		c.dropLocked(cmd)
	case running:
		cmd.aborted = true
		c.leaveWindowLocked(cmd)
		cmd.task.Abort()
		if w != nil {
			w.left.Add(1)
			cmd.waiters = append(cmd.waiters, w)
		}
	case idle, answering:
	}
}

// abortMatching aborts commands of the connection. w waits for those whose task runs.
// It returns the number of aborted commands.
func (c *conn) abortMatching(w *waiter, a abortAnswer, match func(*command) bool) int {
	defer c.wakeWriter() // others may have memory now
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for _, cmd := range c.slots {
		if cmd.op == iscsi.OpCommand && cmd.state != idle && cmd.state != answering && !cmd.aborted && match(cmd) {
			c.abortLocked(cmd, w, a)
			n++
		} else if cmd.aborted && cmd.state == running && w != nil && match(cmd) {
			w.left.Add(1)
			cmd.waiters = append(cmd.waiters, w)
		}
	}
	return n
}

// abortAll aborts all commands at the end of the connection.
func (c *conn) abortAll() {
	c.mu.Lock()
	c.closing = true
	c.out = nil
	c.mu.Unlock()
	c.abortMatching(nil, noAnswer, func(*command) bool { return true })
}

// abortPreempted aborts the tasks that a PREEMPT AND ABORT names. The command is
// answered when they have ended.
func (c *conn) abortPreempted(cmd *command) {
	w := newWaiter(func() { c.complete(cmd) })
	for _, s := range c.t.sessionsOf(c.sess.node) {
		if slices.Contains(cmd.task.Preempted, s.nexus) {
			s.conn.abortMatching(w, taskAborted, func(o *command) bool { return o.lun == cmd.lun })
		}
	}
	w.release()
}

// manageTasks executes a task management function. It is answered when the tasks that
// it aborts have ended.
func (c *conn) manageTasks(p *iscsi.PDU) error {
	if c.sess == nil {
		return p.Fault(iscsi.ReasonProtocol, "%v in a discovery session", p.Opcode())
	}
	cmd, err := c.takeSlot(p)
	if cmd == nil {
		return err
	}
	w := newWaiter(func() { c.complete(cmd) })
	f := iscsi.TaskFunction(p.Flags() & iscsi.MaskReasonTask)
	cmd.reply = uint8(c.startFunction(p, f, w))
	w.release()
	return nil
}

// startFunction starts a task management function and returns its response.
//
//lint:dispatch one case for each function
func (c *conn) startFunction(p *iscsi.PDU, f iscsi.TaskFunction, w *waiter) iscsi.TaskResponse {
	units := c.sess.node.units
	l := scsi.DecodeLUN(p.LUN())
	ofUnit := func(o *command) bool { return o.lun == l }
	switch f {
	case iscsi.AbortTask, iscsi.AbortTaskSet, iscsi.ClearTaskSet, iscsi.LUNReset, iscsi.ClearACA:
		if !units.Has(l) {
			return iscsi.TaskNoLUN
		}
	}
	switch f {
	case iscsi.AbortTask:
		return c.abortOne(p, w)
	case iscsi.AbortTaskSet:
		c.abortMatching(w, noAnswer, ofUnit)
	case iscsi.ClearTaskSet:
		c.abortOfAll(w, ofUnit)
	case iscsi.LUNReset:
		c.abortOfAll(w, ofUnit)
		units.Reset(l)
	case iscsi.TargetWarmReset, iscsi.TargetColdReset:
		c.abortOfAll(w, func(*command) bool { return true })
		units.ResetAll()
		if f == iscsi.TargetColdReset {
			c.dropOthers()
		}
	case iscsi.TaskReassign:
		return iscsi.TaskNoReassign
	default:
		return iscsi.TaskNotSupported
	}
	return iscsi.TaskComplete
}

// abortOne executes ABORT TASK. A task that has not come yet, but whose CmdSN is in the
// window, counts as aborted (RFC 7143 11.6.1).
func (c *conn) abortOne(p *iscsi.PDU, w *waiter) iscsi.TaskResponse {
	ref := p.Uint32(iscsi.AtReferenced)
	if c.abortMatching(w, noAnswer, func(o *command) bool { return o.itt == ref }) > 0 {
		return iscsi.TaskComplete
	}
	sn := iscsi.Serial(p.Uint32(iscsi.AtRefCmdSN))
	c.mu.Lock()
	defer c.mu.Unlock()
	if !sn.Before(c.expCmdSN) && sn.Before(iscsi.Serial(p.Uint32(iscsi.AtCmdSN))) {
		return iscsi.TaskComplete
	}
	return iscsi.TaskUnknown
}

// abortOfAll aborts tasks of all initiators. The status of the tasks tells the other
// initiators.
func (c *conn) abortOfAll(w *waiter, match func(*command) bool) {
	for _, s := range c.t.sessionsOf(c.sess.node) {
		answer := taskAborted
		if s == c.sess {
			answer = noAnswer
		}
		s.conn.abortMatching(w, answer, match)
	}
}

// errColdReset ends the sessions of the other initiators.
var errColdReset = errors.New("another initiator requested a cold reset")

// dropOthers ends all other sessions of the node. The session that asked for it goes on.
func (c *conn) dropOthers() {
	for _, s := range c.t.sessionsOf(c.sess.node) {
		if s != c.sess {
			s.conn.endSession(errColdReset)
		}
	}
}

// logout ends the session after its tasks have ended.
func (c *conn) logout(p *iscsi.PDU) error {
	cmd, err := c.takeSlot(p)
	if cmd == nil {
		return err
	}
	const closeSession, closeConnection = 0, 1
	if r := p.Flags() & iscsi.MaskReasonTask; r != closeSession && r != closeConnection {
		cmd.reply = 2 // recovery is not supported
		c.complete(cmd)
		return nil
	}
	drained := make(chan struct{})
	w := newWaiter(func() { close(drained) })
	c.abortMatching(w, noAnswer, func(*command) bool { return true })
	w.release()
	select {
	case <-drained:
		if c.sess != nil {
			c.sess.nexus.Detach() // the answer says that a RESERVE(6) is released
		}
		c.complete(cmd)
	case <-c.ctx.Done():
	}
	return errLoggedOut
}
