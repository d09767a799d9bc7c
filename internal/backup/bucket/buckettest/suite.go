package buckettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

// Suite checks the contract of [bucket.Bucket], on a store that honors conditions and has the real time.
type Suite struct {
	Open    func(t *testing.T) bucket.Bucket // returns an empty bucket
	Locking bool                             // it has object lock
}

// Run runs each check as a subtest, with a bucket of its own.
func (s Suite) Run(t *testing.T) {
	locks := checker.noLocks
	if s.Locking {
		locks = checker.locks
	}
	for name, check := range map[string]func(checker){
		"reads": checker.reads, "absent": checker.absent, "bad arguments": checker.badArguments, "if absent": checker.ifAbsent,
		"race": checker.race, "times": checker.times, "lists": checker.lists, "locks": locks,
		"probe": func(c checker) { c.probe(bucket.Features{ConditionalWrites: true, Locking: s.Locking}) },
	} {
		t.Run(name, func(t *testing.T) { check(checker{t, t.Context(), s.Open(t)}) })
	}
}

type checker struct {
	t   *testing.T
	ctx context.Context
	bucket.Bucket
}

var ifAbsent = bucket.PutOptions{IfAbsent: true}

func (c checker) want(err, class error) {
	c.t.Helper()
	if !errors.Is(err, class) {
		c.t.Fatalf("got error %v, want %v", err, class)
	}
}

func (c checker) put(key, content string, options bucket.PutOptions) error {
	return c.Put(c.ctx, key, []byte(content), options)
}

func (c checker) wantContent(key, content string) {
	c.t.Helper()
	if got, err := c.Get(c.ctx, key, int64(len(content))); err != nil || string(got) != content {
		c.t.Fatalf("%s has %.40q, %v; want %.40q", key, got, err, content)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func (c checker) reads() {
	data := make([]byte, 5<<20+3)
	seedtest.Fill(data, rand.NewPCG(1, 2))
	size := int64(len(data))
	const key = "a_1/B.c=d+f-g"
	c.want(c.Put(c.ctx, key, data, bucket.PutOptions{}), nil)
	c.wantContent(key, string(data))
	c.want(errorOf(c.Get(c.ctx, key, size-1)), bucket.ErrTooLarge)
	for offset, length := range map[int64]int64{0: 1, 1: size - 1, 4<<20 - 5: 10, size - 1: 1} {
		got, err := c.GetRange(c.ctx, key, bucket.Range{Offset: offset, Length: length})
		if err != nil || !bytes.Equal(got, data[offset:][:length]) {
			c.t.Errorf("%d bytes at %d: got %d other bytes, %v", length, offset, len(got), err)
		}
	}
	for offset, length := range map[int64]int64{0: size + 1, size - 1: 2, size: 1, 2 * size: 1} {
		c.want(errorOf(c.GetRange(c.ctx, key, bucket.Range{Offset: offset, Length: length})), bucket.ErrRange)
	}
	c.want(c.put("empty", "", ifAbsent), nil)
	c.wantContent("empty", "")
	c.want(errorOf(c.GetRange(c.ctx, "empty", bucket.Range{Length: 1})), bucket.ErrRange)
}

func (c checker) absent() {
	c.want(c.put("d/a1", "other", ifAbsent), nil)
	c.want(c.put("d/a", "old", ifAbsent), nil)
	c.wantContent("d/a", "old")
	c.want(c.Delete(c.ctx, "d/a"), nil)
	for _, key := range []string{"d/a", "d/b", "e/a"} {
		c.want(errorOf(c.Get(c.ctx, key, 10)), bucket.ErrNotFound)
		c.want(errorOf(c.GetRange(c.ctx, key, bucket.Range{Length: 1})), bucket.ErrNotFound)
		c.want(c.Delete(c.ctx, key), nil)
	}
	c.wantList(bucket.ListOptions{}, []string{"d/a1"})
	c.want(c.put("d/a", "new", bucket.PutOptions{}), nil)
	c.wantContent("d/a", "new")
}

func (c checker) badArguments() {
	for _, key := range []string{"", "/a", "a/", "a//b", "../a", "a/./b", "a b", "a\r\n", "ä", strings.Repeat("a", 201)} {
		c.want(c.put(key, "x", ifAbsent), bucket.ErrInvalid)
		c.want(errorOf(c.Get(c.ctx, key, 1)), bucket.ErrInvalid)
		c.want(c.Delete(c.ctx, key), bucket.ErrInvalid)
	}
	for _, span := range []bucket.Range{{}, {Offset: -1, Length: 1}, {Length: bucket.MaxObjectSize + 1}} {
		c.want(errorOf(c.GetRange(c.ctx, "a", span)), bucket.ErrInvalid)
	}
	for _, options := range []bucket.ListOptions{{Limit: -1}, {Limit: 1001}, {Prefix: "../"}, {Prefix: "a", Shallow: true}} {
		c.want(errorOf(c.List(c.ctx, options)), bucket.ErrInvalid)
	}
	ended, cancel := context.WithCancel(c.ctx)
	cancel()
	c.want(errorOf(c.List(ended, bucket.ListOptions{})), context.Canceled)
	c.want(c.Put(ended, "a", nil, ifAbsent), context.Canceled)
}

func (c checker) ifAbsent() {
	c.want(c.put("a", "first", ifAbsent), nil)
	for _, content := range []string{"", "other", "first and more"} {
		c.want(c.put("a", content, ifAbsent), bucket.ErrExists)
	}
	c.want(c.put("a", "first", ifAbsent), nil)
	c.want(c.put("a", "first", bucket.PutOptions{}), nil)
	c.wantContent("a", "first")
}

func (c checker) race() {
	for round := range 4 {
		key, results := fmt.Sprint("race/", round), make([]error, 3)
		var writers sync.WaitGroup
		for i := range results {
			writers.Go(func() { results[i] = c.put(key, fmt.Sprint(i), ifAbsent) })
		}
		writers.Wait()
		winner := slices.Index(results, nil)
		for i, err := range results {
			if i != winner {
				c.want(err, bucket.ErrExists)
			}
		}
		c.wantContent(key, fmt.Sprint(winner))
	}
}

func (c checker) times() {
	start := time.Now().Add(-time.Minute) // a server may cache its Date header
	c.want(c.put("a", "four", ifAbsent), nil)
	page, err := c.List(c.ctx, bucket.ListOptions{})
	c.want(err, nil)
	isRecent := func(t time.Time) bool { return !t.Before(start) && !t.After(time.Now()) }
	if len(page.Objects) != 1 || page.Objects[0].Size != 4 || !isRecent(page.Objects[0].Modified) || !isRecent(page.Now) {
		c.t.Errorf("got %+v, want one new object of 4 bytes", page)
	}
}

// lists has names that are beginnings of others, on which the orders of stores differ.
func (c checker) lists() {
	keys := []string{"a/x", "a/y/z", "a-b/x", "a.c", "a0", "b/1", "b/1-2", "b/10", "b/2", "b+/1", "z"}
	for i := range 30 {
		keys = append(keys, fmt.Sprintf("a/m/%03d.json", i), fmt.Sprintf("s/vol-%d/p", i))
	}
	slices.Sort(keys)
	for _, key := range keys {
		c.want(c.put(key, "x", bucket.PutOptions{}), nil)
	}
	for _, limit := range []int{0, 3} {
		for _, prefix := range []string{"", "a", "a/", "a/m/01", "b/1", "s/vol-1", "none/"} {
			c.wantList(bucket.ListOptions{Prefix: prefix, Limit: limit}, keys)
		}
		for _, after := range []string{"a", "a/", "a-b/x", "a/m/017.json", "a/m/1", "b/1", "zz"} {
			c.wantList(bucket.ListOptions{After: after, Limit: limit * 5}, keys)
			c.wantList(bucket.ListOptions{Prefix: "a/m/", After: after, Limit: limit}, keys)
		}
	}
	for _, limit := range []int{0, 1, 2, 7} {
		for _, prefix := range []string{"", "a/", "a/m/", "s/", "none/"} {
			c.wantList(bucket.ListOptions{Prefix: prefix, Limit: limit, Shallow: true}, keys)
		}
	}
}

// wantList compares all pages with what the options select from keys, which are in order.
func (c checker) wantList(options bucket.ListOptions, keys []string) {
	c.t.Helper()
	var got, want []string
	for _, key := range keys {
		rest, ok := strings.CutPrefix(key, options.Prefix)
		if i := strings.Index(rest, "/"); options.Shallow && i >= 0 {
			key = options.Prefix + rest[:i+1]
		}
		if ok && key > options.After && !slices.Contains(want, key) {
			want = append(want, key)
		}
	}
	for page, err := range bucket.Pages(c.ctx, c, options) {
		c.want(err, nil)
		entries := page.Directories
		for _, object := range page.Objects {
			entries = append(entries, object.Key)
		}
		if options.Shallow {
			slices.Sort(entries)
		}
		if got = append(got, entries...); options.Limit > 0 && len(entries) > options.Limit || len(got) > len(keys) {
			c.t.Fatalf("%+v: too many entries: %q", options, got)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%+v:\n got %q\nwant %q", options, got, want)
	}
}

func (c checker) noLocks() {
	until := time.Now().Add(time.Hour)
	c.want(c.put("a", "x", bucket.PutOptions{RetainUntil: until}), bucket.ErrNoLocking)
	c.wantList(bucket.ListOptions{}, nil)
	c.want(c.put("a", "x", ifAbsent), nil)
	c.want(c.Retain(c.ctx, "a", until), bucket.ErrNoLocking)
}

func (c checker) locks() {
	late := time.Now().Add(time.Hour)
	c.want(c.Retain(c.ctx, "absent", late), bucket.ErrNotFound)
	c.want(c.put("past", "x", bucket.PutOptions{RetainUntil: time.Now().Add(-time.Hour)}), bucket.ErrInvalid)

	c.want(c.put("put", "x", bucket.PutOptions{IfAbsent: true, RetainUntil: late}), nil)
	c.want(c.put("later", "x", ifAbsent), nil)
	c.want(c.Retain(c.ctx, "later", late), nil)
	c.want(c.put("again", "x", ifAbsent), nil)
	c.want(c.put("again", "x", bucket.PutOptions{RetainUntil: late}), nil)
	soon := bucket.PutOptions{RetainUntil: time.Now().Add(4 * time.Second)}
	c.want(c.put("extended", "x", soon), nil)
	c.want(c.put("short", "x", soon), nil)
	c.want(c.Retain(c.ctx, "put", soon.RetainUntil), nil)
	c.want(c.Retain(c.ctx, "extended", late), nil)

	waittest.NoError(c.t, func() error { return c.Delete(c.ctx, "short") })
	if time.Now().Before(soon.RetainUntil) {
		c.t.Error("an object was deleted before its lock ended")
	}
	kept := []string{"again", "extended", "later", "put"}
	for _, key := range kept {
		c.want(c.Delete(c.ctx, key), bucket.ErrLocked)
		c.wantContent(key, "x")
	}
	c.wantList(bucket.ListOptions{}, kept)
}

func (c checker) probe(want bucket.Features) {
	got, err := bucket.Probe(c.ctx, c)
	if want.ClockOffset = got.ClockOffset; err != nil || got != want || got.ClockOffset.Abs() > time.Minute {
		c.t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
