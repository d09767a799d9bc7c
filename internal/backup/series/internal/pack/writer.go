package pack

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"sync/atomic"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

const uploadsInFlight = 2

// Writer fills packs. Set its exported fields, and end with Flush or Wait.
type Writer struct {
	Place      Place
	Recipients []age.Recipient
	Size       int    // a pack is closed when it has this many bytes
	Begun      uint64 // for the IDs of new packs
	Options    func() bucket.PutOptions

	id         ID
	object     *bytes.Buffer // nil: no pack is open
	plaintext  io.WriteCloser
	offset     uint32
	compressed []byte

	uploads  *errgroup.Group
	free     chan *bytes.Buffer
	failure  atomic.Pointer[error]
	uploaded atomic.Uint64
}

// Uploaded counts the bytes that the bucket has accepted.
func (w *Writer) Uploaded() uint64 { return w.uploaded.Load() }

// Add compresses a frame and appends it. It can be read after Flush.
func (w *Writer) Add(ctx context.Context, frame []byte) (Ref, error) {
	if err := w.failure.Load(); err != nil {
		return Ref{}, *err
	}
	if len(frame) == 0 || len(frame) > MaxFrame {
		return Ref{}, fmt.Errorf("a frame of %d bytes: it needs from 1 to %d", len(frame), MaxFrame)
	}
	if w.object == nil {
		if err := w.open(); err != nil {
			return Ref{}, err
		}
	}
	w.compressed = encoder().EncodeAll(frame, w.compressed[:0])
	ref := Ref{w.id, w.offset, uint32(len(w.compressed))}
	w.offset += ref.Length
	if _, err := w.plaintext.Write(w.compressed); err != nil {
		return Ref{}, err
	}
	if int(w.offset) >= w.Size {
		return ref, w.Seal(ctx)
	}
	if w.object.Len() > w.Size/8 && w.object.Cap() < w.Size { // doubling would end at twice the size
		w.object.Grow(w.Size + w.Size/32 - w.object.Len())
	}
	return ref, nil
}

func (w *Writer) open() error {
	if w.uploads == nil {
		w.uploads, w.free = &errgroup.Group{}, make(chan *bytes.Buffer, uploadsInFlight+1)
		w.uploads.SetLimit(uploadsInFlight)
	}
	object := &bytes.Buffer{}
	select {
	case object = <-w.free:
		object.Reset()
	default:
	}
	object.Write(make([]byte, headerSize))
	plaintext, err := age.Encrypt(object, w.Recipients...)
	if err != nil {
		return err
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // it never fails
	w.id, w.object, w.plaintext, w.offset = ID{w.Begun, binary.BigEndian.Uint64(random[:])}, object, plaintext, 0
	return nil
}

// Seal closes the open pack, and starts its upload.
func (w *Writer) Seal(ctx context.Context) error {
	if w.object == nil {
		return nil
	}
	if err := w.plaintext.Close(); err != nil {
		return err
	}
	id, object, options := w.id, w.object, w.Options()
	w.object = nil
	w.uploads.Go(func() error {
		err := w.upload(ctx, id, object.Bytes(), options)
		if err != nil {
			w.failure.CompareAndSwap(nil, &err)
		}
		w.free <- object
		return err
	})
	return nil
}

func (w *Writer) upload(ctx context.Context, id ID, data []byte, options bucket.PutOptions) error {
	copy(data, w.Place.header(id, data[headerSize:]))
	for _, key := range w.Place.Keys(id) {
		if err := w.Place.Bucket.Put(ctx, key, data, options); err != nil {
			return err
		}
		w.uploaded.Add(uint64(len(data)))
	}
	return nil
}

// Flush returns when the bucket has all frames.
func (w *Writer) Flush(ctx context.Context) error {
	if err := w.Seal(ctx); err != nil {
		return err
	}
	return w.Wait()
}

// Wait waits for the uploads that have started.
func (w *Writer) Wait() error {
	if w.uploads == nil {
		return nil
	}
	return w.uploads.Wait()
}
