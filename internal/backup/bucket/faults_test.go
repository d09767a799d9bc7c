package bucket_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

var ifAbsent = bucket.PutOptions{IfAbsent: true}

// fixture is a bucket behind a proxy.
type fixture struct {
	*testing.T
	*bucket.S3
	ctx     context.Context
	proxy   *s3test.Proxy
	locking bool
}

func (f fixture) want(err, class error, words ...string) {
	f.Helper()
	wantError(f.T, err, class, words...)
}

func wantError(t *testing.T, err, class error, words ...string) {
	t.Helper()
	if !errors.Is(err, class) {
		t.Fatalf("got error %v, want %v", err, class)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("the error lacks %q: %v", word, err)
		}
	}
}

func (f fixture) wantContent(key string, want []byte) {
	f.Helper()
	if got, err := f.Get(f.ctx, key, 1<<30); err != nil || !bytes.Equal(got, want) {
		f.Fatalf("%s: got %d bytes, %v; want %d others", key, len(got), err, len(want))
	}
}

// failObject gives the requests for an object these faults, one each, and then lets them pass.
func (f fixture) failObject(method string, faults ...s3test.Fault) {
	var count atomic.Int64
	f.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if r.Method == method && r.Key != "" {
			if i := int(count.Add(1)) - 1; i < len(faults) {
				return faults[i]
			}
		}
		return s3test.Pass
	})
}

func (f fixture) reopen(change func(*bucket.Config)) fixture {
	config := f.proxy.Config
	change(&config)
	f.S3 = s3test.Open(f.T, config)
	return f
}

func errorOf[T any](_ T, err error) error { return err }

func randomBytes(size int) []byte {
	data := make([]byte, size)
	seedtest.Fill(data, rand.NewPCG(uint64(size), 1))
	return data
}

// TestServers starts each server once, for all tests that need one.
func TestServers(t *testing.T) {
	s3test.Each(t, func(t *testing.T, server *s3test.Server) {
		for name, options := range map[string]s3test.BucketOptions{"plain": {}, "versioned": {Versioning: true}, "locked": {Locking: true}} {
			t.Run("conformance/"+name, buckettest.Suite{
				Open:    func(t *testing.T) bucket.Bucket { return s3test.Open(t, server.NewBucket(t, options)) },
				Locking: options.Locking,
			}.Run)
			if !options.Versioning {
				runFaults(t, name, server, options)
			}
		}
		runSettings(t, server)
		runVersions(t, server)
	})
}

func runFaults(t *testing.T, kind string, server *s3test.Server, options s3test.BucketOptions) {
	for name, test := range map[string]func(fixture){
		"put is retried": putIsRetried, "lost answer": lostAnswer, "read is retried": readIsRetried, "outage": outage,
		"stall": stall, "refusals": refusals, "no conditions": noConditions, "bandwidth": bandwidth, "cancelled list": cancelledList,
	} {
		t.Run("faults/"+kind+"/"+name, func(t *testing.T) {
			proxy := s3test.NewProxy(t, server.NewBucket(t, options))
			test(fixture{t, s3test.Open(t, proxy.Config), t.Context(), proxy, options.Locking})
		})
	}
}

func putIsRetried(f fixture) {
	data := randomBytes(2 << 20)
	for key, fault := range map[string]s3test.Fault{
		"cut": s3test.Cut, "half": s3test.CutUpload, "corrupt": s3test.CorruptUpload, "lost": s3test.LoseAnswer, "twice": s3test.SendTwice,
		"busy": s3test.Busy, "ingress": s3test.NoBackend, "page": s3test.WebPage,
	} {
		for suffix, options := range map[string]bucket.PutOptions{"1": {}, "2": ifAbsent} {
			f.failObject(http.MethodPut, fault)
			f.want(f.Put(f.ctx, key+suffix, data, options), nil)
			f.wantContent(key+suffix, data)
		}
	}
}

func lostAnswer(f fixture) {
	ours, theirs := []byte("ours"), []byte("them")
	f.want(f.Put(f.ctx, "taken", theirs, ifAbsent), nil)
	f.failObject(http.MethodPut, s3test.LoseAnswer)
	f.want(f.Put(f.ctx, "taken", ours, ifAbsent), bucket.ErrExists)

	f.failObject(http.MethodPut, s3test.LoseAnswer, s3test.Deny)
	f.want(f.Put(f.ctx, "written", ours, ifAbsent), bucket.ErrUnavailable, "may have been written", "denied")
	f.wantContent("written", ours)

	f.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if r.Method == http.MethodGet {
			return s3test.Deny
		}
		return s3test.SendTwice
	})
	f.want(f.Put(f.ctx, "unknown", ours, ifAbsent), bucket.ErrUnavailable)

	f.failObject(http.MethodPut, s3test.Delay)
	f.want(f.reopen(func(c *bucket.Config) { c.Attempts = 1 }).Put(f.ctx, "late", ours, ifAbsent), bucket.ErrUnavailable)
	f.want(f.Put(f.ctx, "late", theirs, ifAbsent), nil)
	f.proxy.Deliver(f)
	f.wantContent("late", theirs)

	f.failObject(http.MethodDelete, s3test.LoseAnswer)
	f.want(f.Delete(f.ctx, "late"), nil)
	f.want(errorOf(f.Get(f.ctx, "late", 4)), bucket.ErrNotFound)
}

func readIsRetried(f fixture) {
	data := randomBytes(1 << 20)
	f.want(f.Put(f.ctx, "a", data, ifAbsent), nil)
	for _, fault := range []s3test.Fault{s3test.Cut, s3test.Truncate, s3test.TruncateCleanly, s3test.Busy, s3test.NoBackend, s3test.WebPage} {
		f.failObject(http.MethodGet, fault, fault)
		f.wantContent("a", data)
		f.failObject(http.MethodGet, fault, fault)
		if got, err := f.GetRange(f.ctx, "a", bucket.Range{Offset: 7, Length: 9000}); err != nil || !bytes.Equal(got, data[7:][:9000]) {
			f.Errorf("fault %d: got %d other bytes, %v", fault, len(got), err)
		}
	}
	f.failObject(http.MethodGet, s3test.IgnoreRange)
	f.want(errorOf(f.GetRange(f.ctx, "a", bucket.Range{Offset: 7, Length: 9})), bucket.ErrInvalid, "Range")
}

// outage: it never looks like a missing object or a short list, to a new client or to one that has been in use.
func outage(f fixture) {
	f.want(f.Put(f.ctx, "d/a", []byte("data"), ifAbsent), nil)
	f = f.reopen(func(c *bucket.Config) { c.Attempts = 2 })
	f.wantContent("d/a", []byte("data"))
	for _, fault := range []s3test.Fault{s3test.Cut, s3test.Truncate, s3test.TruncateCleanly, s3test.Busy, s3test.NoBackend, s3test.WebPage} {
		f.proxy.SetFaults(s3test.Always(fault))
		for _, f := range []fixture{f, f.reopen(func(c *bucket.Config) { c.Attempts = 1 })} {
			f.want(errorOf(f.Get(f.ctx, "d/a", 100)), bucket.ErrUnavailable, "get s3://"+f.proxy.Config.Bucket+"/cask/d/a", "; check")
			f.want(errorOf(f.List(f.ctx, bucket.ListOptions{})), bucket.ErrUnavailable)
			if fault != s3test.Truncate && fault != s3test.TruncateCleanly { // these answers have no body
				f.want(f.Delete(f.ctx, "d/a"), bucket.ErrUnavailable)
				f.want(f.Put(f.ctx, "d/b", []byte("b"), ifAbsent), bucket.ErrUnavailable)
			}
		}
	}
	f.failObject(http.MethodPut, s3test.Busy, s3test.Busy)
	f.want(f.Put(f.ctx, "d/b", nil, ifAbsent), bucket.ErrUnavailable, "SlowDown")
}

func stall(f fixture) {
	f.want(f.Put(f.ctx, "a", randomBytes(1<<16), ifAbsent), nil)
	f = f.reopen(func(c *bucket.Config) { c.StallTimeout, c.Attempts = 100*time.Millisecond, 1 })
	for _, fault := range []s3test.Fault{s3test.Hang, s3test.Stall} {
		f.failObject(http.MethodGet, fault)
		f.want(errorOf(f.Get(f.ctx, "a", 1<<20)), bucket.ErrUnavailable, "no data moved")
	}
	f.failObject(http.MethodPut, s3test.Hang)
	f.want(f.Put(f.ctx, "b", []byte("b"), ifAbsent), bucket.ErrUnavailable, "no data moved")
	f.proxy.SetFaults(s3test.Always(s3test.Stall))
	f.want(errorOf(f.List(f.ctx, bucket.ListOptions{})), bucket.ErrUnavailable, "no data moved")
}

// refusals come before the store has read a large body.
func refusals(f fixture) {
	data := randomBytes(32 << 20)
	f.want(f.Put(f.ctx, "old", nil, ifAbsent), nil)
	f.proxy.SetFaults(s3test.Always(s3test.Full))
	f.want(f.Put(f.ctx, "a", data, ifAbsent), bucket.ErrFull, "quota")
	f.want(f.Delete(f.ctx, "old"), nil)
	f.proxy.SetFaults(s3test.Always(s3test.Deny))
	f.want(f.Put(f.ctx, "a", data, ifAbsent), bucket.ErrDenied, "rights")
	f.want(errorOf(f.Get(f.ctx, "a", 1)), bucket.ErrDenied)
	f.want(errorOf(f.List(f.ctx, bucket.ListOptions{})), bucket.ErrDenied)
	f.proxy.SetFaults(nil)
	f.want(f.Put(f.ctx, "a", data[:10], ifAbsent), nil)
	f.want(f.Put(f.ctx, "a", data, ifAbsent), bucket.ErrExists)
	f.failObject(http.MethodPut, slices.Repeat([]s3test.Fault{s3test.Cut}, 10)...) // the reset overtakes each refusal
	f.want(f.Put(f.ctx, "a", data, ifAbsent), bucket.ErrExists)
	f.failObject(http.MethodDelete, s3test.Deny)
	f.want(f.Delete(f.ctx, "a"), bucket.ErrDenied)
}

// noConditions also holds the bucket in memory to the same results.
func noConditions(f fixture) {
	for fault, conditions := range map[s3test.Fault]buckettest.Conditions{
		s3test.IgnoreConditions: buckettest.ConditionsIgnored, s3test.RefuseConditions: buckettest.ConditionsRefused,
	} {
		f.proxy.SetFaults(s3test.Always(fault))
		for _, b := range []bucket.Bucket{f.S3, buckettest.NewMemory(buckettest.Options{Conditions: conditions, Locking: f.locking})} {
			if got, err := bucket.Probe(f.ctx, b); err != nil || got.ConditionalWrites || got.Locking != f.locking {
				f.Errorf("fault %d, %T: got %+v, %v", fault, b, got, err)
			}
			var want error
			if fault == s3test.RefuseConditions || f.locking {
				want = bucket.ErrNoConditionalWrites
			}
			f.want(b.Put(f.ctx, "a", []byte("1"), bucket.PutOptions{}), nil)
			f.want(b.Put(f.ctx, "a", []byte("2"), ifAbsent), want)
		}
	}
}

func bandwidth(f fixture) {
	const limit = 2 << 20
	data := randomBytes(limit / 2)
	f = f.reopen(func(c *bucket.Config) { c.BytesPerSecond = limit })
	start := time.Now()
	f.want(f.Put(f.ctx, "a", data, ifAbsent), nil)
	f.wantContent("a", data)
	if took := time.Since(start); took < 800*time.Millisecond { // a fifth of a second's bytes may be bursts
		f.Errorf("a second's bytes took %v", took)
	}
}

func cancelledList(f fixture) {
	for _, key := range []string{"a/1", "b/1"} {
		f.want(f.Put(f.ctx, key, nil, ifAbsent), nil)
	}
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if r.Query.Get("prefix") == "cask/b/" {
			cancel()
			return s3test.Hang
		}
		return s3test.Pass
	})
	f.want(errorOf(f.List(ctx, bucket.ListOptions{})), context.Canceled)
}
