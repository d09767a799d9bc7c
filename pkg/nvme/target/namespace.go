package target

import (
	"fmt"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/gate"
	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/reservation"
)

// namespace is a Namespace being served.
type namespace struct {
	Namespace
	sub *subsystem
	// gate is passed by every command that changes the device. A command that
	// changes what the others may do passes it alone.
	gate         gate.Gate
	ana          atomic.Uint32 // nvme.ANAState
	reservations atomic.Pointer[reservation.State]
	reserving    atomic.Int32 // changes of reservations that wait at the gate
}

func newNamespace(s *subsystem, n Namespace) (*namespace, error) {
	state, err := reservation.Decode(n.Reservations.State)
	if err != nil {
		return nil, fmt.Errorf("namespace %d: %w", n.ID, err)
	}
	ns := &namespace{Namespace: n, sub: s}
	ns.reservations.Store(state)
	ns.ana.Store(uint32(n.ANAState))
	return ns, nil
}

func (n *namespace) anaState() nvme.ANAState { return nvme.ANAState(n.ana.Load()) }

// accessOf says what a reservation of another host must allow for an I/O command,
// and whether there is such a command. 0 is nothing: neither reservations nor the
// ANA state refuse it.
func accessOf(o nvme.Opcode) (a reservation.Access, known bool) {
	switch o {
	case nvme.OpRead, nvme.OpCompare, nvme.OpVerify:
		return reservation.Read, true
	case nvme.OpWrite, nvme.OpWriteZeroes, nvme.OpDSM, nvme.OpCopy, nvme.OpFlush:
		return reservation.Write, true
	case nvme.OpReservationRegister, nvme.OpReservationAcquire, nvme.OpReservationRelease, nvme.OpReservationReport:
		return 0, true
	}
	return 0, false
}

// permits checks the ANA state and the reservations of the namespace.
func (n *namespace) permits(host nvme.UUID, a reservation.Access) nvme.Status {
	if a == 0 {
		return nvme.Success
	}
	if s := n.anaState().Status(); !s.OK() {
		return s
	}
	if !n.reservations.Load().Allows(host, a) {
		return nvme.ReservationConflict | nvme.DNR
	}
	return nvme.Success
}

// bytes converts a range of logical blocks.
func (n *Namespace) bytes(lba block.LBA, blocks uint32) (block.Extent, nvme.Status) {
	g := n.Device.Geometry()
	size := g.Size / uint64(g.BlockSize)
	if uint64(lba) > size || uint64(blocks) > size-uint64(lba) {
		return block.Extent{}, nvme.LBAOutOfRange | nvme.DNR
	}
	bs := uint64(g.BlockSize)
	return block.Extent{Off: uint64(lba) * bs, Len: uint64(blocks) * bs}, nvme.Success
}

// enterShared has the command pass the gate of its namespace together with others
// that change the device, and then calls run. It waits while a command is inside
// that must be alone.
func (cmd *command) enterShared(run func(*command)) {
	cmd.next, cmd.gated = run, true
	if cmd.ns.gate.Shared(cmd) {
		run(cmd)
	}
}

// enterAlone is enterShared for a command that must be alone.
func (cmd *command) enterAlone(run func(*command)) {
	cmd.next, cmd.gated = run, true
	if cmd.ns.gate.Exclusive(cmd) {
		run(cmd)
	}
}

// Enter is called by the gate when a command that waited may pass.
func (cmd *command) Enter() { cmd.conn.server.step(cmd) }

// stillPermitted checks again, past the gate, that the command may write. If not,
// it ends the command.
func (cmd *command) stillPermitted() bool {
	s := cmd.ns.permits(cmd.conn.ctrl.hostID, reservation.Write)
	if !s.OK() {
		cmd.end(s)
	}
	return s.OK()
}

func (cmd *command) leaveGate() {
	if cmd.gated {
		cmd.gated = false
		cmd.ns.gate.Leave()
	}
}
