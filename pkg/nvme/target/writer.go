package target

import (
	"slices"

	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/tcp"
)

// send queues a command for the writer, which sends its response or R2T.
func (c *conn) send(cmd *command) {
	c.mu.Lock()
	if !c.closing {
		c.out = append(c.out, cmd)
	}
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// writer is the state of a connection's writing goroutine.
type writer struct {
	c       *conn
	batch   *tcp.Batch
	sqhead  uint16
	sent    []*command // their responses are in the batch, which was not flushed yet
	started []*command
}

// write sends what is queued until the reader ends it. After an error it closes the
// socket and drops the rest.
func (c *conn) write() {
	defer close(c.ended)
	w := &writer{c: c, batch: tcp.NewBatch()}
	w.batch.Digests, w.batch.Align = c.digests, c.align
	var cmds []*command
	for quit := false; !quit; {
		select {
		case <-c.wake:
		case <-c.quit:
			quit = true
		}
		for {
			cmds = c.takeOut(cmds)
			if len(cmds) == 0 {
				break
			}
			if err := w.send(cmds); err != nil {
				c.stop()
				c.Abort()
				<-c.quit
				return
			}
		}
	}
	c.stop()
}

// takeOut swaps the queue of commands to send for an empty one.
func (c *conn) takeOut(spare []*command) []*command {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(spare)
	out := c.out
	c.out = spare[:0]
	return out
}

// stop makes the connection drop responses from now on.
func (c *conn) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	c.out, c.waiting = nil, nil
}

func (w *writer) send(cmds []*command) error {
	for _, cmd := range cmds {
		if cmd.needsR2T {
			w.requestData(cmd)
		} else {
			w.respond(cmd)
			w.sent = append(w.sent, cmd)
		}
		if w.batch.Full() {
			if err := w.flush(); err != nil {
				return err
			}
		}
	}
	return w.flush()
}

// requestData adds an R2T. The reader accepts the data from here on, not before.
func (w *writer) requestData(cmd *command) {
	w.c.mu.Lock()
	cmd.awaited, cmd.needsR2T = true, false
	w.c.mu.Unlock()
	w.batch.R2T(tcp.Transfer{CCCID: uint16(cmd.sqe.CID()), TTAG: cmd.tag, Len: cmd.length})
}

// respond adds a command's data and completion to the batch.
func (w *writer) respond(cmd *command) {
	c := w.c
	c.mu.Lock()
	depth, ctrl := uint16(c.depth), c.ctrl
	c.busy--
	c.mu.Unlock()
	w.sqhead++
	if w.sqhead >= depth {
		w.sqhead = 0
	}
	if !cmd.status.OK() && ctrl != nil {
		ctrl.logError(cmd)
	}
	if cmd.dir == toHost && cmd.buf != nil && cmd.status.OK() {
		flags := tcp.FlagLast
		if c.noSQFlow && cmd.result == 0 {
			flags |= tcp.FlagSuccess
		}
		cmd.vec[0] = cmd.buf.B
		w.batch.C2HData(tcp.Transfer{CCCID: uint16(cmd.sqe.CID()), Len: uint32(len(cmd.buf.B))}, flags, cmd.vec[:])
		if flags&tcp.FlagSuccess != 0 {
			return
		}
	}
	var cqe nvme.Completion
	cqe.SetCID(cmd.sqe.CID())
	cqe.SetStatus(cmd.status)
	cqe.SetResult(cmd.result)
	cqe.SetSQHead(w.sqhead)
	if c.noSQFlow {
		cqe.SetSQHead(0xffff)
	}
	w.batch.Response((*[tcp.CQESize]byte)(&cqe))
}

// flush writes the batch, frees the memory of its commands, and starts commands that
// waited for memory.
func (w *writer) flush() error {
	c := w.c
	c.flushing.Store(c.t.now.Load())
	err := w.batch.Flush(c.nc)
	c.flushing.Store(0)
	if err != nil {
		return err
	}
	for _, cmd := range w.sent {
		cmd.buf.Free()
		cmd.scratch.Free()
		cmd.buf, cmd.scratch = nil, nil
	}
	w.release()
	for i, cmd := range w.started {
		w.started[i] = nil
		if err := c.start(cmd); err != nil {
			return err
		}
	}
	w.started = w.started[:0]
	return nil
}

// release gives back the slots and the memory of what was sent, and moves the
// commands that have memory now from waiting to started.
func (w *writer) release() {
	c := w.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, cmd := range w.sent {
		if cmd.counted {
			c.bytes -= int(cmd.room)
			c.holders[cmd.kind()]--
			c.t.held.Add(-int64(cmd.room))
		}
		c.free = append(c.free, cmd)
		w.sent[i] = nil
	}
	w.sent = w.sent[:0]
	first := true
	c.waiting = slices.DeleteFunc(c.waiting, func(cmd *command) bool {
		if (first || c.isAloneLocked(cmd)) && c.reserveLocked(cmd) {
			w.started = append(w.started, cmd)
			return true
		}
		first = false
		return false
	})
}
