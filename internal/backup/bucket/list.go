package bucket

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// Stores differ in their order. SeaweedFS puts the directory a/ before a-b, which byte order puts first, and with
// versions it skips keys when a page ends in between. versitygw repeats the key that a list of versions starts after.
// So List reads one directory at a time, starts early, and sorts.

const maxHistory = 1000 // versions of one key that are kept in memory

// history is what a list says about one key or directory.
type history struct {
	exists    bool             // it has a version that is no delete marker
	oldest    minio.ObjectInfo // of these
	hasMarker bool
	newest    []string // IDs of versions and markers; the oldest version is the last
}

func (h *history) add(version minio.ObjectInfo) {
	if version.IsDeleteMarker {
		h.hasMarker = true
	} else {
		h.exists, h.oldest = true, minio.ObjectInfo{VersionID: version.VersionID, Size: version.Size, LastModified: version.LastModified}
	}
	if len(h.newest) < maxHistory {
		h.newest = append(h.newest, version.VersionID)
	}
}

// List implements [Bucket].
func (s *S3) List(ctx context.Context, options ListOptions) (Page, error) {
	w := walk{S3: s, options: options}
	w.options.Limit = cmp.Or(options.Limit, MaxPageSize)
	err := options.Check()
	if err == nil {
		w.versions, err = s.hasLocking(ctx)
	}
	if err == nil {
		err = w.visit(ctx, options.Prefix)
	}
	if err != nil {
		return Page{}, s.describe("list", options.Prefix, err)
	}
	return w.page, nil
}

// walk fills one page.
type walk struct {
	*S3
	options  ListOptions
	versions bool
	page     Page
}

// visit adds the keys with this prefix until the page is full.
func (w *walk) visit(ctx context.Context, prefix string) error {
	for after := w.options.After; ; {
		part, err := w.readDirectory(ctx, prefix, after)
		if err != nil {
			return err
		}
		w.page.Now = part.now
		for _, key := range part.keys {
			if err := w.add(ctx, key, part.entries[key]); err != nil || w.page.Next != "" {
				return err
			}
			after = key
		}
		if !part.more {
			return nil
		}
		if !w.options.Shallow && strings.HasSuffix(after, "/") {
			after += "~" // past all that is in it
		}
	}
}

func (w *walk) add(ctx context.Context, key string, entry *history) error {
	switch name, isDirectory := strings.CutSuffix(key, "/"); {
	case !entry.exists || CheckKey(name) != nil:
		return nil //nolint:nilerr // the key is not ours
	case isDirectory && !w.options.Shallow:
		return w.visit(ctx, key)
	case isDirectory:
		w.page.Directories = append(w.page.Directories, key)
	default:
		w.page.Objects = append(w.page.Objects, Object{key, entry.oldest.Size, entry.oldest.LastModified.Truncate(time.Second)})
	}
	if len(w.page.Objects)+len(w.page.Directories) == w.options.Limit {
		w.page.Next = key
	}
	return nil
}

// isWanted reports whether a key or directory has something that is greater than after.
func (w *walk) isWanted(key, after string) bool {
	isInside := strings.HasSuffix(key, "/") && strings.HasPrefix(after, key) && after != key+"~"
	return key > after || isInside && !w.options.Shallow
}

// directoryPart is a gapless run of a directory's entries.
type directoryPart struct {
	entries map[string]*history
	keys    []string // in order
	more    bool
	now     time.Time
}

func (w *walk) readDirectory(ctx context.Context, prefix, after string) (part directoryPart, err error) {
	directory := prefix[:strings.LastIndex(prefix, "/")+1]
	request := minio.ListObjectsOptions{
		Prefix: w.fullKey(prefix), WithVersions: w.versions, MaxKeys: min(2*w.options.Limit+10, MaxPageSize), FetchOwner: new(false),
	}
	if start := startBefore(directory, after); start > prefix && strings.HasPrefix(start, prefix) {
		request.StartAfter = w.fullKey(start)
	}
	err = w.retry(ctx, func(ctx context.Context, x *exchange) error {
		part = directoryPart{entries: map[string]*history{}}
		greatest := "" // in either order, entries of later requests are greater than this
		x.hasEnough = func() bool {
			part.keys = slices.DeleteFunc(slices.Sorted(maps.Keys(part.entries)), func(key string) bool { return key >= greatest })
			part.more = len(part.keys) > w.options.Limit/2
			return part.more
		}
		err := w.scan(ctx, request, func(key string, version minio.ObjectInfo) {
			if name := strings.TrimSuffix(key, "/"); isEntryOf(directory, name) && strings.HasPrefix(key, prefix) {
				greatest = max(greatest, name)
				if w.isWanted(key, after) {
					part.entries[key] = cmp.Or(part.entries[key], new(history))
					part.entries[key].add(version)
				}
			}
		})
		if part.now = x.serverTime; !part.more {
			part.keys = slices.Sorted(maps.Keys(part.entries))
		}
		return err
	})
	return part, err
}

func isEntryOf(directory, key string) bool {
	name, ok := strings.CutPrefix(key, directory)
	return ok && name != "" && !strings.Contains(name, "/")
}

// startBefore returns a key in a directory that comes, in either order, before all that is greater than after.
func startBefore(directory, after string) string {
	name, ok := strings.CutPrefix(after, directory)
	if !ok {
		return ""
	}
	if i := strings.IndexFunc(name, func(r rune) bool { return r <= '/' || r > 'z' }); i >= 0 {
		name = name[:i]
	}
	return directory + name[:max(len(name)-1, 0)]
}

// readHistory lists the versions of one key.
func (s *S3) readHistory(ctx context.Context, key string) (h history, err error) {
	err = s.retry(ctx, func(ctx context.Context, x *exchange) error {
		h = history{}
		passed := false
		x.hasEnough = func() bool { return passed }
		return s.scan(ctx, minio.ListObjectsOptions{Prefix: s.fullKey(key), WithVersions: true, MaxKeys: 100}, func(found string, version minio.ObjectInfo) {
			if found == key {
				h.add(version)
			}
			passed = passed || found > key
		})
	})
	// Some stores list all markers apart from the versions.
	if i := slices.Index(h.newest, h.oldest.VersionID); h.exists && i >= 0 {
		h.newest = append(slices.Delete(h.newest, i, i+1), h.oldest.VersionID)
	}
	return h, err
}

// scan visits entries until the list ends or the exchange has enough.
func (s *S3) scan(ctx context.Context, request minio.ListObjectsOptions, visit func(key string, version minio.ObjectInfo)) (err error) {
	for entry := range s.client.ListObjectsIter(ctx, s.location.Bucket, request) {
		if err = entry.Err; err != nil {
			break
		}
		if key, ok := strings.CutPrefix(entry.Key, s.fullKey("")); ok {
			visit(key, entry)
		}
	}
	if cause := context.Cause(ctx); errors.Is(cause, errPageEnd) {
		return nil
	}
	return cmp.Or(err, ctx.Err()) // the iterator ends without an error when its context does
}
