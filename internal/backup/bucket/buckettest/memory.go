// Package buckettest has a bucket in memory that fails on command, and the conformance suite that holds it to real
// S3 servers. Both are safe for concurrent use.
package buckettest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
)

// Options describe the store that a [Memory] imitates.
type Options struct {
	Now        func() time.Time // the store's clock; nil means time.Now
	PageSize   int              // pages are no longer than this; zero means bucket.MaxPageSize
	Locking    bool             // the bucket has object lock
	Conditions Conditions
}

// Conditions says what a store does with IfAbsent.
type Conditions int

// The values of Conditions.
const (
	ConditionsHonored Conditions = iota
	ConditionsIgnored            // the object is replaced
	ConditionsRefused            // bucket.ErrNoConditionalWrites
)

// Memory is a [bucket.Bucket].
type Memory struct {
	options Options

	mu      sync.Mutex
	objects map[string]*object
	faults  func(Call) Fault
	delayed []func() error
	traffic Traffic
}

type object struct {
	data        []byte
	modified    time.Time
	retainUntil time.Time
}

// Traffic counts calls, and the bytes that they moved.
type Traffic struct{ Calls, Uploaded, Downloaded int64 }

// NewMemory returns an empty bucket.
func NewMemory(options Options) *Memory {
	if options.Now == nil {
		options.Now = time.Now
	}
	if options.PageSize == 0 {
		options.PageSize = bucket.MaxPageSize
	}
	return &Memory{options: options, objects: map[string]*object{}}
}

// Put implements [bucket.Bucket].
func (m *Memory) Put(ctx context.Context, key string, data []byte, options bucket.PutOptions) error {
	data = slices.Clone(data)
	return m.call(ctx, Call{Put, key}, func() error {
		if err := m.checkPutLocked(key, data, options); err != nil {
			return err
		}
		m.traffic.Uploaded += int64(len(data))
		old, taken := m.objects[key]
		switch {
		case taken && bytes.Equal(old.data, data):
			old.retain(options.RetainUntil)
		case taken && options.IfAbsent && m.options.Conditions == ConditionsHonored:
			return bucket.ErrExists
		case taken && m.options.Locking && options.IfAbsent:
			return fmt.Errorf("%w: %w", bucket.ErrExists, bucket.ErrNoConditionalWrites)
		case taken && m.options.Locking: // the oldest version is the object
			old.retain(options.RetainUntil)
		default:
			m.objects[key] = &object{data, m.options.Now().Truncate(time.Second), options.RetainUntil}
		}
		return nil
	})
}

func (m *Memory) checkPutLocked(key string, data []byte, options bucket.PutOptions) error {
	switch {
	case len(data) > bucket.MaxObjectSize:
		return bucket.ErrTooLarge
	case options.IfAbsent && m.options.Conditions == ConditionsRefused:
		return bucket.ErrNoConditionalWrites
	}
	for i := range key {
		if key[i] == '/' && m.objects[key[:i]] != nil {
			return fmt.Errorf("%w: its directory is an object", bucket.ErrInvalid)
		}
	}
	if options.RetainUntil.IsZero() {
		return nil
	}
	return m.checkRetention(options.RetainUntil)
}

func (m *Memory) checkRetention(until time.Time) error {
	if !m.options.Locking {
		return bucket.ErrNoLocking
	}
	if !until.After(m.options.Now()) {
		return fmt.Errorf("%w: the lock would end in the past", bucket.ErrInvalid)
	}
	return nil
}

func (o *object) retain(until time.Time) {
	if until.After(o.retainUntil) {
		o.retainUntil = until
	}
}

// Get implements [bucket.Bucket].
func (m *Memory) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	return m.read(ctx, key, func(data []byte) ([]byte, error) {
		if int64(len(data)) > limit {
			return nil, bucket.ErrTooLarge
		}
		return data, nil
	})
}

// GetRange implements [bucket.Bucket].
func (m *Memory) GetRange(ctx context.Context, key string, span bucket.Range) ([]byte, error) {
	if err := span.Check(); err != nil {
		return nil, err
	}
	return m.read(ctx, key, func(data []byte) ([]byte, error) {
		if span.Offset+span.Length > int64(len(data)) {
			return nil, bucket.ErrRange
		}
		return data[span.Offset:][:span.Length], nil
	})
}

func (m *Memory) read(ctx context.Context, key string, choose func([]byte) ([]byte, error)) ([]byte, error) {
	var data []byte
	err := m.call(ctx, Call{Get, key}, func() (err error) {
		stored, ok := m.objects[key]
		if !ok {
			return bucket.ErrNotFound
		}
		data, err = choose(stored.data)
		data = slices.Clone(data)
		m.traffic.Downloaded += int64(len(data))
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// List implements [bucket.Bucket].
func (m *Memory) List(ctx context.Context, options bucket.ListOptions) (bucket.Page, error) {
	if err := options.Check(); err != nil {
		return bucket.Page{}, err
	}
	if options.Limit == 0 || options.Limit > m.options.PageSize {
		options.Limit = m.options.PageSize
	}
	var page bucket.Page
	err := m.call(ctx, Call{List, options.Prefix}, func() error {
		page = m.pageLocked(options)
		return nil
	})
	if err != nil {
		return bucket.Page{}, err
	}
	return page, nil
}

func (m *Memory) pageLocked(options bucket.ListOptions) bucket.Page {
	entries := map[string]bool{}
	for key := range m.objects {
		rest, ok := strings.CutPrefix(key, options.Prefix)
		if name, _, deep := strings.Cut(rest, "/"); options.Shallow && deep {
			key = options.Prefix + name + "/"
		}
		if ok && key > options.After {
			entries[key] = true
		}
	}
	keys := slices.Sorted(maps.Keys(entries))
	page := bucket.Page{Now: m.options.Now().Truncate(time.Second)}
	if len(keys) > options.Limit {
		keys = keys[:options.Limit]
		page.Next = keys[len(keys)-1]
	}
	for _, key := range keys {
		if stored, ok := m.objects[key]; ok {
			page.Objects = append(page.Objects, bucket.Object{Key: key, Size: int64(len(stored.data)), Modified: stored.modified})
		} else {
			page.Directories = append(page.Directories, key)
		}
	}
	return page
}

// Delete implements [bucket.Bucket].
func (m *Memory) Delete(ctx context.Context, key string) error {
	return m.call(ctx, Call{Delete, key}, func() error {
		if stored, ok := m.objects[key]; ok && stored.retainUntil.After(m.options.Now()) {
			return bucket.ErrLocked
		}
		delete(m.objects, key)
		return nil
	})
}

// Retain implements [bucket.Bucket].
func (m *Memory) Retain(ctx context.Context, key string, until time.Time) error {
	return m.call(ctx, Call{Retain, key}, func() error {
		if err := m.checkRetention(until); err != nil {
			return err
		}
		stored, ok := m.objects[key]
		if !ok {
			return bucket.ErrNotFound
		}
		stored.retain(until)
		return nil
	})
}
