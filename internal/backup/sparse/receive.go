package sparse

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The classes of errors.
var (
	ErrCut     = errors.New("the transfer has ended early")
	ErrDamaged = errors.New("the data was damaged in the transfer")
	ErrDiffers = errors.New("what was read back differs from what was written")
)

// settleEvery bounds the dirty pages of a receiver, which count against the memory of its pod.
const settleEvery = 64 << 20

// Destination is a disk that is all zeroes.
type Destination interface {
	io.ReaderAt
	io.WriterAt
	// Settle makes all writes stable, and lets later reads come from the disk.
	Settle() error
}

// Receive writes the stream of a disk of this size, and reads back what it has written. It does
// not wait for the end of from.
func Receive(ctx context.Context, to Destination, from io.Reader, size int64) (Summary, error) {
	w := &written{Destination: to, size: size, chunks: make([]uint64, size/chunkSize/64+1)}
	sent, err := w.copyFrom(bufio.NewReaderSize(from, 256<<10))
	if err == nil {
		err = to.Settle()
	}
	if err != nil {
		return Summary{}, err
	}
	found, err := Send(ctx, io.Discard, w)
	if err != nil {
		return Summary{}, fmt.Errorf("read back: %w", err)
	}
	if found.Digest != sent {
		return Summary{}, ErrDiffers
	}
	return found, nil
}

// written is a destination as a Source: it skips the chunks that got no data.
type written struct {
	Destination
	size      int64
	chunks    []uint64 // a bit for each
	unsettled int
}

func (w *written) Size() int64 { return w.size }

func (w *written) SkipZeroes(off int64) (int64, error) {
	for n := off / chunkSize; off < w.size && w.chunks[n/64]&(1<<(n%64)) == 0; n++ {
		off = (n + 1) * chunkSize
	}
	return off, nil
}

// copyFrom returns the digest of a stream that agrees with it.
func (w *written) copyFrom(stream io.Reader) (digest [sha256.Size]byte, err error) {
	hash := sha256.New()
	r, want, buffer := io.TeeReader(stream, hash), streamHead(w.size), make([]byte, chunkSize)
	if err := readFull(r, buffer[:len(want)]); err != nil {
		return digest, err
	}
	if got := buffer[:len(want)]; !bytes.Equal(got, want) {
		return digest, fmt.Errorf("%w, or is from another release: it begins with %q, not %q", ErrDamaged, got, want)
	}
	for end := int64(0); end >= 0; {
		if end, err = w.copyRun(r, buffer, end); err != nil {
			return digest, err
		}
	}
	if err := readFull(stream, digest[:]); err != nil {
		return digest, err
	}
	if !bytes.Equal(hash.Sum(nil), digest[:]) {
		return digest, fmt.Errorf("%w: its SHA-256 differs", ErrDamaged)
	}
	return digest, nil
}

// copyRun returns where the run ends, or -1 after the last one. least is the end of the one before.
func (w *written) copyRun(r io.Reader, buffer []byte, least int64) (int64, error) {
	if err := readFull(r, buffer[:runHeadSize]); err != nil {
		return 0, err
	}
	off, length := int64(binary.BigEndian.Uint64(buffer)), int64(binary.BigEndian.Uint32(buffer[8:]))
	if length == 0 && off == w.size {
		return -1, nil
	}
	if length == 0 || off < least || length > w.size-off || off%chunkSize+length > chunkSize {
		return 0, fmt.Errorf("%w: it has %d bytes at offset %d", ErrDamaged, length, off)
	}
	if err := readFull(r, buffer[:length]); err != nil {
		return 0, err
	}
	if _, err := w.WriteAt(buffer[:length], off); err != nil {
		return 0, err
	}
	n := off / chunkSize
	w.chunks[n/64] |= 1 << (n % 64)
	if w.unsettled += int(length); w.unsettled < settleEvery {
		return off + length, nil
	}
	w.unsettled = 0
	return off + length, w.Settle()
}

func readFull(r io.Reader, b []byte) error {
	if _, err := io.ReadFull(r, b); err != nil {
		return fmt.Errorf("%w: %w", ErrCut, err)
	}
	return nil
}
