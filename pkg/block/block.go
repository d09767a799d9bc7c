// Package block defines block devices. Frontends (NVMe/TCP, iSCSI, the user-space
// attach) call them, backends (a volume's target, a memory device, an NVMe host)
// implement them.
//
// # Concurrency
//
// A Device takes any number of Requests at once, from any goroutine. Each Request is
// completed exactly once, by a call of its Done function. That may happen on any
// goroutine, and before Submit returns. Done must not block. The Device owns Bufs until
// then. Requests that are in flight at the same time have no order. A Flush covers the
// writes that were completed before it was submitted.
//
// # Durability
//
// A Device has a volatile write cache: every later read sees a completed write. The
// write is on stable storage after a later Flush has completed, or at once if it has
// FUA.
package block

import (
	"errors"
	"fmt"
)

// LBA is a logical block address. Only protocol code uses it. Everything else uses
// Extents, which are in bytes.
type LBA uint64

// Extent is a range of bytes of a device.
type Extent struct {
	Off uint64 // first byte
	Len uint64 // bytes
}

// End is the first byte after e.
func (e Extent) End() uint64 { return e.Off + e.Len }

// Overlaps reports whether e and o share a byte.
func (e Extent) Overlaps(o Extent) bool {
	return e.Off < o.End() && o.Off < e.End() && e.Len > 0 && o.Len > 0
}

func (e Extent) String() string { return fmt.Sprintf("%d+%d", e.Off, e.Len) }

// Op is an operation of a block device.
type Op uint8

// The operations.
const (
	OpRead        Op = iota + 1 // fill Bufs from Extent
	OpWrite                     // store Bufs at Extent
	OpFlush                     // make completed writes stable; Extent unused
	OpUnmap                     // the Extent's content becomes zeroes, its space is freed
	OpWriteZeroes               // the Extent's content becomes zeroes
)

func (o Op) String() string {
	switch o {
	case OpRead:
		return "read"
	case OpWrite:
		return "write"
	case OpFlush:
		return "flush"
	case OpUnmap:
		return "unmap"
	case OpWriteZeroes:
		return "write zeroes"
	}
	return fmt.Sprintf("op(%d)", uint8(o))
}

// Request is one request to a Device.
type Request struct {
	Op     Op
	Extent Extent
	FUA    bool     // OpWrite, OpUnmap, OpWriteZeroes: stable before completion
	Bufs   [][]byte // OpRead, OpWrite: the lengths add up to Extent.Len
	// Done is called exactly once with nil or an error of this package's
	// classes.
	Done func(*Request, error)
	// Command is what the request is part of. It may be nil.
	Command Command
}

// Geometry has the sizes of a device. It changes only when the device is resized.
type Geometry struct {
	Size          uint64 // bytes, a multiple of BlockSize
	BlockSize     uint32 // logical block, bytes: the unit of alignment
	PhysicalBlock uint32 // preferred write granularity, bytes
	MaxTransfer   uint32 // largest Extent.Len of a read or write, bytes
}

// Device is a block device.
type Device interface {
	Geometry() Geometry
	// Submit starts r. It blocks only to limit the requests in flight.
	Submit(r *Request)
	// Close fails the requests in flight with ErrClosed, waits for them, and releases
	// the device.
	Close() error
}

// The error classes of a completed Request. Use errors.Is.
var (
	ErrRange       = errors.New("beyond the end of the device or not aligned to its blocks")
	ErrMedium      = errors.New("unrecoverable medium error")
	ErrNoSpace     = errors.New("no space left in the pool")
	ErrReadOnly    = errors.New("device is read-only")
	ErrUnsupported = errors.New("operation is not supported")
	ErrAborted     = errors.New("request was aborted")
	ErrFenced      = errors.New("superseded by a newer epoch")
	ErrClosed      = errors.New("device is closed")
	ErrIO          = errors.New("input/output error")
	// ErrSessionOver is an ErrFenced for which repeating the request does not help:
	// writes that the host considers complete may have been lost.
	ErrSessionOver = fmt.Errorf("acknowledged writes may have been lost since this session began; start a new session: %w", ErrFenced)
)

// Check validates r: operation, alignment, range and buffer lengths.
func (g Geometry) Check(r *Request) error {
	switch r.Op {
	case OpFlush:
		return nil
	case OpRead, OpWrite, OpUnmap, OpWriteZeroes:
	default:
		return fmt.Errorf("%v: %w", r.Op, ErrUnsupported)
	}
	e, bs := r.Extent, uint64(g.BlockSize)
	if e.Off%bs != 0 || e.Len%bs != 0 || e.Len == 0 || e.Off > g.Size || e.Len > g.Size-e.Off {
		return fmt.Errorf("%s %v of a device of %d bytes: %w", r.Op, e, g.Size, ErrRange)
	}
	if r.Op == OpUnmap || r.Op == OpWriteZeroes {
		return nil
	}
	if e.Len > uint64(g.MaxTransfer) {
		return fmt.Errorf("%s of %d bytes, at most %d: %w", r.Op, e.Len, g.MaxTransfer, ErrUnsupported)
	}
	var n uint64
	for _, b := range r.Bufs {
		n += uint64(len(b))
	}
	if n != e.Len {
		return fmt.Errorf("%s of %d bytes with %d bytes of buffers: %w", r.Op, e.Len, n, ErrRange)
	}
	return nil
}
