package backup

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
)

const (
	seriesName = "vol"
	recordSize = 8 << 10
)

// image is the content of a volume.
type image []byte

func (m image) ReadAt(_ context.Context, p []byte, off uint64) error {
	copy(p, m[off:])
	return nil
}

// site is one bucket behind a proxy, with a volume and what its points must contain.
type site struct {
	*testing.T
	ctx    context.Context
	server *s3test.Server
	proxy  *s3test.Proxy
	config bucket.Config // without the proxy
	direct *bucket.S3    // the same
	random *rand.Rand
	key    *age.X25519Identity

	volume image
	points map[string]image
}

func newSite(t *testing.T, server *s3test.Server, options s3test.BucketOptions) *site {
	config := server.NewBucket(t, options)
	s := &site{
		T: t, ctx: t.Context(), server: server, proxy: s3test.NewProxy(t, config), config: config, direct: s3test.Open(t, config),
		random: rand.New(rand.NewPCG(uint64(seedtest.MixWithName(t)), 0)), key: newKey(t), points: map[string]image{},
	}
	s.grow(1 << 20)
	return s
}

func newKey(t *testing.T) *age.X25519Identity {
	key, err := age.GenerateX25519Identity()
	must(t, err)
	return key
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *site) want(err, class error) {
	s.Helper()
	if !errors.Is(err, class) {
		s.Fatalf("got error %v, want %v", err, class)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// process is what a new mover is given.
type process struct {
	config  bucket.Config
	keys    series.KeyText
	options series.Options
}

// noRetries lets each fault reach the series.
func noRetries(p *process) { p.config.Attempts = 1 }

// open starts as a new process does, with empty caches.
func (s *site) open(changes ...func(*process)) *series.Series {
	s.Helper()
	p := process{config: s.proxy.Config, keys: series.KeyText{Private: s.key.String()}}
	for _, change := range changes {
		change(&p)
	}
	var err error
	p.options.Keys, err = series.ParseKeys(p.keys)
	must(s.T, err)
	opened, err := series.New(s3test.Open(s.T, p.config), seriesName, p.options)
	must(s.T, err)
	return opened
}

func (s *site) grow(size int) {
	added := make([]byte, size)
	seedtest.Fill(added, s.random)
	s.volume = append(s.volume, added...)
}

func (s *site) pickRecord() []byte {
	return s.volume[s.random.IntN(len(s.volume)/recordSize)*recordSize:][:recordSize]
}

// snapshot changes some records, and returns the request for that state.
func (s *site) snapshot(name string) series.Request {
	for range 10 {
		seedtest.Fill(s.pickRecord(), s.random)
	}
	clear(s.pickRecord())
	content := slices.Clone(s.volume)
	s.points[name] = content
	return series.Request{Name: name, Members: []series.Source{{Member: series.Member{Size: uint64(len(content))}, Data: content}}}
}

func (s *site) ownedSnapshot(owner, name string) series.Request {
	request := s.snapshot(name)
	request.Owner = owner
	return request
}

func (s *site) backUp(to *series.Series, names ...string) {
	s.Helper()
	for _, name := range names {
		s.want(errorOf(to.Write(s.ctx, s.snapshot(name))), nil)
	}
}

func (s *site) read(from *series.Series, name string) (image, error) {
	reader, err := from.Open(s.ctx, name, "")
	if err != nil {
		return nil, err
	}
	content := bytes.Repeat([]byte{0xee}, int(reader.Size()))
	return content, reader.ReadAt(s.ctx, content, 0)
}

// wantPoints ends all faults, and checks that a new process finds exactly these points, and restores each.
func (s *site) wantPoints(want ...string) {
	s.Helper()
	s.proxy.SetFaults(nil)
	from := s.open()
	state, err := from.State(s.ctx)
	must(s.T, err)
	var got []string
	for _, point := range state.Points {
		if got = append(got, point.Name); point.Damaged {
			s.Errorf("point %s counts as damaged", point.Name)
		}
	}
	if !slices.Equal(got, want) {
		s.Fatalf("the series has %q, want %q", got, want)
	}
	for _, name := range want {
		s.wantContent(from, name)
	}
}

func (s *site) wantContent(from *series.Series, name string) {
	s.Helper()
	if got, err := s.read(from, name); err != nil || !bytes.Equal(got, s.points[name]) {
		s.Fatalf("point %s differs from its snapshot: %v", name, err)
	}
}

// wantRest checks that a restore names some lost ranges, and has all other bytes.
func (s *site) wantRest(name string) block.Set {
	s.Helper()
	got, err := s.read(s.open(), name)
	damage, ok := errors.AsType[*series.MediumError](err)
	if !ok || damage.Ranges.Bytes() == 0 || damage.Ranges.Bytes() > uint64(len(got)/2) {
		s.Fatalf("point %s: got %v, want a few lost ranges", name, err)
	}
	for _, lost := range damage.Ranges {
		copy(got[lost.Off:lost.End()], s.points[name][lost.Off:])
	}
	if !bytes.Equal(got, s.points[name]) {
		s.Fatalf("point %s has wrong bytes outside of %v", name, damage.Ranges)
	}
	return damage.Ranges
}

// keys lists a directory of the series.
func (s *site) keys(directory string) (keys []string) {
	s.Helper()
	for object, err := range bucket.All(s.ctx, s.direct, seriesName+"/"+directory) {
		must(s.T, err)
		keys = append(keys, object.Key)
	}
	return keys
}

// overwrite and remove do what any other S3 client would.
func (s *site) overwrite(key string, data []byte) {
	s.Helper()
	config := s.proxy.Config
	s.want(errorOf(s.server.Client.PutObject(s.ctx, config.Bucket, config.Prefix+"/"+key, bytes.NewReader(data), int64(len(data)),
		minio.PutObjectOptions{SendContentMd5: true, DisableContentSha256: true})), nil)
}

func (s *site) remove(key string) {
	s.Helper()
	config := s.proxy.Config
	must(s.T, s.server.Client.RemoveObject(s.ctx, config.Bucket, config.Prefix+"/"+key, minio.RemoveObjectOptions{}))
}

func (s *site) damage(key string, change func([]byte) []byte) {
	s.Helper()
	data, err := s.direct.Get(s.ctx, key, bucket.MaxObjectSize)
	must(s.T, err)
	s.overwrite(key, change(data))
}

func flipBit(data []byte) []byte {
	data[len(data)/2] ^= 1
	return data
}

// failIn gives a fault to each request of that method in a directory of the series.
func (s *site) failIn(method, directory string, fault s3test.Fault) {
	s.proxy.SetFaults(func(r s3test.Request) s3test.Fault {
		if r.Method == method && strings.HasPrefix(r.Key, seriesName+"/"+directory) {
			return fault
		}
		return s3test.Pass
	})
}
