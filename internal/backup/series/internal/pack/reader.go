package pack

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/series/internal/lru"
)

const maxOpen = 256 // objects; each holds one decrypted chunk of 64 KiB

// Reader reads frames. It caches the bytes that it has downloaded, and reads ahead in objects that are read in order.
type Reader struct {
	place      Place
	identities []age.Identity
	cacheSize  int64
	objects    *lru.Cache[string, *object]
	pages      *lru.Cache[pageKey, []byte]
	downloaded atomic.Int64
	serial     atomic.Uint64
}

// NewReader returns a Reader whose cache has that many bytes.
func NewReader(place Place, identities []age.Identity, cacheSize int) *Reader {
	return &Reader{place: place, identities: identities, cacheSize: int64(cacheSize),
		objects: lru.New[string, *object](maxOpen), pages: lru.New[pageKey, []byte](cacheSize)}
}

// Read returns a frame, decompressed. Any intact copy of its pack will do.
func (r *Reader) Read(ctx context.Context, ref Ref) (frame []byte, err error) {
	for _, key := range r.place.Keys(ref.Object) {
		if frame, err = r.readCopy(ctx, key, ref); !errors.Is(err, ErrDamaged) {
			break
		}
	}
	return frame, err
}

func (r *Reader) readCopy(ctx context.Context, key string, ref Ref) ([]byte, error) {
	if ref.Length == 0 || ref.Length > maxCompressed {
		return nil, damaged(key, errors.New("the index has an impossible length for a frame"))
	}
	o := r.objects.Add(key, &object{reader: r, key: key, turn: make(chan struct{}, 1)}, 1)
	compressed := make([]byte, ref.Length)
	if err := o.read(ctx, compressed, int64(ref.Offset)); err != nil {
		return nil, err
	}
	frame, err := decoder().DecodeAll(compressed, nil)
	if err != nil {
		return nil, damaged(key, err)
	}
	return frame, nil
}

// read fills p from the plaintext.
func (o *object) read(ctx context.Context, p []byte, off int64) error {
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	o.download = func(first, count int64) ([]byte, error) { return o.getPages(ctx, first, count) }
	defer func() { o.download = nil }()
	var err error
	for range 2 { // the first download may have been corrupted on its way
		o.storeErr = nil
		if err = o.decrypt(ctx, p, off); err == nil {
			return nil
		}
		if o.storeErr != nil {
			if err = classify(o.key, o.storeErr); !errors.Is(err, ErrDamaged) {
				return err
			}
		} else {
			err = damaged(o.key, err)
		}
		o.plaintext = nil
	}
	return err
}

func (o *object) decrypt(ctx context.Context, p []byte, off int64) error {
	if o.plaintext == nil {
		if err := o.open(ctx); err != nil {
			return err
		}
		size := o.size - headerSize
		plaintext, _, err := age.DecryptReaderAt(io.NewSectionReader(o, headerSize, size), size, o.reader.identities...)
		if err != nil {
			return err
		}
		o.plaintext, o.next, o.window = plaintext, 1, 0
	}
	if n, err := o.plaintext.ReadAt(p, off); n < len(p) {
		return errors.Join(io.ErrUnexpectedEOF, err)
	}
	return nil
}
