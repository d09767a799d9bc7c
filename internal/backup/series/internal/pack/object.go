package pack

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

const (
	pageSize    = 64 << 10
	requestSize = 2 << 20 // longer downloads are split, and run in parallel
	aheadPerUse = 2       // bytes that may be read ahead for each byte that was used
)

type pageKey struct {
	opening uint64 // see object.opening
	page    int64
}

// object is the ciphertext of one copy of a pack, as an io.ReaderAt for age.
type object struct {
	reader   *Reader
	key      string
	expected atomic.Int64 // bytes; see Reader.Expect

	turn      chan struct{} // a lock for the fields below, which a context can stop waiting for
	download  func(first, count int64) ([]byte, error)
	storeErr  error       // why the bucket failed: age does not keep that apart from its own errors
	plaintext io.ReaderAt // nil: not open
	size      int64
	opening   uint64 // unique for each call of open, so that it sees no pages from before
	window    int64  // pages to read ahead, at most
	credit    int64  // bytes that may still be read ahead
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
	o.size, o.opening = int64(size), o.reader.serial.Add(1)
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
			count := o.countPages(page, (off+int64(len(p))-1)/pageSize-page+1)
			if data, o.storeErr = o.download(page, count); o.storeErr != nil {
				return n, o.storeErr
			}
			o.keep(page, data)
			o.lastSeen = o.reader.downloaded.Add(int64(len(data)))
		}
		n += copy(p[n:], data[at%pageSize:])
	}
	o.credit = min(o.credit+aheadPerUse*int64(len(p)), o.reader.cacheSize/4)
	return len(p), nil
}

// countPages returns how many pages to download, from one that is missing up to one that is cached.
//
// It reads ahead what is expected, or in proportion to what was used, in whatever order: the reads of a copy run in
// parallel, and take turns. The window shrinks when so many objects are read at once that their pages would leave
// the cache before they are used.
func (o *object) countPages(first, needed int64) int64 {
	others, cache := o.reader.downloaded.Load()-o.lastSeen, o.reader.cacheSize
	switch {
	case o.window > 0 && others > cache/2:
		o.window /= 2
	case o.window == 0 || others < cache/4:
		o.window = min(2*o.window+2, cache/4/pageSize)
	}
	count, ahead := int64(1), max(min(o.window, o.credit/pageSize), min(o.expected.Load(), cache/4)/pageSize)
	for ; count < needed+ahead; count++ {
		if _, cached := o.reader.pages.Get(pageKey{o.opening, first + count}); cached {
			break
		}
	}
	o.credit = max(0, o.credit-max(0, count-needed)*pageSize)
	return count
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
