package nfs

import "math"

// StateID names an open file, or the locks of one owner on it. It is sent with the sequence
// number 0, which stands for the newest.
type StateID [12]byte

func (e *encoder) state(s StateID) {
	e.u32(0)
	e.fixed(s[:])
}

func (d *decoder) state(s *StateID) {
	d.u32()
	d.fixed(s[:])
}

// Access is what a file is opened for. A higher value includes the lower.
type Access uint32

// The kinds of access.
const (
	ReadOnly  Access = 1
	ReadWrite Access = 3
)

const (
	wantNoDelegation                         = 0x400
	claimNull, claimPrevious, claimFH        = 0, 1, 4
	delegateNone, delegateNoneWithWhy        = 0, 3
	whyContention, whyResource               = 1, 2
	createGuarded                     uint32 = 1
)

// Create opens a new regular file in the current directory for ReadWrite, and makes it the current file.
func Create(n Entry, s *StateID) Op {
	return open(ReadWrite, s, func(e *encoder) {
		e.u32(1, createGuarded)
		e.change(Change{Mode: &n.Mode})
		e.u32(claimNull)
		e.text(n.Name)
	})
}

// Open opens the current file. All opens of one file share a StateID.
func Open(a Access, s *StateID) Op { return open(a, s, func(e *encoder) { e.u32(0, claimFH) }) }

// ReclaimOpen opens the current file again after a restart of the server.
func ReclaimOpen(a Access, s *StateID) Op {
	return open(a, s, func(e *encoder) { e.u32(0, claimPrevious, delegateNone) })
}

func open(a Access, s *StateID, how func(*encoder)) Op {
	return Op{code: opOpen, args: func(e *encoder) {
		e.u32(0, uint32(a)|wantNoDelegation, 0)
		e.owner("open")
		how(e)
	}, result: func(d *decoder) {
		d.state(s)
		d.take(changeInfoLen + 4)
		d.bitmap()
		switch d.u32() {
		case delegateNone:
		case delegateNoneWithWhy:
			if why := d.u32(); why == whyContention || why == whyResource {
				d.flag()
			}
		default:
			d.fail()
		}
	}}
}

// owner leaves out the client ID, which the server takes from the session.
func (e *encoder) owner(name string) {
	e.u64(0)
	e.text(name)
}

// Close closes the current file.
func Close(s StateID) Op {
	return Op{code: opClose, result: skip(16), args: func(e *encoder) {
		e.u32(0)
		e.state(s)
	}}
}

// FreeState forgets an owner that has no locks on a file any more.
func FreeState(s StateID) Op { return Op{code: opFreeStateID, args: func(e *encoder) { e.state(s) }} }

// EndOfFile as Range.Last includes all that may be appended.
const EndOfFile = math.MaxInt64

// Range is a byte-range lock.
type Range struct {
	First, Last uint64
	Exclusive   bool
}

func (r Range) lockType() uint32 {
	if r.Exclusive {
		return 2
	}
	return 1
}

func (e *encoder) extent(r Range) {
	length := r.Last - r.First + 1
	if r.Last >= EndOfFile {
		length = math.MaxUint64
	}
	e.u64(r.First, length)
}

// Locker is the owner of locks on one file.
type Locker struct {
	Name  string
	Open  StateID // of the file
	State StateID // zero until it has got a lock
}

// Lock takes a lock on the current file without waiting.
func Lock(l *Locker, r Range) Op { return lock(l, r, 0) }

// ReclaimLock takes a lock again after a restart of the server.
func ReclaimLock(l *Locker, r Range) Op { return lock(l, r, 1) }

func lock(l *Locker, r Range, reclaim uint32) Op {
	return Op{code: opLock, result: func(d *decoder) { d.state(&l.State) }, args: func(e *encoder) {
		e.u32(r.lockType(), reclaim)
		e.extent(r)
		if l.State != (StateID{}) {
			e.flag(false)
			e.state(l.State)
			e.u32(0)
			return
		}
		e.flag(true)
		e.u32(0)
		e.state(l.Open)
		e.u32(0)
		e.owner(l.Name)
	}}
}

// Unlock releases what an owner holds of a range.
func Unlock(s StateID, r Range) Op {
	return Op{code: opUnlock, result: skip(16), args: func(e *encoder) {
		e.u32(r.lockType(), 0)
		e.state(s)
		e.extent(r)
	}}
}

// TestLock fails with ErrDenied if the owner could not get the lock r, and then sets r to the one in the way.
func TestLock(owner string, r *Range) Op {
	return Op{code: opLockTest, repeat: true, args: func(e *encoder) {
		e.u32(r.lockType())
		e.extent(*r)
		e.owner(owner)
	}, denied: func(d *decoder) {
		first, length := min(d.u64(), EndOfFile), d.u64()
		*r = Range{First: first, Last: first + min(length-1, EndOfFile-first), Exclusive: d.u32()%2 == 0}
	}}
}
