package target

import (
	"context"
	"slices"

	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/reservation"
)

// prepareReservation is for Reservation Register, Acquire and Release.
func (cmd *command) prepareReservation() {
	cmd.dir, cmd.length = fromHost, nvme.ReservationKeysSize
	// A release needs one key only. Linux sends two.
	if cmd.sqe.Opcode() == nvme.OpReservationRelease && cmd.sqe.SGL().Len != nvme.ReservationKeysSize {
		cmd.length = nvme.ReservationKeySize
	}
}

// changeReservations executes a Reservation Register, Acquire or Release. It is alone
// past the gate, so the writes of preempted hosts have completed.
func (cmd *command) changeReservations() {
	cmd.ns.reserving.Add(-1)
	state := cmd.ns.reservations.Load().Clone()
	keep := cmd.ns.Reservations.Keep
	run := state.Register
	switch cmd.sqe.Opcode() {
	case nvme.OpReservationAcquire:
		run = state.Acquire
	case nvme.OpReservationRelease:
		run = state.Release
	}
	keys, err := nvme.DecodeReservationKeys(cmd.data())
	if err != nil {
		cmd.end(nvme.InvalidField | nvme.DNR) // the length was checked
		return
	}
	persisted := state.Persist
	notices, s := run(reservation.Command{
		Host: cmd.conn.ctrl.hostID, Params: cmd.sqe.Reservation(), Keys: keys, CanPersist: keep != nil,
	})
	switch {
	case !s.OK():
		cmd.end(s)
	case keep == nil || !persisted && !state.Persist:
		cmd.publish(state, notices)
	default:
		go func() { // owner: the connection, which waits for cmd in running
			ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.conn.ctx), keepTime)
			defer cancel()
			if err := keep(ctx, state.Encode()); err != nil {
				cmd.conn.t.log.Error("nvme target: cannot store a change of reservations, so the command fails",
					"subsystem", cmd.ns.sub.NQN, "namespace", cmd.ns.ID, "err", err)
				cmd.end(nvme.InternalError)
				return
			}
			cmd.publish(state, notices)
		}()
	}
}

// publish puts a state into force.
func (cmd *command) publish(state *reservation.State, notices []reservation.Notice) {
	ns := cmd.ns
	ns.reservations.Store(state)
	for _, n := range notices {
		for _, c := range ns.sub.controllersMatching(func(c *controller) bool { return c.hostID == n.Host }) {
			c.addNotice(ns.ID, n.What)
		}
	}
	cmd.end(nvme.Success)
}

// prepareReservationReport is for Reservation Report.
func (cmd *command) prepareReservationReport() nvme.Status {
	n := (uint64(cmd.sqe.DW(10)) + 1) * 4
	switch {
	case cmd.sqe.DW(11)&1 == 0: // hosts have 128-bit identifiers here
		return nvme.HostIDInconsistent | nvme.DNR
	case n > uint64(cmd.ns.sub.transfer):
		return nvme.InvalidField | nvme.DNR
	}
	cmd.dir, cmd.length = toHost, uint32(n)
	return nvme.Success
}

// reportReservations executes a Reservation Report.
func (cmd *command) reportReservations() nvme.Status {
	r := cmd.ns.reservations.Load().Report(func(host nvme.UUID) (ids []nvme.CNTLID) {
		for _, c := range cmd.ns.sub.controllersMatching(func(c *controller) bool { return c.hostID == host }) {
			ids = append(ids, c.id)
		}
		slices.Sort(ids)
		return ids
	})
	clear(cmd.data())
	copy(cmd.data(), r.Append(nil))
	return nvme.Success
}

// maxNotices is the most reservation notices kept for a host that does not read them.
const maxNotices = 64

// addNotice adds a page to the reservation log, unless the host has masked it.
func (ctrl *controller) addNotice(id nvme.NSID, what nvme.ReservationNotice) {
	ctrl.mu.Lock()
	if ctrl.noticeMask[id]>>what&1 == 1 {
		ctrl.mu.Unlock()
		return
	}
	ctrl.noticeCount++
	if len(ctrl.notices) < maxNotices {
		ctrl.notices = append(ctrl.notices, nvme.ReservationLog{Count: ctrl.noticeCount, Notice: what, NSID: id})
	}
	ctrl.mu.Unlock()
	ctrl.notify(eventReservation)
}

// noticePage is the oldest reservation notice. It removes the notice unless the event
// is to be retained.
func (ctrl *controller) noticePage(retain bool) []byte {
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()
	if len(ctrl.notices) == 0 {
		return nvme.ReservationLog{}.Append(nil)
	}
	l := ctrl.notices[0]
	l.More = uint8(len(ctrl.notices) - 1)
	if !retain {
		ctrl.notices = ctrl.notices[1:]
		if len(ctrl.notices) > 0 {
			ctrl.due |= 1 << eventReservation
		}
		ctrl.unmaskLocked(eventReservation)
	}
	return l.Append(nil)
}

// noticeBits are the reservation notices that can be masked.
const noticeBits = 1<<nvme.RegistrationPreempted | 1<<nvme.ReservationReleased | 1<<nvme.ReservationPreempted

// maskNotices sets which reservation notices of a namespace, or of all, the host does
// not want.
func (ctrl *controller) maskNotices(id nvme.NSID, mask uint32) nvme.Status {
	if id != nvme.NSIDAll && ctrl.sub.byID[id] == nil {
		return nvme.InvalidNamespace | nvme.DNR
	}
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()
	if ctrl.noticeMask == nil {
		ctrl.noticeMask = map[nvme.NSID]uint32{}
	}
	for _, n := range ctrl.sub.namespaces {
		if id == n.ID || id == nvme.NSIDAll {
			ctrl.noticeMask[n.ID] = mask & noticeBits
		}
	}
	return nvme.Success
}

// reservationFeatureLocked reads one of the two features about reservations.
func (ctrl *controller) reservationFeatureLocked(f nvme.FID, id nvme.NSID) (uint64, nvme.Status) {
	n := ctrl.sub.byID[id]
	switch {
	case n == nil:
		return 0, nvme.InvalidNamespace | nvme.DNR
	case f == nvme.FeatReservationMask:
		return uint64(ctrl.noticeMask[id]), nvme.Success
	case n.reservations.Load().Persist:
		return 1, nvme.Success
	}
	return 0, nvme.Success
}
