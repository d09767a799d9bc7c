package bucket_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
)

// meddler uses the keys of a bucket with another S3 client.
type meddler struct {
	fixture
	client *minio.Client
	name   string
}

func runVersions(t *testing.T, server *s3test.Server) {
	run := func(name string, options s3test.BucketOptions, test func(meddler)) {
		t.Run(name, func(t *testing.T) {
			proxy := s3test.NewProxy(t, server.NewBucket(t, options))
			test(meddler{fixture{t, s3test.Open(t, proxy.Config), t.Context(), proxy, options.Locking}, server.Client, proxy.Config.Bucket})
		})
	}
	locking := s3test.BucketOptions{Locking: true}
	run("hidden objects", locking, hiddenObjects)
	run("delete frees space", locking, deleteFreesSpace)
	run("legal hold", locking, legalHold)
	run("replaced by another client", locking, replacedByAnother)
	run("foreign keys", s3test.BucketOptions{}, foreignKeys)
	run("long list/plain", s3test.BucketOptions{}, longList)
	run("long list/locked", locking, longList)
}

func (m meddler) overwrite(key, content string) {
	m.Helper()
	m.want(errorOf(m.client.PutObject(m.ctx, m.name, "cask/"+key, strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{SendContentMd5: true, DisableContentSha256: true})), nil)
}

func (m meddler) hide(key string) {
	m.Helper()
	m.want(m.client.RemoveObject(m.ctx, m.name, "cask/"+key, minio.RemoveObjectOptions{}), nil)
}

func (m meddler) wantKeys(want ...string) {
	m.Helper()
	var got []string
	for object, err := range bucket.All(m.ctx, m.S3, "") {
		m.want(err, nil)
		got = append(got, object.Key)
	}
	if !slices.Equal(got, want) {
		m.Errorf("got %d keys, want %d: %.2000s", len(got), len(want), fmt.Sprint(got))
	}
}

func hiddenObjects(m meddler) {
	keys, data := []string{"s/buried", "s/hidden", "s/replaced", "t/hidden"}, []byte("ours")
	for _, key := range keys {
		m.want(m.Put(m.ctx, key, data, bucket.PutOptions{IfAbsent: true, RetainUntil: time.Now().Add(time.Hour)}), nil)
	}
	m.hide("s/hidden")
	m.hide("t/hidden")
	m.overwrite("s/replaced", "ransom")
	for range 55 { // more than one page
		m.overwrite("s/buried", "ransom")
		m.hide("s/buried")
	}
	m.fixture = m.reopen(func(*bucket.Config) {})
	m.wantKeys(keys...)
	for _, key := range keys {
		m.wantContent(key, data)
		m.want(m.Put(m.ctx, key, []byte("late"), ifAbsent), bucket.ErrExists)
		m.want(m.Retain(m.ctx, key, time.Now().Add(2*time.Hour)), nil)
		m.want(m.Delete(m.ctx, key), bucket.ErrLocked, "until")
		m.wantContent(key, data)
	}
}

func deleteFreesSpace(m meddler) {
	m.want(m.Put(m.ctx, "d/a", []byte("ours"), ifAbsent), nil)
	m.hide("d/a")
	m.overwrite("d/a", "other")
	m.hide("d/a")
	m.want(m.Delete(m.ctx, "d/a"), nil)
	m.want(m.Delete(m.ctx, "d/absent"), nil)
	for version := range m.client.ListObjectsIter(m.ctx, m.name, minio.ListObjectsOptions{WithVersions: true, Recursive: true}) {
		if !strings.HasSuffix(version.Key, "/") {
			m.Errorf("left: %+v", version)
		}
	}
}

func legalHold(m meddler) {
	m.want(m.Put(m.ctx, "a", []byte("a"), ifAbsent), nil)
	m.want(m.client.PutObjectLegalHold(m.ctx, m.name, "cask/a", minio.PutObjectLegalHoldOptions{Status: new(minio.LegalHoldEnabled)}), nil)
	m.want(m.Delete(m.ctx, "a"), bucket.ErrLocked, "legal hold")
}

// replacedByAnother: the first client remembers a version that is gone.
func replacedByAnother(m meddler) {
	other := m.reopen(func(*bucket.Config) {})
	for _, key := range []string{"gone", "new"} {
		m.want(m.Put(m.ctx, key, []byte("1"), ifAbsent), nil)
		m.want(other.Delete(m.ctx, key), nil)
	}
	m.want(other.Put(m.ctx, "new", []byte("2"), ifAbsent), nil)
	m.wantContent("new", []byte("2"))
	m.want(errorOf(m.Get(m.ctx, "gone", 1)), bucket.ErrNotFound)
}

func foreignKeys(m meddler) {
	for _, key := range []string{"a/.DS_Store", "a/1", "a/copy of 1", "ä/1"} {
		m.overwrite(key, "x")
	}
	m.overwrite("b/", "")
	m.wantKeys("a/1")
}

// longList has a directory of more than one page, whose name is the beginning of the next one's.
func longList(m meddler) {
	if testing.Short() {
		m.Skip("long test")
	}
	keys := []string{"vol-2/parts/1"}
	for i := range bucket.MaxPageSize + 50 {
		keys = append(keys, fmt.Sprintf("vol/parts/%04d", i))
	}
	var writers errgroup.Group
	writers.SetLimit(4)
	for _, key := range keys {
		writers.Go(func() error {
			return errorOf(m.client.PutObject(m.ctx, m.name, "cask/"+key, strings.NewReader(""), 0, minio.PutObjectOptions{DisableContentSha256: true}))
		})
	}
	m.want(writers.Wait(), nil)
	m.wantKeys(keys...)
}
