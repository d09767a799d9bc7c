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

// Reader reads frames. It caches the bytes that it has downloaded, and reads ahead in objects that are used much.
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

// Expect says that the caller will read that many adjacent bytes of a pack before it calls done. They then take one request.
func (r *Reader) Expect(id ID, bytes int64) (done func()) {
	o := r.object(r.place.Keys(id)[0])
	o.expected.Add(bytes)
	return func() { o.expected.Add(-bytes) }
}

func (r *Reader) object(key string) *object {
	return r.objects.Add(key, &object{reader: r, key: key, turn: make(chan struct{}, 1)}, 1)
}

func (r *Reader) readCopy(ctx context.Context, key string, ref Ref) ([]byte, error) {
	if ref.Length == 0 || ref.Length > maxCompressed {
		return nil, damaged(key, errors.New("the index has an impossible length for a frame"))
	}
	compressed := make([]byte, ref.Length)
	if err := r.object(key).read(ctx, compressed, int64(ref.Offset)); err != nil {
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
		o.plaintext, o.window, o.credit = plaintext, 0, 0
	}
	if n, err := o.plaintext.ReadAt(p, off); n < len(p) {
		return errors.Join(io.ErrUnexpectedEOF, err)
	}
	return nil
}
