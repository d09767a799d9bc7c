package sparse

import "os"

// File is a file or a block device, as a Source or a Destination.
type File struct {
	*os.File
	Length int64
}

// Size implements Source.
func (f File) Size() int64 { return f.Length }

// SkipZeroes implements Source.
func (f File) SkipZeroes(off int64) (int64, error) { return f.skipHole(off), nil }

// Settle implements Destination.
func (f File) Settle() error {
	if err := f.Sync(); err != nil {
		return err
	}
	return f.dropCache()
}
