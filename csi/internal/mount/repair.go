//go:build linux

package mount

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Exit statuses of fsck and e2fsck (their manual pages): bits, of which these
// mean that the file system may be mounted.
const (
	fsckCorrected   = 1
	fsckReboot      = 2 // for a root file system
	fsckUncorrected = 4
)

// ErrCheckMemory means that a file system is too large to be checked within Request.CheckMemory.
var ErrCheckMemory = errors.New("e2fsck needs more memory")

// e2fsck runs e2fsck -p within its memory. With cgroup v2, an OOM kill would end the whole container.
func (d disk) e2fsck(args ...string) ([]byte, error) {
	args = slices.Concat([]string{"e2fsck", "-p"}, args, []string{d.Source})
	if d.CheckMemory > 0 {
		// It starts a thread for each CPU, and their stacks count too: 8 MiB each by default.
		args = append([]string{"prlimit", "--stack=524288", fmt.Sprint("--data=", d.CheckMemory)}, args...)
	}
	out, err := d.run(args[0], args[1:]...)
	if err != nil && outOfMemory.Match(out) {
		err = fmt.Errorf("the ext4 on %s must be checked, but %w than %d MiB: %s", d.Source, ErrCheckMemory, d.CheckMemory>>20, tail(out))
	}
	return out, err
}

// outOfMemory matches the messages of libext2fs, malloc, e2fsck itself and pthread_create.
var outOfMemory = regexp.MustCompile("Memory allocation failed|Cannot allocate memory|Can't allocate|Resource temporarily unavailable")

// check has ext4 checked and repaired as at a boot: only what loses nothing. It takes
// a moment if the file system was unmounted, or has a journal and no errors. An
// xfs is checked by its log, when it is mounted.
func (d disk) check() error {
	if d.FSType != "ext4" {
		return nil
	}
	out, err := d.e2fsck()
	if errors.Is(err, ErrCheckMemory) {
		return err
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) && (exit.ExitCode() < 0 || exit.ExitCode()&fsckUncorrected == 0) {
		return nil // repaired; or killed, or not able to: then the kernel judges whether it can be mounted
	}
	if err != nil {
		return fmt.Errorf("the ext4 on %s has errors that e2fsck -p does not repair by itself (next: e2fsck -f): %w: %s", d.Source, ErrDamaged, tail(out))
	}
	return nil
}

// repair brings a file system back whose first superblock is damaged. Only that:
// with more damage it is left as it is, since then the volume may as well hold
// other data that was written over an old file system.
func (d disk) repair() error {
	switch d.FSType {
	case "ext4":
		return d.repairExt4()
	case "xfs":
		return d.repairXFS()
	}
	return d.unfound()
}

func (d disk) unfound() error {
	return fmt.Errorf("%s has data, but no %s can be found: %w", d.Source, d.FSType, ErrDamaged)
}

// superblockCopy is where a copy of an ext4 superblock is.
type superblockCopy struct{ block, blockSize int64 }

func (c superblockCopy) offset() int64 { return c.block * c.blockSize }

// superblockCopies are the first places for them on a device, for each block size that
// mkfs.ext4 chooses (sparse_super: in group 1, and in the powers of 3, 5 and 7).
func superblockCopies(size int64) []superblockCopy {
	var all []superblockCopy
	for _, blockSize := range []int64{1 << 10, 2 << 10, 4 << 10} {
		for _, group := range []int64{1, 3, 5, 7, 9} {
			c := superblockCopy{group * 8 * blockSize, blockSize}
			if blockSize == 1<<10 {
				c.block++ // block 0 is the boot block
			}
			if c.offset()+blockSize <= size {
				all = append(all, c)
			}
		}
	}
	return all
}

// The fields of an ext4 superblock that tell a copy.
const (
	ext4Magic         = 0xEF53
	ext4MagicAt       = 0x38 // uint16
	ext4LogBlockAt    = 0x18 // uint32: 1024 << n
	ext4SuperblockLen = 1024
)

func (c superblockCopy) there(f io.ReaderAt) bool {
	b := make([]byte, ext4SuperblockLen)
	if _, err := f.ReadAt(b, c.offset()); err != nil {
		return false
	}
	return binary.LittleEndian.Uint16(b[ext4MagicAt:]) == ext4Magic && int64(1024)<<(binary.LittleEndian.Uint32(b[ext4LogBlockAt:])&0xf) == c.blockSize
}

func (d disk) repairExt4() error {
	f, err := os.Open(d.Source)
	if err != nil {
		return fmt.Errorf("open the device: %w", err)
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("size of %s: %w", d.Source, err)
	}
	for _, c := range superblockCopies(size) {
		if c.there(f) {
			return c.restore(d)
		}
	}
	return d.unfound()
}

// restore repairs an ext4 by this copy of its superblock. The journal is replayed:
// e2fsck does that with a copy, which does not know whether it has to be.
func (c superblockCopy) restore(d disk) error {
	block, size := strconv.FormatInt(c.block, 10), strconv.FormatInt(c.blockSize, 10)
	byHand := fmt.Sprintf("e2fsck -b %s -B %s", block, size)
	// Catastrophic mode: bitmaps are not read, which the journal may have.
	out, _ := d.run("debugfs", "-c", "-b", size, "-s", block, "-R", "stat <2>", d.Source)
	if !strings.Contains(string(out), "Type: directory") {
		return fmt.Errorf("%s has a copy of an ext4 superblock, but no root directory (next, if it was an ext4: %s): %w", d.Source, byHand, ErrDamaged)
	}
	out, err := d.e2fsck("-b", block, "-B", size)
	if errors.Is(err, ErrCheckMemory) {
		return err
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode()&^(fsckCorrected|fsckReboot) == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("the ext4 on %s has lost its first superblock and more, which e2fsck -p does not repair by itself (next: %s): %w: %s",
			d.Source, byHand, ErrDamaged, tail(out))
	}
	return nil
}

// xfsLogDirty is the exit status of xfs_repair when the log has to be replayed by a
// mount first.
const xfsLogDirty = 2

// repairXFS lets xfs_repair find a copy of the superblock. It never takes -L,
// which would drop the log and what was written last.
func (d disk) repairXFS() error {
	if !xfsBegins(d.Source) {
		return d.unfound()
	}
	out, err := d.run("xfs_repair", d.Source)
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == xfsLogDirty {
		if err := errors.Join(mountDevice(d.Request), Unmount(d.Target)); err != nil {
			return fmt.Errorf("replay the log of the xfs on %s (next: xfs_repair): %w: %w", d.Source, ErrDamaged, err)
		}
		out, err = d.run("xfs_repair", d.Source)
	}
	if err != nil {
		return fmt.Errorf("the xfs on %s cannot be repaired without losses (next: xfs_repair): %w: %w: %s", d.Source, ErrDamaged, err, tail(out))
	}
	return nil
}

// xfsBegins reports whether what follows an xfs superblock is there: the headers
// of free space and of inodes, each in a sector.
func xfsBegins(device string) bool {
	f, err := os.Open(device)
	if err != nil {
		return false
	}
	defer f.Close()
	b := make([]byte, 3*4096)
	if _, err := f.ReadAt(b, 0); err != nil {
		return false
	}
	for _, sector := range []int{512, 4096} {
		if string(b[sector:sector+4]) == "XAGF" && string(b[2*sector:2*sector+4]) == "XAGI" {
			return true
		}
	}
	return false
}
