//go:build linux

// Package mountfd makes mounts that are in no mount table. Only their descriptors reach them, so
// they end with the process.
package mountfd

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// New returns the root of a new mount. attrs are MOUNT_ATTR flags, and an option is "name" or "name=value".
func New(fsType string, attrs int, options ...string) (root int, err error) {
	fs, err := unix.Fsopen(fsType, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, fmt.Errorf("file system %s: %w", fsType, err)
	}
	defer unix.Close(fs)
	for _, option := range options {
		if key, value, hasValue := strings.Cut(option, "="); hasValue {
			err = unix.FsconfigSetString(fs, key, value)
		} else {
			err = unix.FsconfigSetFlag(fs, key)
		}
		if err != nil {
			return -1, fmt.Errorf("option %s of %s: %w", option, fsType, err)
		}
	}
	if err = unix.FsconfigCreate(fs); err == nil {
		root, err = unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, attrs)
	}
	if err != nil {
		return -1, fmt.Errorf("mount %s: %w", fsType, err)
	}
	return root, nil
}

// Trigger writes 1 to a control file in one of the kernel's own file systems, such as sysfs. A
// container need not have that file system mounted, or writable.
func Trigger(fsType, path string) error {
	root, err := New(fsType, unix.MOUNT_ATTR_NODEV)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	fd, err := unix.Openat(root, path, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s in %s: %w", path, fsType, err)
	}
	control := os.NewFile(uintptr(fd), path)
	_, err = control.WriteString("1")
	return errors.Join(err, control.Close())
}
