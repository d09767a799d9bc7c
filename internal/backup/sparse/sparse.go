// Package sparse sends the content of a disk over a byte stream, without its zeroes.
//
//	"CASKDSK1"  size u64                 big-endian; the 1 is the version
//	offset u64  length u32  data         a run of 4 KiB blocks, none of them zero
//	...                                  ascending; no run crosses a multiple of 1 MiB
//	size u64    0 u32                    the end
//	SHA-256 of all that came before
//
// Equal content gives an equal stream. So the receiver checks its own writes by making the stream
// again from what it reads back. A stream that is cut anywhere is an error.
//
// Concurrency: no goroutines, no shared state.
package sparse

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
)

const (
	magic     = "CASKDSK1"
	blockSize = 4 << 10
	chunkSize = 1 << 20
)

// Source is a disk that is read.
type Source interface {
	io.ReaderAt
	Size() int64
	// SkipZeroes returns an offset from off on, before which all bytes are known to be zero.
	SkipZeroes(off int64) (int64, error)
}

// Summary describes a whole stream.
type Summary struct {
	Data   int64 // bytes that are not in blocks of zeroes
	Digest [sha256.Size]byte
}

// String is the form in which two processes compare their summaries.
func (s Summary) String() string { return fmt.Sprintf("%d %x", s.Data, s.Digest) }

// Send writes the stream of a disk.
func Send(ctx context.Context, to io.Writer, from Source) (s Summary, err error) {
	hash, buffered := sha256.New(), bufio.NewWriterSize(to, 256<<10)
	w, size, chunk := io.MultiWriter(hash, buffered), from.Size(), make([]byte, chunkSize)
	_, _ = w.Write(streamHead(size)) // a bufio.Writer repeats its error
	for off := int64(0); off < size; {
		if err := ctx.Err(); err != nil {
			return s, err
		}
		next, err := from.SkipZeroes(off)
		if err != nil {
			return s, err
		}
		if next >= size {
			break
		}
		if next >= off+chunkSize {
			off = next / chunkSize * chunkSize
			continue
		}
		data := chunk[:min(chunkSize, size-off)]
		if n, err := from.ReadAt(data, off); n < len(data) {
			return s, fmt.Errorf("read %d bytes at offset %d: %w", len(data), off, err)
		}
		n, err := writeRuns(w, data, off)
		if err != nil {
			return s, err
		}
		s.Data, off = s.Data+n, off+chunkSize
	}
	_, _ = w.Write(runHead(size, 0))
	hash.Sum(s.Digest[:0])
	_, _ = buffered.Write(s.Digest[:])
	return s, buffered.Flush()
}

func streamHead(size int64) []byte { return binary.BigEndian.AppendUint64([]byte(magic), uint64(size)) }

const runHeadSize = 12

func runHead(off int64, length int) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(make([]byte, 0, runHeadSize), uint64(off)), uint32(length))
}

// writeRuns returns the bytes of data in the runs of one chunk.
func writeRuns(w io.Writer, chunk []byte, off int64) (written int64, err error) {
	for start := 0; start < len(chunk); start += blockSize {
		end := start
		for end < len(chunk) && !startsWithZeroBlock(chunk[end:]) {
			end = min(end+blockSize, len(chunk))
		}
		if end == start {
			continue
		}
		_, _ = w.Write(runHead(off+int64(start), end-start))
		if _, err := w.Write(chunk[start:end]); err != nil {
			return written, err
		}
		written, start = written+int64(end-start), end
	}
	return written, nil
}

var zeroBlock [blockSize]byte

func startsWithZeroBlock(b []byte) bool {
	n := min(len(b), blockSize)
	return bytes.Equal(b[:n], zeroBlock[:n])
}
