package nfs

import (
	"slices"
	"strings"
	"syscall"
)

// The numbers of operations (RFC 8881, 16.2; RFC 7862, 13).
const (
	opClose, opCommit, opCreate, opGetAttr, opGetFH, opLink        = 4, 5, 6, 9, 10, 11
	opLock, opLockTest, opUnlock, opLookup, opOpen                 = 12, 13, 14, 15, 18
	opPutFH, opPutRootFH, opRead, opReadDir, opReadLink            = 22, 24, 25, 26, 27
	opRemove, opRename, opSaveFH, opSetAttr, opWrite               = 28, 29, 32, 34, 38
	opExchangeID, opCreateSession, opDestroySession                = 42, 43, 44
	opFreeStateID, opSequence, opDestroyClientID                   = 45, 53, 57
	opReclaimComplete, opAllocate, opDeallocate             uint32 = 58, 59, 62
)

const (
	// MaxData is the size of the largest read or write.
	MaxData = 1 << 20

	maxHandle     = 128
	maxName       = 255
	maxPath       = 4096
	changeInfoLen = 20
)

// Handle identifies a file on the server, across its restarts.
type Handle string

// Op is one operation of a compound. Its results go where its constructor's pointers point.
type Op struct {
	code   uint32
	args   func(*encoder)
	result func(*decoder)
	denied func(*decoder) // follows ErrDenied
	repeat bool           // harmless to execute twice, so the server need not keep the reply
}

func withName(name string) func(*encoder) { return func(e *encoder) { e.text(name) } }

func skip(n uint64) func(*decoder) { return func(d *decoder) { d.take(n) } }

// PutRoot makes the root of the export the current file.
func PutRoot() Op { return Op{code: opPutRootFH, repeat: true} }

// Put sets the current file.
func Put(h Handle) Op { return Op{code: opPutFH, args: withName(string(h)), repeat: true} }

// Save keeps the current file for Link or Rename.
func Save() Op { return Op{code: opSaveFH, repeat: true} }

// GetHandle reads the handle of the current file.
func GetHandle(h *Handle) Op {
	return Op{code: opGetFH, repeat: true, result: func(d *decoder) { *h = Handle(d.opaque(maxHandle)) }}
}

// Lookup makes an entry of the current directory the current file.
func Lookup(name string) Op { return Op{code: opLookup, args: withName(name), repeat: true} }

// GetAttr reads all of an Attr but Space.
func GetAttr(a *Attr) Op { return getAttr(a, fileAttrs) }

// GetSpace reads only Space.
func GetSpace(a *Attr) Op { return getAttr(a, spaceAttrs) }

func getAttr(a *Attr, wanted uint64) Op {
	return Op{code: opGetAttr, repeat: true, args: func(e *encoder) { e.bitmap(wanted) }, result: func(d *decoder) { *a = d.attr(wanted) }}
}

// SetAttr changes the current file. The StateID may be zero.
func SetAttr(s StateID, c Change) Op {
	return Op{code: opSetAttr, result: func(d *decoder) { d.bitmap() }, args: func(e *encoder) {
		e.state(s)
		e.change(c)
	}}
}

// Entry describes what Make creates: a directory, a symbolic link, a FIFO or a socket.
type Entry struct {
	Name   string
	Mode   uint32 // with the type
	Target string // of a link
}

// Make creates an entry in the current directory, and makes it the current file.
func Make(n Entry) Op {
	return Op{code: opCreate, args: func(e *encoder) {
		e.u32(uint32(slices.Index(fileTypes, n.Mode&syscall.S_IFMT)))
		attrs := Change{Mode: &n.Mode}
		if n.Mode&syscall.S_IFMT == syscall.S_IFLNK {
			e.text(n.Target)
			attrs.Mode = nil
		}
		e.text(n.Name)
		e.change(attrs)
	}, result: func(d *decoder) {
		d.take(changeInfoLen)
		d.bitmap()
	}}
}

// Remove removes an entry of any type from the current directory.
func Remove(name string) Op {
	return Op{code: opRemove, args: withName(name), result: skip(changeInfoLen)}
}

// Link gives the saved file a name in the current directory.
func Link(name string) Op { return Op{code: opLink, args: withName(name), result: skip(changeInfoLen)} }

// Rename moves an entry from the saved directory to the current one.
func Rename(from, to string) Op {
	return Op{code: opRename, result: skip(2 * changeInfoLen), args: func(e *encoder) {
		e.text(from)
		e.text(to)
	}}
}

// ReadLink reads the target of the current file.
func ReadLink(target *string) Op {
	return Op{code: opReadLink, repeat: true, result: func(d *decoder) { *target = string(d.opaque(maxPath)) }}
}

// DirEntry is an entry of a listing.
type DirEntry struct {
	Name           string
	Cookie, FileID uint64 // Cookie continues the listing after this entry
	Mode           uint32 // only the type
}

// ReadDir lists the current directory from a cookie on, in a reply of at most size bytes.
// It lists nothing only at the end.
func ReadDir(cookie uint64, size uint32, entries *[]DirEntry) Op {
	return Op{code: opReadDir, repeat: true, args: func(e *encoder) {
		e.u64(cookie, 0)
		e.u32(size, size)
		e.bitmap(entryAttrs)
	}, result: func(d *decoder) {
		d.u64()
		for *entries = nil; d.flag(); {
			cookie, name, attr := d.u64(), string(d.opaque(maxName)), d.attr(entryAttrs)
			if name == "" || strings.ContainsAny(name, "/\x00") {
				d.fail()
			}
			*entries = append(*entries, DirEntry{Name: name, Cookie: cookie, FileID: attr.FileID, Mode: attr.Mode})
		}
		if end := d.flag(); !end && len(*entries) == 0 {
			d.fail()
		}
	}}
}

// Transfer is a read or a write, and its result.
type Transfer struct {
	State  StateID
	Offset uint64
	Data   []byte // at most MaxData bytes

	Done     int      // bytes; 0 only at the end of the file
	End      bool     // a read has reached the end of the file
	Verifier Verifier // of a write
}

// Verifier changes when the server may have lost writes that were not committed.
type Verifier uint64

// Read fills t.Data, or its beginning.
func Read(t *Transfer) Op {
	return Op{code: opRead, repeat: true, args: func(e *encoder) {
		e.state(t.State)
		e.u64(t.Offset)
		e.u32(uint32(len(t.Data)))
	}, result: func(d *decoder) {
		t.End = d.flag()
		if t.Done = copy(t.Data, d.opaque(len(t.Data))); t.Done == 0 && !t.End {
			d.fail()
		}
	}}
}

// Write writes t.Data, or its beginning, to the server's memory.
func Write(t *Transfer) Op {
	return Op{code: opWrite, args: func(e *encoder) {
		e.state(t.State)
		e.u64(t.Offset)
		e.u32(0) // UNSTABLE4
		e.opaque(t.Data)
	}, result: func(d *decoder) {
		done := d.u32()
		d.u32()
		if t.Done, t.Verifier = int(done), Verifier(d.u64()); done == 0 || uint64(done) > uint64(len(t.Data)) {
			d.fail()
		}
	}}
}

// Commit makes those writes to the current file stable that had the same Verifier.
func Commit(v *Verifier) Op {
	return Op{code: opCommit, repeat: true, result: func(d *decoder) { *v = Verifier(d.u64()) }, args: func(e *encoder) {
		e.u64(0)
		e.u32(0)
	}}
}

// Extent is a part of a file, in bytes.
type Extent struct{ Offset, Length uint64 }

// Allocate reserves space, and extends the current file.
func Allocate(s StateID, x Extent) Op { return Op{code: opAllocate, args: withExtent(s, x)} }

// Deallocate punches a hole.
func Deallocate(s StateID, x Extent) Op { return Op{code: opDeallocate, args: withExtent(s, x)} }

func withExtent(s StateID, x Extent) func(*encoder) {
	return func(e *encoder) {
		e.state(s)
		e.u64(x.Offset, x.Length)
	}
}
