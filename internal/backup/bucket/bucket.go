package bucket

import (
	"context"
	"iter"
	"time"
)

// Limits of objects and lists.
const (
	MaxObjectSize = 256 << 20 // an object is held in memory, and sent in one request
	MaxPageSize   = 1000
)

// Bucket holds objects. Keys are relative to the prefix of its [Config], and must pass [CheckKey].
// Each call retries for a bounded time. buckettest.Suite checks an implementation.
type Bucket interface {
	// Put stores an object. It does not keep data after it has returned.
	Put(ctx context.Context, key string, data []byte, options PutOptions) error
	// Get reads a whole object. It returns [ErrTooLarge] if that has more than limit bytes.
	Get(ctx context.Context, key string, limit int64) ([]byte, error)
	// GetRange reads exactly these bytes. It returns [ErrRange] if the object ends before they do.
	GetRange(ctx context.Context, key string, span Range) ([]byte, error)
	// List returns one page of the objects whose keys begin with a prefix, in the byte order of their keys.
	List(ctx context.Context, options ListOptions) (Page, error)
	// Delete removes an object. An absent object is no error. A locked one stays, and gives [ErrLocked].
	// Do not use the key again: with versioning, some stores count it as taken.
	Delete(ctx context.Context, key string) error
	// Retain locks an object until at least that time. It never shortens a lock.
	Retain(ctx context.Context, key string, until time.Time) error
}

// PutOptions are the conditions of a write.
type PutOptions struct {
	// IfAbsent makes Put fail with [ErrExists] if the key has other bytes. With the same bytes it succeeds, for they may
	// be from an attempt whose answer was lost. So competing writers must write different bytes.
	//
	// Some stores refuse the condition ([ErrNoConditionalWrites]), and some ignore it: see [Probe].
	//
	// Without IfAbsent, the key must be new or have the same bytes. Otherwise readers may get either content.
	IfAbsent bool
	// RetainUntil, unless it is zero, locks the object in compliance mode: no one can delete it before that time.
	RetainUntil time.Time
}

// Range is a part of an object. Its length is positive.
type Range struct{ Offset, Length int64 }

// ListOptions select a page.
type ListOptions struct {
	Prefix string // any beginning of a key, or empty
	After  string // only greater keys; it need not exist
	Limit  int    // the most objects of a page; zero means MaxPageSize
	// Shallow leaves out keys that have a slash after the prefix, and lists their directories instead.
	// The prefix must then be empty or end in a slash, and After must be empty or the Next of a page.
	Shallow bool
}

// Page is a part of a list. It may be short or empty although more follows.
type Page struct {
	Objects     []Object
	Directories []string  // of a shallow list: with the prefix, and ending in a slash. They may be empty
	Next        string    // the After of the next page; empty on the last page
	Now         time.Time // the store's clock, to compare with Object.Modified; zero if the store does not tell it
}

// Object is an entry of a list.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time // by the store's clock, exact to a second
}

// Pages yields the pages of a list. An error ends it.
func Pages(ctx context.Context, b Bucket, options ListOptions) iter.Seq2[Page, error] {
	return func(yield func(Page, error) bool) {
		for options := options; ; {
			page, err := b.List(ctx, options)
			if !yield(page, err) || err != nil || page.Next == "" {
				return
			}
			options.After = page.Next
		}
	}
}

// All yields the objects whose keys begin with prefix. An error ends it.
func All(ctx context.Context, b Bucket, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		for page, err := range Pages(ctx, b, ListOptions{Prefix: prefix}) {
			if err != nil {
				yield(Object{}, err)
				return
			}
			for _, object := range page.Objects {
				if !yield(object, nil) {
					return
				}
			}
		}
	}
}
