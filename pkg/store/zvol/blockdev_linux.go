package zvol

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// How a device is opened.
const (
	exclusive = unix.O_EXCL // fails while another process has it open like this
	readOnly  = unix.O_RDONLY
)

// blockDevice is the device of a zvol, without the page cache.
type blockDevice struct{ f *os.File }

// pageLen is the alignment of buffers, in bytes: the kernel then splits requests at whole
// blocks. maxIO is the largest request.
const (
	pageLen = 4 << 10
	maxIO   = 1 << 20
)

// openZvol opens vol or log.
func (d Dataset) openZvol(ctx context.Context, name string, viewing bool) (*os.File, error) {
	flags := unix.O_RDWR
	if viewing {
		flags = readOnly
	}
	return d.Node.openDevice(ctx, d.Name+"/"+name, flags|exclusive)
}

// openDevice opens the device of a zvol or a snapshot. It appears some time after the zvol or
// snapshot was made. One that does not must not look as if it had never existed.
func (n Node) openDevice(ctx context.Context, name string, flags int) (*os.File, error) {
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	for {
		f, err := n.find(name, flags)
		if err == nil {
			return f, nil
		}
		if errors.Is(err, unix.EBUSY) {
			return nil, fmt.Errorf("device of %s: another process has it, or LVM on the node; end that first: %w", name, store.ErrInUse)
		}
		if !wait(ctx) {
			return nil, fmt.Errorf("device of %s: %w: is volmode or snapdev changed? %w", name, store.ErrIO, err)
		}
	}
}

// find opens the device called name. It uses the link of udev. Where there is no udev, it asks
// each device of ZFS for its name.
func (n Node) find(name string, flags int) (*os.File, error) {
	f, err := openNamed(n.Root+"/dev/zvol/"+name, name, flags)
	if !errors.Is(err, os.ErrNotExist) {
		return f, err
	}
	devices, err := filepath.Glob(n.Root + "/dev/zd*[0-9]")
	if err != nil {
		return nil, err
	}
	slices.SortFunc(devices, func(a, b string) int { // the newest first
		return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(b, a))
	})
	for _, path := range devices {
		if f, err = openNamed(path, name, unix.O_RDONLY); err != nil {
			continue
		}
		_ = f.Close() // it was only asked for its name
		return openNamed(path, name, flags)
	}
	return nil, fmt.Errorf("none of %d devices: %w", len(devices), os.ErrNotExist)
}

// blkZName is the ioctl that returns the name of a device's zvol.
const (
	blkZName = 2<<30 | zNameLen<<16 | 0x12<<8 | 125
	zNameLen = 256
)

// openNamed opens a device if it belongs to name: numbers of devices are used again.
func openNamed(path, name string, flags int) (*os.File, error) {
	f, err := os.OpenFile(path, flags|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var b [zNameLen]byte
	if _, _, e := unix.Syscall(unix.SYS_IOCTL, f.Fd(), blkZName, uintptr(unsafe.Pointer(&b))); e != 0 {
		err = fmt.Errorf("%s: ask for its name: %w", path, e)
	} else if is := unix.ByteSliceToString(b[:]); is != name {
		err = fmt.Errorf("%s is that of %s: %w", path, is, os.ErrNotExist)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// moveAbove gives d a higher descriptor than o. After an error d is closed.
func (d *blockDevice) moveAbove(o *blockDevice) error {
	fd, err := unix.FcntlInt(d.f.Fd(), unix.F_DUPFD_CLOEXEC, int(o.f.Fd())+1)
	_ = d.f.Close() // fd still has the device
	if err != nil {
		return classed("duplicate a descriptor", err)
	}
	d.f = os.NewFile(uintptr(fd), d.f.Name())
	return nil
}

// aligned returns a buffer of n bytes that begins at a page.
func aligned(n uint64) []byte {
	b := make([]byte, n+pageLen)
	skip := (pageLen - uint64(uintptr(unsafe.Pointer(&b[0])))%pageLen) % pageLen
	return b[skip : skip+n : skip+n]
}

// ReadAt implements device.
func (d *blockDevice) ReadAt(p []byte, off uint64) error {
	from, to := off/sector*sector, roundUp(off+uint64(len(p)), sector)
	buf := aligned(min(to-from, maxIO))
	for at := from; at < to; at += uint64(len(buf)) {
		b := buf[:min(to-at, uint64(len(buf)))]
		var n int
		var err error
		gotune.Hold(func() { n, err = d.f.ReadAt(b, int64(at)) })
		if err != nil || n < len(b) {
			return readFailed(at, err)
		}
		begin := max(at, off)
		copy(p[begin-off:], b[begin-at:])
	}
	return nil
}

// readFailed returns the error of a read. ZFS returns EIO for a wrong checksum.
func readFailed(at uint64, err error) error {
	if errors.Is(err, unix.EIO) {
		return fmt.Errorf("read at %d: %w: %w", at, store.ErrCorrupt, err)
	}
	return classed(fmt.Sprintf("read at %d", at), err)
}

// WriteAt implements device.
func (d *blockDevice) WriteAt(p []byte, off uint64) error {
	buf := aligned(min(uint64(len(p)), maxIO))
	for len(p) > 0 {
		// requests end at multiples of maxIO, and so of every block size
		n := copy(buf[:min(uint64(len(buf)), maxIO-off%maxIO)], p)
		var err error
		gotune.Hold(func() { _, err = d.f.WriteAt(buf[:n], int64(off)) })
		if err != nil {
			return classed(fmt.Sprintf("write of %d bytes at %d", n, off), err)
		}
		p, off = p[n:], off+uint64(n)
	}
	return nil
}

// Discard implements device.
func (d *blockDevice) Discard(e block.Extent) error {
	arg := [2]uint64{e.Off, e.Len}
	var err unix.Errno
	gotune.Hold(func() {
		_, _, err = unix.Syscall(unix.SYS_IOCTL, d.f.Fd(), unix.BLKDISCARD, uintptr(unsafe.Pointer(&arg)))
	})
	runtime.KeepAlive(d.f)
	if err != 0 {
		return classed(fmt.Sprintf("discard %v", e), err)
	}
	return nil
}

// Flush implements device.
func (d *blockDevice) Flush() (err error) {
	gotune.Hold(func() { err = d.f.Sync() })
	return classed("flush", err)
}

// Close implements device.
func (d *blockDevice) Close() error { return classed("close", d.f.Close()) }

// classed gives the error of a system call a class of package store.
func classed(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return fmt.Errorf("%s: %w: %w", what, store.ErrNoSpace, err)
	}
	return fmt.Errorf("%s: %w: %w", what, store.ErrIO, err)
}
