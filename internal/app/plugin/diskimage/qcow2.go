package diskimage

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/lima-vm/go-qcow2reader/image/qcow2"

	"github.com/cask-storage/cask/internal/backup/sparse"
)

// The library trusts the header: it opens the backing file that is named there, and allocates what
// the header says. So it gets only a header that was checked, from memory.

// The limits are those of QEMU.
const (
	minClusterBits = 9
	maxClusterBits = 21
	maxL1Bytes     = 32 << 20
)

// maxSkip bounds the work of one SkipZeroes, so that a caller can stop.
const maxSkip = 1 << 30

// header is the fixed part of a header of version 3.
type header struct {
	qcow2.HeaderFieldsV2
	qcow2.HeaderFieldsV3
}

func (h *header) has(incompatibleBit int) bool {
	return h.Version == 3 && h.IncompatibleFeatures&(1<<incompatibleBit) != 0
}

func (h *header) checkFeatures() error {
	switch {
	case string(h.Magic[:]) != qcow2.Magic:
		return errors.New("it is not a qcow2 image")
	case h.Version != 2 && h.Version != 3:
		return fmt.Errorf("it has version %d of the qcow format; %s", h.Version, convert)
	case h.BackingFileOffset != 0:
		return fmt.Errorf("it names a backing file, and Cask opens no file that an image names; if you trust the image, %s", convert)
	case h.has(qcow2.IncompatibleFeaturesExternalDataFileBit):
		return fmt.Errorf("it names an external data file, and Cask opens no file that an image names; if you trust the image, %s", convert)
	case h.CryptMethod != qcow2.CryptMethodNone:
		return errors.New("it is encrypted; decrypt it with qemu-img convert first")
	case h.has(qcow2.IncompatibleFeaturesDirtyBit), h.has(qcow2.IncompatibleFeaturesCorruptBit):
		return errors.New("it is in use, was not closed, or is marked as corrupt; stop its machine, and run: qemu-img check -r all FILE")
	case h.has(qcow2.IncompatibleFeaturesExtendedL2EntriesBit):
		return fmt.Errorf("it has subclusters (extended_l2); %s", convert)
	}
	return nil
}

func (h *header) checkBounds(fileSize, maxSize int64) error {
	if err := checkSize(h.Size, maxSize); err != nil {
		return err
	}
	tableBytes := uint64(h.L1Size) * 8
	switch {
	case h.ClusterBits < minClusterBits || h.ClusterBits > maxClusterBits:
		return fmt.Errorf("%w: its clusters have 2^%d bytes", ErrTruncated, h.ClusterBits)
	case tableBytes > maxL1Bytes || multiply(uint64(h.L1Size), 1<<(2*h.ClusterBits-3)) < h.Size:
		return fmt.Errorf("%w: its L1 table has %d entries", ErrTruncated, h.L1Size)
	case h.L1TableOffset > uint64(fileSize) || tableBytes > uint64(fileSize)-h.L1TableOffset:
		return fmt.Errorf("%w: the file ends before its L1 table; get a complete copy", ErrTruncated)
	}
	return nil
}

// withHeader is a file whose first bytes come from memory.
type withHeader struct {
	file io.ReaderAt
	head []byte
}

func (w withHeader) ReadAt(p []byte, off int64) (int, error) {
	n, err := w.file.ReadAt(p, off)
	if off >= 0 && off < int64(len(w.head)) {
		copy(p[:n], w.head[off:])
	}
	return n, err
}

// qcow2Disk is the present state of an image. Its internal snapshots are ignored.
type qcow2Disk struct {
	image   *qcow2.Qcow2
	cluster int64
}

func openQcow2(ctx context.Context, file sparse.Source, maxSize int64) (sparse.Source, error) {
	var h header
	if err := binary.Read(io.NewSectionReader(file, 0, file.Size()), binary.BigEndian, &h); err != nil {
		return nil, explainReadError(err)
	}
	if err := h.checkFeatures(); err != nil {
		return nil, err
	}
	if err := h.checkBounds(file.Size(), maxSize); err != nil {
		return nil, err
	}
	h.NbSnapshots = 0
	var checked bytes.Buffer
	if err := binary.Write(&checked, binary.BigEndian, &h); err != nil {
		return nil, err
	}
	registerDecompressors()
	image, err := qcow2.Open(withHeader{file, checked.Bytes()}, nil)
	if err != nil {
		return nil, explainReadError(err)
	}
	if err := image.Readable(); err != nil {
		return nil, fmt.Errorf("%w; %s", err, convert)
	}
	d := qcow2Disk{image, 1 << h.ClusterBits}
	return d, d.probe(ctx)
}

// probe reads all tables, and the last sector of each range with data. That finds most truncated
// files before the transfer does.
func (d qcow2Disk) probe(ctx context.Context) error {
	last := make([]byte, sector)
	for off := int64(0); off < d.Size() && ctx.Err() == nil; {
		x, err := d.image.Extent(off, min(maxSkip, d.Size()-off))
		if err != nil {
			return explainReadError(err)
		}
		if off += x.Length; x.Zero {
			continue
		}
		if _, err := d.ReadAt(last, off-sector); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (d qcow2Disk) Size() int64 { return d.image.Size() }

// SkipZeroes asks from the start of a cluster: the library miscounts a range that has only a part
// of its first cluster.
func (d qcow2Disk) SkipZeroes(off int64) (int64, error) {
	start := off / d.cluster * d.cluster
	x, err := d.image.Extent(start, min(d.cluster, d.Size()-start))
	if err == nil && x.Zero {
		x, err = d.image.Extent(start, min(maxSkip, d.Size()-start))
	}
	if err != nil || !x.Zero {
		return off, explainReadError(err)
	}
	return start + x.Length, nil
}

// ReadAt drops the io.EOF that the library returns with the disk's last byte.
func (d qcow2Disk) ReadAt(p []byte, off int64) (int, error) {
	n, err := d.image.ReadAt(p, off)
	if n == len(p) {
		return n, nil
	}
	return n, explainReadError(err)
}

func explainReadError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the file ends before its data; get a complete copy", ErrTruncated)
	}
	return err
}

// wholeReads fills each read. The library reads a compressed cluster with one call, and would take
// the io.EOF that comes with its last byte for the end of the disk.
type wholeReads struct{ io.ReadCloser }

func (w wholeReads) Read(p []byte) (int, error) { return io.ReadFull(w.ReadCloser, p) }

var registerDecompressors = sync.OnceFunc(func() {
	qcow2.SetDecompressor(qcow2.CompressionTypeZlib, func(r io.Reader) (io.ReadCloser, error) { return wholeReads{flate.NewReader(r)}, nil })
	qcow2.SetDecompressor(qcow2.CompressionTypeZstd, func(r io.Reader) (io.ReadCloser, error) {
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(4<<maxClusterBits))
		if err != nil {
			return nil, err
		}
		return wholeReads{d.IOReadCloser()}, nil
	})
})
