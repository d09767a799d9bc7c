//go:build linux

package mount

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// String is major:minor.
func (d Device) String() string { return fmt.Sprintf("%d:%d", d.Major, d.Minor) }

// IsShare reports whether the file system is that of a share's client.
func (m Mount) IsShare() bool { return m.FSType == "fuse.cask-share" || m.isNFS() }

func (m Mount) isNFS() bool { return strings.HasPrefix(m.FSType, "nfs") }

// unmountNFS does not wait for a server that is away. The last mount of a file system tells the server
// that the client leaves, and tries that for minutes. So a clone is the last one.
func unmountNFS(path string) error {
	clone, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return fmt.Errorf("clone the mount: %w", err)
	}
	err = unix.Unmount(path, unix.UMOUNT_NOFOLLOW)
	closed := make(chan error, 1)
	go func() { closed <- unix.Close(clone) }() // ends when the server answers or the kernel gives up
	select {
	case <-closed:
	case <-time.After(time.Second):
	}
	return err
}

// Attach puts a detached mount at path.
func Attach(root *os.File, path string) error {
	if err := makeDir(path); err != nil {
		return err
	}
	if err := unix.MoveMount(int(root.Fd()), "", unix.AT_FDCWD, path, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return fmt.Errorf("mount at %s: %w", path, err)
	}
	return nil
}

// ListNFS returns one path for each mount of the kernel's NFS client whose source has this prefix.
func ListNFS(sourcePrefix string) (map[Device]string, error) {
	infos, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		return !strings.HasPrefix(i.FSType, "nfs") || !strings.HasPrefix(i.Source, sourcePrefix), false
	})
	paths := map[Device]string{}
	for _, i := range slices.Backward(infos) {
		paths[Device{uint32(i.Major), uint32(i.Minor)}] = i.Mountpoint
	}
	return paths, err
}

// FailWaitingCalls fails the calls that wait for the server of an NFS mount now. The mount stays:
// without it, a container that restarts would write to the node's own disk.
func FailWaitingCalls(path string, d Device) {
	hold, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return // it is gone
	}
	defer unix.Close(hold)
	var st unix.Statx_t
	if unix.Statx(hold, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &st) == nil && (Device{st.Dev_major, st.Dev_minor}) == d {
		_ = unix.Unmount(fmt.Sprintf("/proc/thread-self/fd/%d", hold), unix.MNT_FORCE) // EBUSY, because of hold
	}
}
