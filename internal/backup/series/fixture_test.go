package series

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
)

const (
	day = 24 * time.Hour
	mib = 1 << 20
	gib = 1 << 30
)

// disk is a sparse volume. Each block that is not zero has a number, from which its content follows.
type disk struct {
	size    uint64
	blocks  map[uint64]uint64
	written map[uint64]uint64 // the Seq of each block's last write or trim
	bad     map[uint64]bool   // blocks that cannot be read
	seq     uint64
	volume  string
}

var nextContent atomic.Uint64

func newDisk(size uint64) *disk {
	return &disk{size: size, blocks: map[uint64]uint64{}, written: map[uint64]uint64{}, bad: map[uint64]bool{}, volume: "a"}
}

func (d *disk) set(n, content uint64) {
	d.seq++
	delete(d.bad, n)
	if d.blocks[n], d.written[n] = content, d.seq; content == 0 {
		delete(d.blocks, n)
	}
}

// write gives blocks new content.
func (d *disk) write(first, count uint64) *disk {
	for n := first; n < first+count && n*BlockSize < d.size; n++ {
		d.set(n, nextContent.Add(1))
	}
	return d
}

func (d *disk) trim(first, count uint64) {
	for n := first; n < first+count && n*BlockSize < d.size; n++ {
		d.set(n, 0)
	}
}

// grow fills the rest of a short last block: on a real volume it would be zeroes.
func (d *disk) grow(size uint64) {
	last := (d.size - 1) / BlockSize
	if short := d.size%BlockSize != 0; short && d.blocks[last] != 0 {
		d.write(last, 1)
	}
	d.size = size
}

func (d *disk) snapshot() *disk {
	c := *d
	c.blocks, c.written, c.bad = maps.Clone(d.blocks), maps.Clone(d.written), maps.Clone(d.bad)
	return &c
}

// content fills p with data that does not compress.
func (d *disk) content(p []byte, off uint64) {
	var whole [BlockSize]byte
	for len(p) > 0 {
		if number := d.blocks[off/BlockSize]; number == 0 {
			clear(whole[:])
		} else {
			seedtest.Fill(whole[:], rand.NewPCG(number, 0))
			binary.BigEndian.PutUint64(whole[:], number)
		}
		n := copy(p, whole[off%BlockSize:])
		p, off = p[n:], off+uint64(n)
	}
}

func (d *disk) ReadAt(ctx context.Context, p []byte, off uint64) error {
	if off+uint64(len(p)) > d.size || len(p) > chunkSize {
		return block.ErrRange
	}
	for n := off / BlockSize; n*BlockSize < off+uint64(len(p)); n++ {
		if d.bad[n] {
			return block.ErrMedium
		}
	}
	d.content(p, off)
	return ctx.Err()
}

func extentsOf(blocks []uint64) block.Set {
	var all []block.Extent
	for _, n := range blocks {
		all = append(all, block.Extent{Off: n * BlockSize, Len: BlockSize})
	}
	return block.SetOf(all...)
}

// paged lists a set in short pages.
func paged(set block.Set) Lister {
	return func(_ context.Context, from uint64) (block.Set, uint64, error) {
		i, _ := slices.BinarySearchFunc(set, from, func(e block.Extent, from uint64) int { return int(int64(e.Off) - int64(from)) })
		if end := i + 50; end < len(set) {
			return set[i:end], set[end].Off, nil
		}
		return set[i:], 0, nil
	}
}

func (d *disk) allocated() block.Set {
	return extentsOf(slices.AppendSeq(slices.Collect(maps.Keys(d.blocks)), maps.Keys(d.bad)))
}

func (d *disk) source(name string) Source {
	return Source{Member: Member{Name: name, Size: d.size, Snapshot: Snapshot{Volume: d.volume, Seq: d.seq}, Claim: []byte(`{"name":"` + name + `"}`)},
		Data: d, Allocated: paged(d.allocated()),
		Changed: func(_ Point, m Member) Lister {
			if m.Snapshot.Volume != d.volume || m.Snapshot.Seq > d.seq {
				return nil
			}
			var changed []uint64
			for n, seq := range d.written {
				if seq > m.Snapshot.Seq {
					changed = append(changed, n)
				}
			}
			return paged(extentsOf(changed))
		}}
}

func (d *disk) request(name string) Request {
	return Request{Name: name, Members: []Source{d.source("data")}}
}

type readerFunc func(ctx context.Context, p []byte, off uint64) error

func (f readerFunc) ReadAt(ctx context.Context, p []byte, off uint64) error { return f(ctx, p, off) }

// fixture is a bucket with a clock, and keys.
type fixture struct {
	*testing.T
	bucket  *buckettest.Memory
	clock   atomic.Int64
	private string
	public  string
	series  *Series // of a cluster that has no private key
}

func newFixture(t *testing.T, options buckettest.Options) *fixture {
	f := &fixture{T: t}
	f.clock.Store(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	options.Now = f.now
	f.bucket = buckettest.NewMemory(options)
	f.private, f.public = newKeyPair(t)
	f.series = f.cluster("a")
	return f
}

func newKeyPair(t testing.TB) (private, public string) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return key.String(), key.Recipient().String()
}

func (f *fixture) now() time.Time       { return time.Unix(0, f.clock.Load()).UTC() }
func (f *fixture) pass(d time.Duration) { f.clock.Add(int64(d)) }

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) wantError(err, class error) {
	f.Helper()
	if !errors.Is(err, class) {
		f.Fatalf("got %v, want %v", err, class)
	}
}

// handle returns one with empty caches, and small objects.
func (f *fixture) handle(b bucket.Bucket, text KeyText) *Series {
	f.Helper()
	keys, err := ParseKeys(text)
	f.must(err)
	s, err := New(b, "vol", Options{Keys: keys})
	f.must(err)
	s.tuning.partSize = 256 << 10
	return s
}

func (f *fixture) clusterKeys(digit string) KeyText {
	return KeyText{Recipients: []string{f.public}, Cluster: strings.Repeat(digit, 64)}
}

func (f *fixture) cluster(digit string) *Series { return f.handle(f.bucket, f.clusterKeys(digit)) }

// fresh is a cluster that has only the private key.
func (f *fixture) fresh() *Series { return f.handle(f.bucket, KeyText{Private: f.private}) }

func (f *fixture) write(r Request) Point {
	f.Helper()
	p, err := f.series.Write(f.Context(), r)
	f.must(err)
	return p
}

// backUp returns the snapshot.
func (f *fixture) backUp(name string, d *disk) *disk {
	f.Helper()
	f.write(d.request(name))
	return d.snapshot()
}

func (f *fixture) state() State {
	f.Helper()
	state, err := f.fresh().State(f.Context())
	f.must(err)
	return state
}

func (f *fixture) pointNames() (names []string) {
	for _, p := range f.state().Points {
		names = append(names, p.Name)
	}
	return names
}

func (f *fixture) open(point string) *Reader {
	f.Helper()
	r, err := f.fresh().Open(f.Context(), point, "")
	f.must(err)
	return r
}

func (f *fixture) keys(directory string) []string {
	return slices.DeleteFunc(f.bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, "vol/"+directory+"/") })
}

// added returns the keys that a function adds to a directory.
func (f *fixture) added(directory string, do func()) []string {
	before := f.keys(directory)
	do()
	return slices.DeleteFunc(f.keys(directory), func(key string) bool { return slices.Contains(before, key) })
}

func (f *fixture) remove(names ...string) {
	f.Helper()
	f.must(f.series.Delete(f.Context(), names...))
	_, err := f.series.Expire(f.Context(), 0)
	f.must(err)
}

func (f *fixture) collect() Collected {
	f.Helper()
	c, err := f.series.Collect(f.Context(), 0)
	f.must(err)
	return c
}

func (f *fixture) verify(share float64) Report {
	f.Helper()
	report, err := f.series.Verify(f.Context(), share)
	f.must(err)
	return report
}

// before runs a function once, before the first call that matches.
func (f *fixture) before(verb buckettest.Verb, keyPart string, do func()) {
	var done atomic.Bool
	f.bucket.SetFaults(func(c buckettest.Call) buckettest.Fault {
		if c.Verb == verb && strings.Contains(c.Key, keyPart) && !done.Swap(true) {
			do()
		}
		return buckettest.Fault{}
	})
	f.Cleanup(func() {
		if !done.Load() {
			f.Errorf("there was no %s of %s", verb, keyPart)
		}
	})
}

func (f *fixture) fail(verb buckettest.Verb, keyPart string, fault buckettest.Fault) {
	f.bucket.SetFaults(func(c buckettest.Call) buckettest.Fault {
		if c.Verb == verb && strings.Contains(c.Key, keyPart) {
			return fault
		}
		return buckettest.Fault{}
	})
}

func lose([]byte) []byte { return nil }

func flipMiddle(data []byte) []byte {
	if len(data) > 0 {
		data[len(data)/2] ^= 1
	}
	return data
}

func listAll(ctx context.Context, list Lister) (all block.Set, err error) {
	for from := uint64(0); ; {
		page, next, err := list(ctx, from)
		if all = append(all, page...); err != nil || next == 0 {
			return block.SetOf(all...), err
		}
		from = next
	}
}

func contains(set, subset block.Set) bool { return set.Common(subset).Bytes() == subset.Bytes() }

// restore reads the blocks that the snapshot has or once had, and their neighbors. Each must be right or reported.
// It returns the ranges that are reported.
func restore(ctx context.Context, r *Reader, want *disk) (missing block.Set, err error) {
	whole := block.Extent{Len: want.size}
	allocated, err := listAll(ctx, r.Allocated)
	if err != nil {
		return nil, err
	}
	if r.Size() != want.size || !contains(allocated, extentsOf(slices.Collect(maps.Keys(want.blocks))).Within(whole)) {
		return nil, fmt.Errorf("the size is %d, want %d, or %v lacks data", r.Size(), want.size, allocated)
	}
	var ranges []block.Extent
	for _, e := range extentsOf(slices.Collect(maps.Keys(want.written))).With(want.allocated()...) {
		ranges = append(ranges, block.Extent{Off: e.Off - min(e.Off, 100), Len: e.Len + 200})
	}
	for _, e := range allocated { // under a damaged index, even what was never written is unknown
		ranges = append(ranges, block.Extent{Off: e.End() - 1, Len: 1})
	}
	for _, e := range block.SetOf(ranges...).Within(whole) {
		for off := e.Off; off < e.End(); off += mib {
			got := bytes.Repeat([]byte{0xee}, int(min(mib, e.End()-off)))
			expected := make([]byte, len(got))
			want.content(expected, off)
			err := r.ReadAt(ctx, got, off)
			if medium, ok := errors.AsType[*MediumError](err); ok {
				for _, m := range medium.Ranges {
					copy(got[m.Off-off:][:m.Len], expected[m.Off-off:])
				}
				missing = append(missing, medium.Ranges...)
			} else if err != nil {
				return nil, err
			}
			if !bytes.Equal(got, expected) {
				return nil, fmt.Errorf("wrong data in %d bytes at %d", len(got), off)
			}
		}
	}
	if missing = block.SetOf(missing...); missing == nil && allocated.Bytes() > want.allocated().Bytes() {
		return nil, fmt.Errorf("%v is allocated, want %v", allocated, want.allocated())
	}
	return missing, nil
}

func (f *fixture) missing(point string, want *disk) block.Set {
	f.Helper()
	missing, err := restore(f.Context(), f.open(point), want)
	f.must(err)
	return missing
}

func (f *fixture) wantIntact(point string, want *disk) {
	f.Helper()
	if missing := f.missing(point, want); missing != nil {
		f.Fatalf("point %s lacks %v", point, missing)
	}
}

func wantEqual[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}
