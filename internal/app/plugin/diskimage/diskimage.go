// Package diskimage opens a raw or qcow2 image that comes from outside. It reads only the named
// file, bounds what that can make it allocate, and refuses what it would import wrongly.
//
// Concurrency: one goroutine at a time may use an Image.
package diskimage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/cask-storage/cask/internal/backup/sparse"
)

// The formats.
const (
	Raw   = "raw"
	Qcow2 = "qcow2"
)

const sector = 512

// ErrTruncated is the class of the error for an image that lacks its end.
var ErrTruncated = errors.New("the image is truncated or damaged")

// Options say how an image is opened.
type Options struct {
	Format  string // Raw or Qcow2; empty: by the content
	MaxSize int64  // of the disk
}

// Image is the disk in an image file.
type Image struct {
	sparse.Source
	Format string
	// FileSystem is ext2, ext3, ext4 or xfs if that begins at the disk's first byte; otherwise empty.
	FileSystem string

	file   *os.File
	opened fs.FileInfo
}

// Open reads the headers of an image.
func Open(ctx context.Context, path string, o Options) (*Image, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if kind := info.Mode().Type(); kind != 0 && kind != fs.ModeDevice { // opening a pipe would wait
		return nil, fmt.Errorf("%s is neither a file nor a block device; save the image as a file first", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	image := &Image{file: f, opened: info}
	length, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		err = image.load(ctx, sparse.File{File: f, Length: length}, o)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return image, nil
}

func (i *Image) load(ctx context.Context, file sparse.Source, o Options) (err error) {
	switch i.Format = strings.ToLower(strings.TrimSpace(o.Format)); i.Format {
	case "":
		i.Format, err = detectFormat(file)
	case Raw, Qcow2:
	default:
		err = fmt.Errorf("the format %q is unknown; write raw or qcow2", o.Format)
	}
	if i.Source = file; err == nil && i.Format == Qcow2 {
		i.Source, err = openQcow2(ctx, file, o.MaxSize)
	}
	if err != nil {
		return err
	}
	if err := checkSize(uint64(i.Size()), o.MaxSize); err != nil {
		return err
	}
	head := make([]byte, headSize)
	if _, err := i.ReadAt(head[:min(headSize, i.Size())], 0); err != nil {
		return err
	}
	c := inspectContent(head)
	if i.FileSystem = c.fileSystem; c.size > uint64(i.Size()) {
		return fmt.Errorf("%w: its %s needs %d bytes, and the disk has %d; get a complete copy", ErrTruncated, c.what, c.size, i.Size())
	}
	return nil
}

func checkSize(size uint64, most int64) error {
	switch {
	case size == 0:
		return errors.New("the disk in the image is empty")
	case size > uint64(most):
		return fmt.Errorf("the disk in the image has %d bytes, and a volume can have at most %d", size, most)
	case size%sector != 0:
		return fmt.Errorf("%w, or is no disk image: %d bytes are not a whole number of sectors", ErrTruncated, size)
	}
	return nil
}

// CheckUnchanged fails if the file was written since it was opened.
func (i *Image) CheckUnchanged() error {
	now, err := i.file.Stat()
	if err == nil && now.Mode().IsRegular() && (now.Size() != i.opened.Size() || !now.ModTime().Equal(i.opened.ModTime())) {
		err = fmt.Errorf("%s has changed while it was read; stop what writes to it, and try again", i.file.Name())
	}
	return err
}

// Close closes the file.
func (i *Image) Close() error { return i.file.Close() }
