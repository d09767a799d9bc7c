package series

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/pkg/block"
)

func TestSequentialReadsMakeFewRequests(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.series.tuning.partSize = 16 * mib
	d := newDisk(32*mib).write(0, 4096)
	f.backUp("first", d)
	for n := range uint64(80) {
		d.write(n*50, 1)
	}
	f.backUp("second", d)
	r, before := f.open("second"), f.bucket.Traffic()
	var g errgroup.Group
	g.SetLimit(4)
	for off := uint64(0); off < d.size; off += 256 << 10 {
		g.Go(func() error {
			got, want := make([]byte, 256<<10), make([]byte, 256<<10)
			d.content(want, off)
			err := r.ReadAt(t.Context(), got, off)
			if !bytes.Equal(got, want) {
				t.Errorf("wrong data at %d", off)
			}
			return err
		})
	}
	f.must(g.Wait())
	after := f.bucket.Traffic()
	if calls, moved := after.Calls-before.Calls, after.Downloaded-before.Downloaded; calls > 80 || moved > 40*mib {
		t.Errorf("%d requests for %d bytes", calls, moved)
	}

	// A real store takes time to answer, so the parallel reads of a copy take turns with each frame.
	r, before = f.open("second"), f.bucket.Traffic()
	const readers, frame = 4, index.FrameBlocks * BlockSize
	for n := range d.size / frame {
		round, turn := n/readers, n%readers
		f.must(r.ReadAt(t.Context(), make([]byte, frame), (round*frame/mib*readers+turn)*mib+round*frame%mib))
	}
	after = f.bucket.Traffic()
	if calls, moved := after.Calls-before.Calls, after.Downloaded-before.Downloaded; calls > 80 || moved > 40*mib {
		t.Errorf("in turns: %d requests for %d bytes", calls, moved)
	}

	r, before = f.open("second"), f.bucket.Traffic()
	f.must(r.ReadAt(t.Context(), make([]byte, 4096), 20*mib))
	if moved := f.bucket.Traffic().Downloaded - before.Downloaded; moved > mib {
		t.Errorf("one random read moved %d bytes", moved)
	}
	r = f.open("first")
	f.must(r.ReadAt(t.Context(), make([]byte, 4096), 20*mib))
	before = f.bucket.Traffic()
	f.must(r.ReadAt(t.Context(), make([]byte, 2*mib), 24*mib))
	if calls := f.bucket.Traffic().Calls - before.Calls; calls > 3 {
		t.Errorf("one long read made %d requests", calls)
	}
}

// TestRestoreAfterManySmallBackups: neighbors in the volume are in different parts, and there are more of these than a
// reader keeps open. Each frame must still be downloaded only once.
func TestRestoreAfterManySmallBackups(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: writes 400 points")
	}
	f := newFixture(t, buckettest.Options{})
	const points, blocksEach = 400, 2 * index.FrameBlocks
	d := newDisk(points * blocksEach * BlockSize)
	for i := range uint64(points) {
		for n := range uint64(blocksEach) {
			d.write(n*points+i, 1)
		}
		r := d.request(fmt.Sprint("p", i))
		r.Keep = 1
		f.write(r)
	}
	before := f.bucket.Traffic()
	f.wantIntact(fmt.Sprint("p", points-1), d)
	after := f.bucket.Traffic()
	ratio := float64(after.Downloaded-before.Downloaded) / float64(d.size)
	t.Logf("downloaded %.1f times the volume, with %.2f requests for each block", ratio, float64(after.Calls-before.Calls)/(points*blocksEach))
	if ratio > 3 {
		t.Fail()
	}
}

func TestCorruptByteCostsOnlyItsFrames(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.series.tuning.partSize = 16 * mib
	d := f.backUp("p", newDisk(2*mib).write(0, 256))
	f.bucket.Damage(f.keys("parts")[0], flipMiddle)
	if missing := f.missing("p", d); missing == nil || missing.Bytes() > 2*index.FrameBlocks*BlockSize {
		t.Errorf("%v is missing", missing)
	}
}

func TestSwappedPartsGiveNoWrongData(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("p", newDisk(mib).write(0, 64))
	other, err := f.bucket.Get(t.Context(), f.keys("parts")[0], mib)
	f.must(err)
	f.bucket.Damage(f.keys("parts")[1], func([]byte) []byte { return other })
	wantEqual(t, "missing bytes", f.missing("p", d).Bytes(), 32*BlockSize)
	wantEqual(t, "damaged objects", f.verify(1).DamagedObjects, f.keys("parts")[1:])
}

// noisy corrupts one download.
type noisy struct {
	bucket.Bucket
	countdown atomic.Int64
}

func (b *noisy) pass(data []byte, err error) ([]byte, error) {
	if b.countdown.Add(-1) == 0 {
		flipMiddle(data)
	}
	return data, err
}

func (b *noisy) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	return b.pass(b.Bucket.Get(ctx, key, limit))
}

func (b *noisy) GetRange(ctx context.Context, key string, span bucket.Range) ([]byte, error) {
	return b.pass(b.Bucket.GetRange(ctx, key, span))
}

func TestCorruptDownloadIsNoDamage(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("p", newDisk(mib).write(0, 20))
	for n, b := int64(1), (&noisy{Bucket: f.bucket}); b.countdown.Load() <= 0; n++ {
		b.countdown.Store(n)
		s := f.handle(b, KeyText{Private: f.private})
		r, err := s.Open(t.Context(), "p", "")
		f.must(err)
		missing, err := restore(t.Context(), r, d)
		f.must(err)
		report, err := s.Verify(t.Context(), 1)
		f.must(err)
		wantEqual(t, "damage", []any{missing, report.DamagedObjects, report.Repaired, report.DamagedManifests}, []any{"[]", "[]", 0, 0})
	}
}

func TestReadOfExpiredPointIsNoDamage(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.backUp("p", newDisk(mib).write(0, 10))
	r := f.open("p")
	f.remove("p")
	f.pass(8 * day)
	f.collect()
	f.backUp("p", newDisk(mib))
	f.wantError(r.ReadAt(t.Context(), make([]byte, 512), 0), ErrNoPoint)
	f.wantError(r.ReadAt(t.Context(), make([]byte, 2), mib-1), block.ErrRange)
}

func TestListsOfManyPages(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(100*gib+512).write(0, 3)
	f.backUp("first", d)
	changed := []uint64{1, d.size / BlockSize}
	for n := range uint64(3 * pageSegments) {
		changed = append(changed, (7*n+1)*index.SegmentBlocks-1)
	}
	for _, n := range changed {
		d.write(n, 1)
	}
	d.trim(1, 1)
	f.backUp("second", d)
	first, second, whole := f.open("first"), f.open("second"), block.Extent{Len: d.size}
	wantEqual(t, "forward", changesOf(f, second, first), extentsOf(changed).Within(whole))
	wantEqual(t, "backward", changesOf(f, first, second), extentsOf(changed).Within(whole))
	wantEqual(t, "itself", changesOf(f, second, second), nil)
	allocated, err := listAll(t.Context(), second.Allocated)
	f.must(err)
	wantEqual(t, "allocated", allocated, d.allocated().Within(whole))
	page, _, err := second.Allocated(t.Context(), 100)
	f.must(err)
	wantEqual(t, "from the middle of a block", page[0], block.Extent{Off: 100, Len: BlockSize - 100})
}

func TestCompare(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("p", newDisk(2*mib+512).write(0, 10).write(256, 1))
	image := make([]byte, d.size)
	d.content(image, 0)
	differing, err := f.open("p").Compare(t.Context(), bytes.NewReader(image))
	f.must(err)
	wantEqual(t, "a right copy", differing, nil)

	image[5]++
	image[200*BlockSize]++
	image[d.size-1]++
	differing, err = f.open("p").Compare(t.Context(), bytes.NewReader(image))
	f.must(err)
	wantEqual(t, "a wrong copy", differing, extentsOf([]uint64{0, 200, 256}).Within(block.Extent{Len: d.size}))
	if _, err = f.open("p").Compare(t.Context(), bytes.NewReader(image[:mib])); err == nil {
		t.Error("a short copy passes")
	}
}
