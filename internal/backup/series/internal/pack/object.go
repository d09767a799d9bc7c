package pack

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

const (
	pageSize    = 64 << 10
	requestSize = 2 << 20 // longer downloads are split, and run in parallel
	maxSkipped  = 4       // pages that a reader may skip and still count as sequential
)

type pageKey struct {
	opening uint64 // see object.opening
	page    int64
}

// object is the ciphertext of one copy of a pack, as an io.ReaderAt for age.
type object struct {
	reader *Reader
	key    string

	turn      chan struct{} // a lock for the fields below, which a context can stop waiting for
	download  func(first, count int64) ([]byte, error)
	storeErr  error       // why the bucket failed: age does not keep that apart from its own errors
	plaintext io.ReaderAt // nil: not open
	size      int64
	opening   uint64 // unique for each call of open, so that it sees no pages from before
	next      int64  // the page after the last download
	window    int64  // pages to read ahead
	lastSeen  int64  // reader.downloaded after the last download
}

// open reads the first page, which has the size.
func (o *object) open(ctx context.Context) error {
	b := o.reader.place.Bucket
	data, err := b.GetRange(ctx, o.key, bucket.Range{Length: pageSize})
	if errors.Is(err, bucket.ErrRange) {
		data, err = b.Get(ctx, o.key, pageSize)
	}
	if err != nil {
		o.storeErr = err
		return err
	}
	if len(data) <= headerSize || string(data[:len(magic)]) != magic {
		return errors.New("it has no valid header")
	}
	size := binary.BigEndian.Uint64(data[len(magic):])
	if size > MaxSize || min(size, pageSize) != uint64(len(data)) {
		return errors.New("its size differs from the one in its header")
	}
	o.size, o.opening, o.next, o.window = int64(size), o.reader.serial.Add(1), -1, 0
	o.keep(0, data)
	return nil
}

// ReadAt implements io.ReaderAt. The caller has the turn, and stays within the size.
func (o *object) ReadAt(p []byte, off int64) (int, error) {
	for n := 0; n < len(p); {
		at := off + int64(n)
		page := at / pageSize
		data, ok := o.reader.pages.Get(pageKey{o.opening, page})
		if !ok {
			count := (off+int64(len(p))-1)/pageSize - page + 1 + o.readAhead(page)
			if data, o.storeErr = o.download(page, count); o.storeErr != nil {
				return n, o.storeErr
			}
			o.keep(page, data)
			o.next, o.lastSeen = page+count, o.reader.downloaded.Add(int64(len(data)))
		}
		n += copy(p[n:], data[at%pageSize:])
	}
	return len(p), nil
}

// readAhead returns how many more pages to download. The window doubles while an object is read in order. It shrinks
// when so many objects are read at once that their pages would leave the cache before they are used.
func (o *object) readAhead(page int64) int64 {
	others, cache := o.reader.downloaded.Load()-o.lastSeen, o.reader.cacheSize
	switch {
	case page < o.next || page > o.next+maxSkipped:
		o.window = 0
	case o.window > 0 && others > cache/2:
		o.window /= 2
	case o.window == 0 || others < cache/4:
		o.window = min(2*o.window+2, cache/4/pageSize)
	}
	return o.window
}

func (o *object) getPages(ctx context.Context, first, count int64) ([]byte, error) {
	start := first * pageSize
	data := make([]byte, min(count*pageSize, o.size-start))
	var g errgroup.Group
	for at := 0; at < len(data); at += requestSize {
		piece := data[at:min(at+requestSize, len(data))]
		g.Go(func() error {
			got, err := o.reader.place.Bucket.GetRange(ctx, o.key, bucket.Range{Offset: start + int64(at), Length: int64(len(piece))})
			copy(piece, got)
			return err
		})
	}
	return data, g.Wait()
}

// keep caches pages. Each gets its own memory, so that one page does not hold a whole download.
func (o *object) keep(first int64, data []byte) {
	for at := 0; at < len(data); at += pageSize {
		page := bytes.Clone(data[at:min(at+pageSize, len(data))])
		o.reader.pages.Add(pageKey{o.opening, first + int64(at/pageSize)}, page, len(page)+256)
	}
}
