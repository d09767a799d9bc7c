package series

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
)

func TestDeletedPointStaysUntilItExpires(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.must(f.series.Delete(t.Context(), "none"))
	d := newDisk(mib).write(0, 64)
	first := f.backUp("first", d)
	f.backUp("second", d.write(0, 32))
	f.must(f.series.Delete(t.Context(), "first", "none"))
	for _, want := range [][]string{nil, {"first"}} {
		f.pass(6 * day)
		f.wantIntact("first", first)
		f.must(f.series.Delete(t.Context(), "first")) // it does not start the time again
		wantEqual(t, "new parts", f.added("parts", func() {
			names, err := f.series.Expire(t.Context(), 7*day)
			f.must(err)
			wantEqual(t, "expired", names, want)
		}), nil)
	}
	wantEqual(t, "points", f.pointNames(), []string{"second"})
	if c := f.collect(); c.Bytes < 32*BlockSize || c.Stored > 70*BlockSize {
		t.Errorf("%+v", c)
	}
	f.wantIntact("second", d)
}

func TestAbandonedWriteIsCollectedAfterAWeek(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.series.tuning.checkpointBytes = 1
	d := newDisk(gib).write(0, 100).write(index.SegmentBlocks, 100)
	_, err := f.series.Write(t.Context(), cutOff(d.request("p"), index.SegmentSize+90*BlockSize))
	f.wantError(err, context.Canceled)
	f.must(f.bucket.Put(t.Context(), "vol/parts/notes.txt", nil, bucket.PutOptions{}))
	f.pass(6 * day)
	wantEqual(t, "deleted", f.collect().Objects, 0)
	f.pass(day)
	f.collect()
	wantEqual(t, "objects", append(f.keys("parts"), f.keys("index")...), []string{"vol/parts/notes.txt"})
	f.wantIntact("p", f.backUp("p", d))
}

func TestCollectionStopsTheWriterWhoseObjectsItDeletes(t *testing.T) {
	for name, meanwhile := range map[string]func(*fixture){
		"the clock jumps": func(f *fixture) { f.pass(1000 * day); f.collect() },
		"its base expires": func(f *fixture) {
			f.remove("first")
			f.collect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, buckettest.Options{})
			d := f.backUp("first", newDisk(mib).write(0, 10))
			f.pass(8 * day)
			f.before(buckettest.Put, "manifests", func() { meanwhile(f) })
			_, err := f.cluster("a").Write(t.Context(), d.write(0, 1).request("second"))
			f.wantError(err, ErrConflict)
			f.wantIntact("second", f.backUp("second", d))
		})
	}
}

func TestCollectionSparesAWriteThatFinishesMeanwhile(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("first", newDisk(mib).write(0, 10))
	f.fail(buckettest.Put, "manifests", buckettest.Fault{Err: bucket.ErrUnavailable, Effect: buckettest.Delayed})
	_, err := f.series.Write(t.Context(), d.write(0, 1).request("second"))
	f.wantError(err, bucket.ErrUnavailable)
	f.pass(8 * day)
	f.before(buckettest.Put, "manifests", f.bucket.Deliver)
	wantEqual(t, "deleted", f.collect().Objects, 0)
	f.wantIntact("second", d)
}

func TestCollectionDeletesNothingInDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*fixture)
		want    error
	}{
		"the index is unavailable": {func(f *fixture) { f.fail(buckettest.Get, "index", buckettest.Fault{Err: bucket.ErrUnavailable}) }, bucket.ErrUnavailable},
		"the bucket is full":       {func(f *fixture) { f.fail(buckettest.Put, "", buckettest.Fault{Err: bucket.ErrFull}) }, bucket.ErrFull},
		"lists are short":          {func(f *fixture) { f.series = f.handle(shortLists{f.bucket, 1}, f.clusterKeys("a")) }, nil},
		"the index is damaged": {func(f *fixture) {
			for _, key := range f.keys("index")[:2] {
				f.bucket.Damage(key, flipMiddle)
			}
		}, ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, buckettest.Options{})
			d := f.backUp("first", newDisk(mib).write(0, 100))
			f.backUp("second", d.write(0, 1))
			f.pass(8 * day)
			parts := f.keys("parts")
			c.prepare(f)
			_, err := f.series.Collect(t.Context(), 0)
			f.wantError(err, c.want)
			wantEqual(t, "parts", f.keys("parts"), parts)
		})
	}
}

func TestMostlyDeadPartIsEmptied(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(8*mib).write(0, 30)
	old := f.added("parts", func() { f.backUp("p0", d) })[0]
	d.write(4, 26)
	d.bad[3] = true // only the bucket has this block now
	for i := 1; slices.Contains(f.keys("parts"), old); i++ {
		if i == 5 {
			clear(d.bad)
			f.wantIntact("p4", d)
		}
		r := d.write(100, 2*changedPerResent).request(fmt.Sprint("p", i))
		r.Keep = 1
		if stats := f.write(r).Stats; stats.Resent > stats.Changed/10 || i > 5 {
			t.Fatalf("round %d: %+v", i, stats)
		}
		f.pass(8 * day)
		f.collect()
	}
	f.wantIntact("p5", d)
}

func TestLocksOfLiveObjectsAreRenewed(t *testing.T) {
	f := newFixture(t, buckettest.Options{Locking: true})
	f.series.options.Lock = 30 * day
	d := newDisk(mib).write(0, 10)
	dead := f.added("parts", func() { f.backUp("first", d) })[0]
	f.backUp("second", d.write(0, 10))
	f.remove("first")
	f.pass(20 * day)
	if c := f.collect(); c.Objects != 0 || c.Locked != 3 {
		t.Errorf("%+v", c)
	}
	f.must(f.series.RenewLocks(t.Context()))

	f.pass(20 * day)
	for _, key := range f.bucket.Keys() {
		_ = f.bucket.Delete(t.Context(), key) // the locked ones stay
	}
	wantEqual(t, "the dead part exists", slices.Contains(f.keys("parts"), dead), false)
	f.wantIntact("second", d)
	wantEqual(t, "missing copies", f.verify(1).Repaired, 0)
}

// TestMaintenanceReadsTheIndexAboutOnce has more points than a reader keeps objects open.
func TestMaintenanceReadsTheIndexAboutOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: writes 300 points")
	}
	f := newFixture(t, buckettest.Options{})
	const points, segments = 300, 8
	d := newDisk(segments * index.SegmentSize)
	for i := range uint64(points) {
		for n := range uint64(segments) {
			d.write(n*index.SegmentBlocks+i%50, 1)
		}
		r := d.request(fmt.Sprint("p", i))
		r.Keep = points
		f.write(r)
	}
	before := f.bucket.Traffic()
	wantEqual(t, "deleted", f.collect().Objects, 0)
	if calls := f.bucket.Traffic().Calls - before.Calls; calls > 5*points {
		t.Errorf("%d requests", calls)
	}
}
