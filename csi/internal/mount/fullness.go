//go:build linux

package mount

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// ListWritable returns the paths at which each file system is mounted as a whole and can be
// written to, in the order of the mount table.
func ListWritable() (map[Device][]string, error) {
	infos, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		return !isWhole(i) || slices.Contains(strings.Split(i.Options+","+i.VFSOptions, ","), "ro"), false
	})
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	paths := map[Device][]string{}
	for _, i := range infos {
		if d := (Device{uint32(i.Major), uint32(i.Minor)}); !slices.Contains(paths[d], i.Mountpoint) {
			paths[d] = append(paths[d], i.Mountpoint)
		}
	}
	return paths, nil
}

// Fullness of a file system. The percentages are those of df.
type Fullness struct {
	Size                        int64 // bytes of the device that it spans; statfs leaves out its metadata
	BytesPercent, InodesPercent int
}

// Measure returns the fullness of the ext4 or XFS on the device at source, which is mounted at path.
// It reads the size first, so the percentages are never those of a smaller file system. It keeps
// the mount busy while it runs.
func Measure(source, path string) (Fullness, error) {
	device, err := DeviceOf(source)
	if err != nil {
		return Fullness{}, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return Fullness{}, err
	}
	defer dir.Close()
	var st unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(int(dir.Fd()), &st), unix.Fstatfs(int(dir.Fd()), &fs)); err != nil {
		return Fullness{}, fmt.Errorf("stat %s: %w", path, err)
	}
	if (Device{unix.Major(st.Dev), unix.Minor(st.Dev)}) != device {
		return Fullness{}, fmt.Errorf("%s: %w", path, ErrNotMounted)
	}
	var size int64
	if fs.Type == unix.XFS_SUPER_MAGIC {
		size, err = readXFSSize(dir)
	} else {
		size, err = readExtSize(source)
	}
	if err = errors.Join(err, unix.Fstatfs(int(dir.Fd()), &fs)); err != nil {
		return Fullness{}, fmt.Errorf("measure the file system at %s: %w", path, err)
	}
	return Fullness{size, percentUsed(fs.Blocks-fs.Bfree, fs.Bavail), percentUsed(fs.Files-fs.Ffree, fs.Ffree)}, nil
}

// percentUsed rounds up.
func percentUsed(used, available uint64) int {
	total := used + available
	if total == 0 {
		return 0
	}
	return int((used*100 + total - 1) / total)
}

func readXFSSize(dir *os.File) (int64, error) {
	var geometry struct { // struct xfs_fsop_geom_v1
		blockSize  uint32
		_          [7]uint32
		dataBlocks uint64
		_          [72]byte
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), xfsGeometryV1, uintptr(unsafe.Pointer(&geometry))); errno != 0 {
		return 0, fmt.Errorf("geometry: %w", errno)
	}
	return int64(geometry.dataBlocks) * int64(geometry.blockSize), nil
}

// readExtSize reads the superblock. A mounted ext4 keeps that in the device's page cache, so it is
// current.
func readExtSize(source string) (int64, error) {
	const (
		superblock                          = 1024 // its offset and its length
		blocksLow, logBlockSize, magic      = 0x4, 0x18, 0x38
		incompatible, blocksHigh, feature64 = 0x60, 0x150, 0x80
	)
	device, err := os.Open(source)
	if err != nil {
		return 0, err
	}
	defer device.Close()
	b, le := make([]byte, superblock), binary.LittleEndian
	if _, err := device.ReadAt(b, superblock); err != nil {
		return 0, fmt.Errorf("read the superblock: %w", err)
	}
	if le.Uint16(b[magic:]) != unix.EXT4_SUPER_MAGIC {
		return 0, fmt.Errorf("%s has no superblock of ext4", source)
	}
	blocks := int64(le.Uint32(b[blocksLow:]))
	if le.Uint32(b[incompatible:])&feature64 != 0 {
		blocks |= int64(le.Uint32(b[blocksHigh:])) << 32
	}
	return blocks * 1024 << le.Uint32(b[logBlockSize:]), nil
}
