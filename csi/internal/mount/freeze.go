//go:build linux

package mount

import (
	"cmp"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// ioctls of linux/fs.h.
const (
	fifreeze = 0xc0045877
	fithaw   = 0xc0045878
)

// FileSystem is one that is open. Its mounts can go meanwhile.
type FileSystem struct{ root *os.File }

// Open opens the file system on a device. The error is ErrNotMounted when there is none.
func Open(device string) (FileSystem, error) {
	d, err := DeviceOf(device)
	if err != nil {
		return FileSystem{}, err
	}
	places, err := Published(device)
	for _, path := range places {
		if root, err := openRoot(path, d); err == nil {
			return FileSystem{root}, nil
		}
	}
	return FileSystem{}, cmp.Or(err, ErrNotMounted)
}

// Sync writes what is cached, while writers go on. That makes a freeze after it short.
func (f FileSystem) Sync() error { return unix.Syncfs(int(f.root.Fd())) }

// Freeze has writers wait, and makes the content of the device complete. It fails with EBUSY if
// another program has frozen the file system. The end of this process does not thaw it.
func (f FileSystem) Freeze() error { return unix.IoctlSetInt(int(f.root.Fd()), fifreeze, 0) }

// Thaw lets writers go on. That it was not frozen is no error.
func (f FileSystem) Thaw() error {
	if err := unix.IoctlSetInt(int(f.root.Fd()), fithaw, 0); !errors.Is(err, unix.EINVAL) {
		return err
	}
	return nil
}

// Close closes it.
func (f FileSystem) Close() error { return f.root.Close() }
