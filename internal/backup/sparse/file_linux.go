package sparse

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// skipHole skips nothing where holes are not known, as on a block device.
func (f File) skipHole(off int64) int64 {
	next, err := f.Seek(off, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		if info, err := f.Stat(); err == nil {
			return max(off, info.Size()) // a file that has shrunk must fail at its end
		}
	}
	if err != nil {
		return off
	}
	return next
}

func (f File) dropCache() error {
	return os.NewSyscallError("fadvise", unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
}
