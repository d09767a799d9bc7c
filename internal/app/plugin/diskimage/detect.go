package diskimage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"

	"github.com/lima-vm/go-qcow2reader/image/qcow2"

	"github.com/cask-storage/cask/internal/backup/sparse"
)

const (
	unpack  = "unpack it first"
	convert = "convert it first: qemu-img convert -O qcow2 FILE NEW.qcow2"
)

// refusedFormats would give a volume that looks right and is of no use. A negative offset counts
// from the end of the file.
var refusedFormats = []struct {
	off                 int64
	magic, name, remedy string
}{
	{0, "\x1f\x8b\x08", "gzip", unpack},
	{0, "\xfd7zXZ\x00", "xz", unpack},
	{0, "\x28\xb5\x2f\xfd", "zstd", unpack},
	{4, "1AY&SY", "bzip2", unpack},
	{0, "\x04\x22\x4d\x18", "lz4", unpack},
	{0, "PK\x03\x04", "zip", unpack},
	{0, "7z\xbc\xaf\x27\x1c", "7z", unpack},
	{257, "ustar", "tar", unpack},
	{0, "age-encryption.org/", "age", "decrypt it first"},
	{0, "KDMV", "VMDK", convert},
	{0, "COWD", "VMDK", convert},
	{0, "# Disk DescriptorFile", "VMDK", convert},
	{0, "vhdxfile", "VHDX", convert},
	{0, "conectix", "VHD", convert},
	{-sector, "conectix", "VHD", "convert it first: qemu-img convert -f vpc -O qcow2 FILE NEW.qcow2"},
	{64, "\x7f\x10\xda\xbe", "VDI", convert},
	{0, "QED\x00", "QED", convert},
	{0, "WithoutFreeSpace", "Parallels", convert},
	{0, "WithouFreSpacExt", "Parallels", convert},
	{-sector, "koly", "DMG", convert},
	{0, "shdw", "ASIF", "convert it to a raw image first"},
}

// detectFormat treats a read that fails as no match: the import fails at the same place.
func detectFormat(file sparse.Source) (string, error) {
	has := func(off int64, magic string) bool {
		if off < 0 {
			off += file.Size()
		}
		b := make([]byte, len(magic))
		n, _ := file.ReadAt(b, max(0, off))
		return string(b[:n]) == magic
	}
	if has(0, qcow2.Magic) {
		return Qcow2, nil
	}
	for _, f := range refusedFormats {
		if has(f.off, f.magic) {
			return "", fmt.Errorf("it is in the format %s, and only raw and qcow2 can be imported; %s. If it is a raw image, add --format raw", f.name, f.remedy)
		}
	}
	return Raw, nil
}

// headSize covers the superblocks and partition tables that inspectContent knows.
const headSize = 2048

// content is what the first bytes of a disk say about it.
type content struct {
	what, fileSystem string
	size             uint64 // that the disk has at least
}

func inspectContent(head []byte) content {
	be, le := binary.BigEndian, binary.LittleEndian
	switch {
	case bytes.HasPrefix(head, []byte("XFSB")):
		return content{"file system", "xfs", multiply(be.Uint64(head[8:]), uint64(be.Uint32(head[4:])))}
	case bytes.HasPrefix(head[sector:], []byte("EFI PART")):
		last := le.Uint64(head[sector+32:]) // the sector of the table's copy
		return content{what: "partition table", size: multiply(max(last, last+1), sector)}
	case endOfPartitions(head) > 0:
		return content{what: "partition table", size: endOfPartitions(head)}
	}
	return inspectExt(head[1024:])
}

// endOfPartitions returns 0 if the first sector is no master boot record with partitions.
func endOfPartitions(head []byte) (end uint64) {
	const table, entrySize, protective = 446, 16, 0xee
	if string(head[510:512]) != "\x55\xaa" {
		return 0
	}
	for i := range 4 {
		entry := head[table+i*entrySize:]
		if entry[0]&0x7f != 0 { // the boot code of a file system
			return 0
		}
		if kind := entry[4]; kind != 0 && kind != protective {
			end = max(end, (uint64(binary.LittleEndian.Uint32(entry[8:]))+uint64(binary.LittleEndian.Uint32(entry[12:])))*sector)
		}
	}
	return end
}

// inspectExt tells ext2, ext3 and ext4 apart by their features, as blkid on the node does.
func inspectExt(super []byte) content {
	const (
		hasJournal, is64Bit        = 0x4, 0x80
		incompatOfExt3, readOfExt3 = 0x16, 0x7
		maxBlockShift              = 6
	)
	field := func(off int) uint64 { return uint64(binary.LittleEndian.Uint32(super[off:])) }
	blocks, shift, compat, incompat, readOnly := field(0x4), field(0x18), field(0x5c), field(0x60), field(0x64)
	if string(super[0x38:0x3a]) != "\x53\xef" || shift > maxBlockShift {
		return content{}
	}
	if incompat&is64Bit != 0 {
		blocks |= field(0x150) << 32
	}
	c := content{"file system", "ext2", multiply(blocks, 1024<<shift)}
	switch {
	case incompat&^incompatOfExt3 != 0, readOnly&^readOfExt3 != 0:
		c.fileSystem = "ext4"
	case compat&hasJournal != 0:
		c.fileSystem = "ext3"
	}
	return c
}

// multiply saturates.
func multiply(a, b uint64) uint64 {
	if high, low := bits.Mul64(a, b); high == 0 {
		return low
	}
	return math.MaxUint64
}
