package nfs

import (
	"math/bits"
	"strconv"
	"syscall"
	"time"
)

// The numbers of attributes (RFC 8881, 5.6 and 5.7).
const (
	attrType, attrChange, attrSize, attrFileID        = 1, 3, 4, 20
	attrFilesFree, attrFilesTotal                     = 22, 23
	attrMode, attrLinks, attrOwner, attrGroup         = 33, 35, 36, 37
	attrSpaceAvailable, attrSpaceFree, attrSpaceTotal = 42, 43, 44
	attrSpaceUsed, attrAccessed, attrSetAccessed      = 45, 47, 48
	attrChanged, attrModified, attrSetModified        = 52, 53, 54
)

const (
	entryAttrs = 1<<attrType | 1<<attrFileID
	fileAttrs  = entryAttrs | 1<<attrChange | 1<<attrSize | 1<<attrMode | 1<<attrLinks | 1<<attrOwner | 1<<attrGroup |
		1<<attrSpaceUsed | 1<<attrAccessed | 1<<attrChanged | 1<<attrModified
	spaceAttrs = 1<<attrFilesFree | 1<<attrFilesTotal | 1<<attrSpaceAvailable | 1<<attrSpaceFree | 1<<attrSpaceTotal
)

const (
	maxAttrs = 4096
	maxOwner = 1024
	nobody   = 65534
)

// fileTypes has the type bits of a mode, by nfs_ftype4.
var fileTypes = []uint32{0, syscall.S_IFREG, syscall.S_IFDIR, syscall.S_IFBLK, syscall.S_IFCHR, syscall.S_IFLNK, syscall.S_IFSOCK, syscall.S_IFIFO}

// Attr has the attributes of a file, or those of its file system.
type Attr struct {
	Mode                        uint32 // with the type, as in stat(2)
	Links, UID, GID             uint32
	FileID, Size, Used          uint64
	Change                      uint64 // differs after a change
	Accessed, Modified, Changed time.Time

	Space Space
}

// Space describes a file system, in bytes and files.
type Space struct{ Total, Free, Available, Files, FilesFree uint64 }

// attr fails unless exactly the wanted attributes follow.
func (d *decoder) attr(wanted uint64) (a Attr) {
	have, values := d.bitmap(), decoder{b: d.opaque(maxAttrs)}
	for rest := wanted; rest != 0; rest &= rest - 1 {
		values.attrValue(bits.TrailingZeros64(rest), &a)
	}
	if have != wanted || values.err != nil {
		d.fail()
	}
	return a
}

func (d *decoder) attrValue(number int, a *Attr) {
	switch number {
	case attrType:
		if t := d.u32(); t > 0 && int(t) < len(fileTypes) {
			a.Mode |= fileTypes[t]
		} else {
			d.fail()
		}
	case attrMode:
		a.Mode |= d.u32() & 0o7777
	case attrLinks:
		a.Links = d.u32()
	case attrOwner:
		a.UID = d.owner()
	case attrGroup:
		a.GID = d.owner()
	case attrAccessed:
		a.Accessed = d.time()
	case attrChanged:
		a.Changed = d.time()
	case attrModified:
		a.Modified = d.time()
	default:
		*a.counter(number) = d.u64()
	}
}

// counter returns the field of an attribute that has 64 bits.
func (a *Attr) counter(number int) *uint64 {
	return [...]*uint64{
		attrChange: &a.Change, attrSize: &a.Size, attrFileID: &a.FileID, attrSpaceUsed: &a.Used,
		attrFilesFree: &a.Space.FilesFree, attrFilesTotal: &a.Space.Files,
		attrSpaceAvailable: &a.Space.Available, attrSpaceFree: &a.Space.Free, attrSpaceTotal: &a.Space.Total,
	}[number]
}

func (d *decoder) owner() uint32 {
	id, err := strconv.ParseUint(string(d.opaque(maxOwner)), 10, 32)
	if err != nil {
		return nobody
	}
	return uint32(id)
}

func (d *decoder) time() time.Time { return time.Unix(int64(d.u64()), int64(d.u32()%1e9)) }

// Change names the attributes to set. A time that is zero stands for the server's clock.
type Change struct {
	Size               *uint64
	Mode, UID, GID     *uint32
	Accessed, Modified *time.Time
}

func (e *encoder) change(c Change) {
	var set uint64
	var values encoder
	if c.Size != nil {
		set |= 1 << attrSize
		values.u64(*c.Size)
	}
	if c.Mode != nil {
		set |= 1 << attrMode
		values.u32(*c.Mode & 0o7777)
	}
	for i, id := range []*uint32{c.UID, c.GID} {
		if id != nil {
			set |= 1 << (attrOwner + i)
			values.text(strconv.FormatUint(uint64(*id), 10))
		}
	}
	set |= values.setTime(attrSetAccessed, c.Accessed) | values.setTime(attrSetModified, c.Modified)
	e.bitmap(set)
	e.opaque(values.b)
}

// setTime returns the attribute's bit if there is a time.
func (e *encoder) setTime(number int, t *time.Time) uint64 {
	if t == nil {
		return 0
	}
	if e.flag(!t.IsZero()); !t.IsZero() {
		e.u64(uint64(t.Unix()))
		e.u32(uint32(t.Nanosecond()))
	}
	return 1 << number
}
