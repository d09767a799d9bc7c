package series

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
)

func TestEachPointKeepsItsSnapshot(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(index.SegmentSize + 5*BlockSize + 512)
	empty := f.backUp("empty", d)
	first := f.backUp("first", d.write(0, 100).write(index.SegmentBlocks-3, 20))
	d.trim(10, 20)
	d.grow(40 * gib)
	second := f.backUp("second", d.write(50, 3).write(39*gib/BlockSize, 9))
	shrunk := f.backUp("shrunk", newDisk(mib).write(3, 1))
	for name, want := range map[string]*disk{"empty": empty, "first": first, "second": second, "shrunk": shrunk} {
		f.wantIntact(name, want)
	}
}

func TestGroupOfVolumes(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	r, disks := Request{Name: "p", Notes: map[string]string{"round": "7"}}, map[string]*disk{}
	for i := range uint64(MaxMembers) {
		name := fmt.Sprint("claim-", i)
		disks[name] = newDisk(mib+i*512).write(i, 2)
		r.Members = append(r.Members, disks[name].source(name))
	}
	var last Progress
	r.Progress = func(p Progress) {
		if p.Done < last.Done || p.Done > p.Total {
			t.Errorf("progress %+v after %+v", p, last)
		}
		last = p
	}
	p := f.write(r)
	wantEqual(t, "the last progress", last, Progress{p.Stats, last.Total, last.Total})
	wantEqual(t, "the stored point", f.state().Points[0], p)
	wantEqual(t, "parts", len(f.keys("parts")), 2)
	for name, d := range disks {
		reader, err := f.fresh().Open(t.Context(), "p", name)
		f.must(err)
		wantEqual(t, "claim", string(reader.Member().Claim), `{"name":"`+name+`"}`)
		missing, err := restore(t.Context(), reader, d)
		f.must(err)
		wantEqual(t, "missing", missing, nil)
	}
	_, err := f.fresh().Open(t.Context(), "p", "")
	f.wantError(err, ErrNoPoint)
}

func TestBadRequestsStoreNothing(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	for name, edit := range map[string]func(*Request){
		"no name":          func(r *Request) { r.Name = "" },
		"slash":            func(r *Request) { r.Name = "a/b" },
		"no member":        func(r *Request) { r.Members = nil },
		"33 members":       func(r *Request) { r.Members = make([]Source, MaxMembers+1) },
		"repeated member":  func(r *Request) { r.Members = append(r.Members, r.Members[0]) },
		"no source":        func(r *Request) { r.Members[0].Data = nil },
		"no size":          func(r *Request) { r.Members[0].Size = 0 },
		"too large":        func(r *Request) { r.Members[0].Size = MaxSize + 1 },
		"no JSON":          func(r *Request) { r.Members[0].Spec = []byte("{") },
		"long claim":       func(r *Request) { r.Members[0].Claim = []byte(`"` + strings.Repeat("x", MaxDescription) + `"`) },
		"long notes":       func(r *Request) { r.Notes = map[string]string{"a": strings.Repeat("x", MaxNotes)} },
		"escape in owner":  func(r *Request) { r.Owner = "a\x1b" },
		"negative keep":    func(r *Request) { r.Keep = -1 },
		"release no owner": func(r *Request) { r.Release = true },
	} {
		r := newDisk(mib).request("p")
		edit(&r)
		if _, err := f.series.Write(t.Context(), r); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	wantEqual(t, "objects", f.bucket.Keys(), nil)
}

func TestRepeatedWriteChangesNothing(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(mib).write(0, 10)
	first, keys := f.write(d.request("p")), f.bucket.Keys()
	wantEqual(t, "point", f.write(d.snapshot().write(0, 1).request("p")), first)
	wantEqual(t, "objects", f.bucket.Keys(), keys)
	f.wantIntact("p", d)
}

func TestUnchangedBlocksAreNotSent(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(gib).write(0, 200)
	f.backUp("first", d)
	for name, changed := range map[string]func(Point, Member) Lister{
		"no-list": nil,
		"no-base": func(Point, Member) Lister { return nil },
		"long-list": func(Point, Member) Lister {
			return listOf(block.Set{{Off: 1, Len: 9 * mib}, {Off: gib - 1, Len: math.MaxUint64}})
		},
	} {
		d.trim(uint64(len(name)), 1)
		r := d.write(100, 1).request(name)
		r.Members[0].Changed = changed
		wantEqual(t, name, f.write(r).Stats.Changed, BlockSize)
		f.wantIntact(name, d)
	}
}

func TestSourceWithoutLists(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(4*mib+512).write(500, 20)
	f.write(Request{Name: "p", Members: []Source{{Member: Member{Size: d.size}, Data: d}}})
	f.wantIntact("p", d)
}

func TestFailingSourceAddsNoPoint(t *testing.T) {
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		edit func(*Source)
		want error
	}{
		"read": {func(s *Source) { s.Data = readerFunc(func(context.Context, []byte, uint64) error { return broken }) }, broken},
		"list": {func(s *Source) {
			s.Allocated = func(context.Context, uint64) (block.Set, uint64, error) { return nil, 0, broken }
		}, broken},
		"endless list": {func(s *Source) {
			s.Allocated = func(context.Context, uint64) (block.Set, uint64, error) { return nil, 5, nil }
		}, ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, buckettest.Options{})
			r := newDisk(mib).write(0, 100).request("p")
			c.edit(&r.Members[0])
			_, err := f.series.Write(t.Context(), r)
			f.wantError(err, c.want)
			wantEqual(t, "points", f.pointNames(), nil)
		})
	}
}

func TestLostBlocksAreReportedAndTriedAgain(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(gib).write(0, 100)
	d.bad[7], d.bad[40000] = true, true
	lost := extentsOf([]uint64{7, 40000})
	for _, name := range []string{"first", "second"} {
		wantEqual(t, "lost bytes", f.write(d.write(50, 1).request(name)).Members[0].Lost, 2*BlockSize)
		wantEqual(t, "missing", f.missing(name, d), lost)
	}
	f.wantError(f.open("second").ReadAt(t.Context(), make([]byte, 512), 7*BlockSize), block.ErrMedium)
	clear(d.bad) // a repair is in no list of changes
	wantEqual(t, "lost bytes", f.write(d.request("third")).Members[0].Lost, 0)
	f.wantIntact("third", d)
}

// cutOff makes a source fail from an offset on.
func cutOff(r Request, from uint64) Request {
	data := r.Members[0].Data
	r.Members[0].Data = readerFunc(func(ctx context.Context, p []byte, off uint64) error {
		if off >= from {
			return context.Canceled
		}
		return data.ReadAt(ctx, p, off)
	})
	return r
}

func TestWriteContinuesFromDraft(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.series.tuning.checkpointBytes = 1
	d := newDisk(gib).write(0, 5)
	f.backUp("first", d)
	d.write(10, 100).write(index.SegmentBlocks, 100).write(3*index.SegmentBlocks, 10)
	_, err := f.series.Write(t.Context(), cutOff(d.request("cut"), 3*index.SegmentSize))
	f.wantError(err, context.Canceled)
	wantEqual(t, "points", f.pointNames(), []string{"first"})

	// A hole that was written and trimmed again need not be in the list, but the draft has its data.
	d.trim(10, 1)
	delete(d.written, 10)
	wantEqual(t, "blocks sent", f.write(d.request("second")).Stats.Changed/BlockSize, 10)
	f.wantIntact("second", d)
}

func TestStoreFailsDuringWrite(t *testing.T) {
	for _, directory := range []string{"parts", "index", ".copy", "manifests"} {
		t.Run(directory, func(t *testing.T) {
			f := newFixture(t, buckettest.Options{})
			d := newDisk(8*mib).write(0, 10)
			f.backUp("first", d)
			f.fail(buckettest.Put, directory, buckettest.Fault{Err: bucket.ErrFull})
			_, err := f.series.Write(t.Context(), d.write(5, 300).request("second"))
			f.wantError(err, bucket.ErrFull)
			wantEqual(t, "points", f.pointNames(), []string{"first"})
			f.bucket.SetFaults(nil)
			f.wantIntact("second", f.backUp("second", d))
		})
	}
}

func TestMovedBytesStayCloseToTheChange(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: writes 80 points")
	}
	f := newFixture(t, buckettest.Options{})
	const blocks = 8192
	random := rand.New(rand.NewPCG(seedtest.Choose(t), 0))
	d := newDisk(blocks*BlockSize).write(0, blocks)
	f.backUp("p0", d)
	var changed, resent uint64
	var moved int64
	for round := 1; round <= 80; round++ {
		for range blocks / 50 {
			d.write(random.Uint64N(blocks), 1)
		}
		r := d.request(fmt.Sprint("p", round))
		r.Keep = 2
		before := f.bucket.Traffic().Uploaded
		stats := f.write(r).Stats
		changed, resent, moved = changed+stats.Changed, resent+stats.Resent, moved+f.bucket.Traffic().Uploaded-before
		if stats.Resent > stats.Changed/10 {
			t.Fatalf("round %d: %+v", round, stats)
		}
		if round%5 == 0 {
			f.pass(8 * day)
			f.collect()
		}
	}
	ratio := float64(moved) / float64(changed)
	t.Logf("moved : changed is %.3f, of which %.3f was sent again; the bucket has %.2f times the volume",
		ratio, float64(resent)/float64(changed), float64(f.bucket.Size())/float64(d.size))
	if ratio > 1.1 || resent == 0 {
		t.Fail()
	}
	f.wantIntact("p80", d)
}

// TestDownloadsCountAsMoved: with 2% of the blocks changed, the old index has a seventh of the bytes of the change.
func TestDownloadsCountAsMoved(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: hashes 1 GiB")
	}
	f := newFixture(t, buckettest.Options{})
	d := newDisk(gib)
	first := d.request("first")
	first.Members[0].Allocated = nil
	first.Members[0].Data = readerFunc(func(_ context.Context, p []byte, off uint64) error { // it takes little space
		clear(p)
		for at := 0; at < len(p); at += BlockSize {
			binary.BigEndian.PutUint64(p[at:], off+uint64(at)+1)
		}
		return nil
	})
	f.write(first)
	for n := uint64(0); n < gib/BlockSize; n += 50 {
		d.write(n, 1)
	}
	f.series = f.cluster("a")
	before := f.bucket.Traffic()
	changed := float64(f.write(d.request("second")).Stats.Changed)
	after := f.bucket.Traffic()
	up, down := float64(after.Uploaded-before.Uploaded)/changed, float64(after.Downloaded-before.Downloaded)/changed
	if t.Logf("uploaded %.3f and downloaded %.3f times the change", up, down); up+down > 1.1 {
		t.Fail()
	}
}

func TestSmallChangeOfLargeVolumeReadsLittle(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(MaxSize)
	for n := range uint64(64) {
		d.write(n*(MaxSize/64/BlockSize), 100)
	}
	f.backUp("first", d)
	f.series = f.cluster("a")
	f.series.tuning.lookupAllowance = 0
	var read atomic.Int64
	r := d.write(5, 1).request("second")
	r.Members[0].Data = readerFunc(func(ctx context.Context, p []byte, off uint64) error {
		read.Add(int64(len(p)))
		return d.ReadAt(ctx, p, off)
	})
	before := f.bucket.Traffic()
	f.write(r)
	after := f.bucket.Traffic()
	if read.Load() != BlockSize || after.Uploaded-before.Uploaded > 3*BlockSize || after.Calls-before.Calls > 32 {
		t.Errorf("it read %d bytes, and the traffic went from %+v to %+v", read.Load(), before, after)
	}
	f.wantIntact("second", d)
}
