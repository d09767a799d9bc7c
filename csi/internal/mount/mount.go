//go:build linux

package mount

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	"k8s.io/mount-utils"
	"k8s.io/utils/exec"

	"github.com/cask-storage/cask/internal/share/layout"
)

// ErrBusy means: what is to be unmounted is still in use.
var ErrBusy = errors.New("mount is in use")

// Device is a block device's number.
type Device struct{ Major, Minor uint32 }

// Mount is what is mounted at a path.
type Mount struct {
	Device   Device // of the file system
	FSType   string
	ReadOnly bool // the mount or its file system
	Discards bool // the file system tells the device at once what it frees

	options string // of the mount itself
}

// At tells the topmost mount at path.
func At(path string) (Mount, bool, error) {
	path, err := canonical(path)
	if err != nil {
		return Mount{}, false, err
	}
	infos, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) { return i.Mountpoint != path, false })
	if err != nil {
		return Mount{}, false, fmt.Errorf("read the mount table: %w", err)
	}
	if len(infos) == 0 {
		return Mount{}, false, nil
	}
	i := infos[len(infos)-1] // the topmost
	has := func(options, option string) bool { return slices.Contains(strings.Split(options, ","), option) }
	return Mount{
		Device:   Device{uint32(i.Major), uint32(i.Minor)},
		FSType:   i.FSType,
		ReadOnly: has(i.Options, "ro") || has(i.VFSOptions, "ro"),
		Discards: has(i.VFSOptions, "discard"),
		options:  i.Options,
	}, true, nil
}

// Published tells where the file system of the device at path, or its node,
// is mounted as a whole, or as the files of a share. Other parts of a file system (a pod's subPath) do not count.
func Published(path string) ([]string, error) {
	d, err := DeviceOf(path)
	if err != nil {
		return nil, err
	}
	node := "/" + filepath.Base(path) // its root in a mount of /dev's file system
	infos, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		return !isWhole(i) && i.Root != node, false
	})
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	var at []string
	for _, i := range infos {
		if isWhole(i) && (Device{uint32(i.Major), uint32(i.Minor)}) == d {
			at = append(at, i.Mountpoint)
		}
		if i.Root == node {
			if n, err := DeviceOf(i.Mountpoint); err == nil && n == d {
				at = append(at, i.Mountpoint)
			}
		}
	}
	return at, nil
}

// isWhole reports whether a mount shows all that a pod can get of its file system.
func isWhole(i *mountinfo.Info) bool { return i.Root == "/" || layout.IsPublished(i.Root) }

// Same says that two paths are one place in the mount table.
func Same(a, b string) bool {
	x, errX := canonical(a)
	y, errY := canonical(b)
	return errX == nil && errY == nil && x == y
}

// canonical resolves links in the directory of path, as the mount table has it,
// without touching what may be mounted at path.
func canonical(path string) (string, error) {
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if errors.Is(err, os.ErrNotExist) {
		return filepath.Clean(path), nil // nothing can be mounted there
	}
	if err != nil {
		return "", fmt.Errorf("resolve %s: %w", path, err)
	}
	return filepath.Join(dir, filepath.Base(path)), nil
}

// DeviceOf is the number of the block device whose node is at path.
func DeviceOf(path string) (Device, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return Device{}, fmt.Errorf("stat %s: %w", path, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return Device{}, fmt.Errorf("%s is no block device: %w", path, os.ErrInvalid)
	}
	return Device{unix.Major(st.Rdev), unix.Minor(st.Rdev)}, nil
}

// Request says what to mount.
type Request struct {
	Source, Target string
	FSType         string
	Options        []string
	ReadOnly       bool
	// Volume identifies what is on Source, for the mark of a volume that is
	// being formatted: other volumes' marks are not valid.
	Volume string
	// Unused is the controller's word that no node had the volume before
	// this attachment.
	Unused bool
	// Copy says that the content began as that of another volume, which can be smaller,
	// have another file system than FSType, and be mounted on the same node.
	Copy bool
	// Adapted, if set, is called when a copy is mounted with another file system than FSType.
	Adapted func(fsType string, droppedOptions []string)
	// SkipJournal is for a device that can never be written to, so that no journal can be replayed.
	SkipJournal bool
	// CheckMemory is how many bytes e2fsck may allocate; 0: any number.
	CheckMemory int64
}

// Grow makes the file system on the device r.Source, mounted at r.Target, as large
// as the device is. It is in use meanwhile.
func Grow(r Request) error {
	// Resize reports no error when it finds no file system: the superblock
	// is damaged while the kernel goes on with the one in memory.
	grown, err := mount.NewResizeFs(exec.New()).Resize(r.Source, r.Target)
	if err == nil && !grown {
		err = fmt.Errorf("its superblock on the device cannot be read (next: copy the data to another volume while this one is mounted): %w", ErrDamaged)
	}
	if err != nil {
		return fmt.Errorf("grow the file system on %s at %s: %w", r.Source, r.Target, err)
	}
	return nil
}

// Bind makes r.Source, a directory or a device node, appear at r.Target, which
// is made as the same kind. Of r.Options it adds ro, noexec, nosuid and nodev to those of the source.
func Bind(r Request) error {
	if err := makeTarget(r); err != nil {
		return err
	}
	if err := unix.Mount(r.Source, r.Target, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind %s at %s: %w", r.Source, r.Target, err)
	}
	if err := restrict(r); err != nil {
		return errors.Join(fmt.Errorf("restrict the mount at %s: %w", r.Target, err), unix.Unmount(r.Target, 0))
	}
	return nil
}

// restrict repeats the restrictions that a bind mount has inherited, because a remount replaces them all.
func restrict(r Request) error {
	flags := parseRestrictions(r.Options...)
	if r.ReadOnly {
		flags |= unix.MS_RDONLY
	}
	if flags == 0 {
		return nil
	}
	m, _, err := At(r.Target)
	if err != nil {
		return err
	}
	return unix.Mount("", r.Target, "", unix.MS_BIND|unix.MS_REMOUNT|flags|parseRestrictions(m.options), "")
}

func parseRestrictions(options ...string) (flags uintptr) {
	known := map[string]uintptr{"ro": unix.MS_RDONLY, "noexec": unix.MS_NOEXEC, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV}
	for _, option := range splitOptions(options) {
		flags |= known[option]
	}
	return flags
}

func makeTarget(r Request) error {
	st, err := os.Stat(r.Source)
	if err != nil {
		return fmt.Errorf("stat the source of the bind mount: %w", err)
	}
	if st.IsDir() {
		return makeDir(r.Target)
	}
	f, err := os.OpenFile(r.Target, os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("create the mount point: %w", err)
	}
	return f.Close()
}

// maxStacked bounds mounts on top of each other at one path.
const maxStacked = 16

// Unmount takes away everything mounted at path; nothing there is no error.
func Unmount(path string) error {
	for range maxStacked {
		m, mounted, err := At(path)
		if err != nil || !mounted {
			return err
		}
		if m.isNFS() {
			err = unmountNFS(path)
		} else {
			err = unix.Unmount(path, unix.UMOUNT_NOFOLLOW)
		}
		if errors.Is(err, unix.EBUSY) {
			return fmt.Errorf("unmount %s: %w", path, ErrBusy)
		}
		if err != nil {
			return fmt.Errorf("unmount %s: %w", path, err)
		}
	}
	return fmt.Errorf("unmount %s: more than %d mounts on top of each other: %w", path, maxStacked, ErrBusy)
}

// Remove unmounts path and removes the empty directory or file it was.
func Remove(path string) error {
	if err := Unmount(path); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the mount point: %w", err)
	}
	return nil
}

// Usage of a file system, or the size of a block device.
type Usage struct {
	Block                          bool
	Bytes, BytesUsed, BytesFree    int64
	Inodes, InodesUsed, InodesFree int64
}

// UsageOf tells the usage at path.
func UsageOf(path string) (Usage, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return Usage{}, fmt.Errorf("stat %s: %w", path, err)
	}
	if st.Mode&unix.S_IFMT == unix.S_IFBLK {
		n, err := DeviceSize(path)
		return Usage{Block: true, Bytes: n}, err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return Usage{}, fmt.Errorf("statfs %s: %w", path, err)
	}
	unit := fs.Frsize
	return Usage{
		Bytes:     int64(fs.Blocks) * unit,
		BytesUsed: int64(fs.Blocks-fs.Bfree) * unit,
		BytesFree: int64(fs.Bavail) * unit,
		Inodes:    int64(fs.Files), InodesUsed: int64(fs.Files - fs.Ffree), InodesFree: int64(fs.Ffree),
	}, nil
}

// DeviceSize of the block device at path, in bytes.
func DeviceSize(path string) (int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, fmt.Errorf("open the device: %w", err)
	}
	defer f.Close()
	n, err := f.Seek(0, 2)
	if err != nil {
		return 0, fmt.Errorf("size of %s: %w", path, err)
	}
	return n, nil
}
