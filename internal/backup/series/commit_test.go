package series

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
)

// shortLists is a store that ends each list after its first objects, and does not say so.
type shortLists struct {
	bucket.Bucket
	length int
}

func (b shortLists) List(ctx context.Context, options bucket.ListOptions) (bucket.Page, error) {
	page, err := b.Bucket.List(ctx, options)
	page.Objects, page.Next = page.Objects[:min(len(page.Objects), b.length)], ""
	return page, err
}

func round(d *disk, owner, name string) Request {
	r := d.write(0, 1).request(name)
	r.Owner, r.Keep = owner, 3
	return r
}

func TestOfTwoWritersOneWins(t *testing.T) {
	for _, winner := range []string{"other", "mine"} {
		t.Run(winner, func(t *testing.T) {
			f := newFixture(t, buckettest.Options{})
			d := f.backUp("first", newDisk(mib).write(0, 10))
			theirs := d.write(1, 1).snapshot()
			f.before(buckettest.Put, "manifests", func() { f.backUp(winner, theirs) })
			_, err := f.cluster("a").Write(t.Context(), d.write(2, 1).request("mine"))
			if winner == "mine" {
				f.must(err)
			} else {
				f.wantError(err, ErrConflict)
			}
			wantEqual(t, "points", f.pointNames(), []string{"first", winner})
			f.wantIntact(winner, theirs)
		})
	}
}

func TestTwoWritersCreateOneSeries(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(mib).write(0, 10)
	f.before(buckettest.Put, "manifests", func() { f.backUp("other", d) })
	_, err := f.cluster("a").Write(t.Context(), d.request("mine"))
	f.must(err)
	f.wantIntact("other", d)
	f.wantIntact("mine", d)
}

func TestMaintenanceDoesNotDisturbAWrite(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("first", newDisk(mib).write(0, 10))
	f.before(buckettest.Put, "manifests", func() {
		for range 3 * keptManifests { // the number that the writer takes is deleted again
			f.verify(1)
		}
	})
	_, err := f.cluster("a").Write(t.Context(), d.write(0, 1).request("second"))
	f.must(err)
	f.wantIntact("second", d)
}

func TestAnswerToManifestIsLost(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.fail(buckettest.Put, "manifests", buckettest.Fault{Err: bucket.ErrUnavailable, Effect: buckettest.AnswerLost})
	d := f.backUp("first", newDisk(mib).write(0, 10))

	f.fail(buckettest.Put, "manifests", buckettest.Fault{Err: bucket.ErrUnavailable, Effect: buckettest.Delayed})
	_, err := f.series.Write(t.Context(), d.write(0, 1).request("second"))
	f.wantError(err, bucket.ErrUnavailable)
	f.before(buckettest.Put, "manifests", f.bucket.Deliver)
	f.wantIntact("second", f.backUp("second", d))
	wantEqual(t, "points", f.pointNames(), []string{"first", "second"})
}

func TestLateWriteOfFormerOwnerFails(t *testing.T) {
	for _, rounds := range []int{0, 3 * keptManifests} {
		for _, listed := range []int{1, bucket.MaxPageSize} {
			t.Run(fmt.Sprintf("%d rounds late, lists of %d", rounds, listed), func(t *testing.T) {
				f := newFixture(t, buckettest.Options{})
				d := newDisk(mib)
				f.write(round(d, "east", "common"))
				common := d.snapshot()
				f.before(buckettest.Put, "manifests", func() {
					_, err := f.series.TakeOver(t.Context(), Takeover{Owner: "west", Force: true})
					f.must(err)
					for i := range rounds {
						f.write(round(d, "west", fmt.Sprint("p", i)))
					}
				})
				late := f.handle(shortLists{f.bucket, listed}, f.clusterKeys("a"))
				for range 2 {
					_, err := late.Write(t.Context(), round(d.snapshot(), "east", "late"))
					f.wantError(err, ErrSuperseded)
				}
				wantEqual(t, "common point", []any{f.state().Handovers[0].Point, slices.Contains(f.pointNames(), "late")}, []any{"common", false})
				f.wantIntact("common", common)
			})
		}
	}
}

func TestRoundsDoNotGetMoreExpensive(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(mib).write(0, 100)
	var costs []buckettest.Traffic
	for period := range 3 {
		before := f.bucket.Traffic()
		for i := range 48 {
			f.pass(10 * time.Second)
			r := round(d, "east", fmt.Sprint("p", period, "-", i))
			r.KeepDeleted = time.Minute
			f.write(r)
		}
		after := f.bucket.Traffic()
		costs = append(costs, buckettest.Traffic{Calls: after.Calls - before.Calls, Uploaded: after.Uploaded - before.Uploaded})
	}
	t.Logf("requests in a round: %d", costs[2].Calls/48)
	if costs[2].Calls > costs[1].Calls*11/10 || costs[2].Uploaded > costs[1].Uploaded*11/10 || len(f.keys("manifests")) >= 2*keptManifests {
		t.Errorf("costs %+v, with %d manifests", costs, len(f.keys("manifests")))
	}
	wantEqual(t, "points", len(f.pointNames()), 3+6)
}

func TestNewestOfManyLockedManifestsIsFoundQuickly(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	const last = 20000
	for n := range uint64(last) {
		f.must(f.bucket.Put(t.Context(), f.series.manifestKey(n+1), []byte("x"), bucket.PutOptions{}))
	}
	h, err := f.series.findLast(t.Context(), nil)
	f.must(err)
	if calls := f.bucket.Traffic().Calls - last; h.last != last || calls > 12 {
		t.Errorf("it found %d with %d requests", h.last, calls)
	}
}

func TestStoreWithoutConditionalWrites(t *testing.T) {
	for _, conditions := range []buckettest.Conditions{buckettest.ConditionsIgnored, buckettest.ConditionsRefused} {
		f := newFixture(t, buckettest.Options{Conditions: conditions})
		d := f.backUp("first", newDisk(mib).write(0, 10))
		f.wantIntact("second", f.backUp("second", d.write(0, 1)))
		if conditions == buckettest.ConditionsRefused {
			_, err := f.series.TakeOver(t.Context(), Takeover{Owner: "west", Force: true})
			f.wantError(err, bucket.ErrNoConditionalWrites)
		}
	}
}

// TestVerificationUndoesNoPointWithoutConditionalWrites lets the manifest of a verification, which runs in a pod of its
// own, arrive before each request of a write in turn.
func TestVerificationUndoesNoPointWithoutConditionalWrites(t *testing.T) {
	for at, reached := int64(1), true; reached; at++ {
		f := newFixture(t, buckettest.Options{Conditions: buckettest.ConditionsIgnored})
		d := f.backUp("first", newDisk(mib).write(0, 1))
		f.fail(buckettest.Put, "manifests", buckettest.Fault{Err: bucket.ErrUnavailable, Effect: buckettest.Delayed})
		_, err := f.cluster("a").Verify(t.Context(), 1)
		f.wantError(err, bucket.ErrUnavailable)
		var calls atomic.Int64
		f.bucket.SetFaults(func(buckettest.Call) buckettest.Fault {
			if calls.Add(1) == at {
				f.bucket.Deliver()
			}
			return buckettest.Fault{}
		})
		_, err = f.series.Write(t.Context(), d.write(0, 1).request("second"))
		reached = calls.Load() >= at
		if f.bucket.SetFaults(nil); errors.Is(err, ErrConflict) {
			_, err = f.series.Write(t.Context(), d.request("second"))
		}
		f.must(err)
		wantEqual(t, fmt.Sprint("points, with the verification before request ", at), f.pointNames(), []string{"first", "second"})
	}
}

func TestOneDamagedManifestUndoesNothing(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{"lost": lose, "flipped": flipMiddle, "empty": func(b []byte) []byte { return b[:0] }} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, buckettest.Options{})
			damageNewest := func() { f.bucket.Damage(slices.Max(f.keys("manifests")), damage) }
			d := f.backUp("first", newDisk(mib).write(0, 10))
			damageNewest()
			f.wantIntact("first", d)
			wantEqual(t, "damaged manifests", f.verify(1).DamagedManifests > 0, name != "lost")
			wantEqual(t, "damaged manifests afterwards", f.state().DamagedManifests, 0)

			f.must(f.series.Delete(t.Context(), "first"))
			damageNewest()
			wantEqual(t, "deleted", f.state().Points[0].Deleted, f.now())

			_, err := f.series.TakeOver(t.Context(), Takeover{Owner: "west", Force: true})
			f.must(err)
			damageNewest()
			_, err = f.series.Write(t.Context(), d.request("second"))
			f.wantError(err, ErrSuperseded)
		})
	}
}

func TestWriteAfterTwoDamagedManifestsTrustsNoOldPoint(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("first", newDisk(mib).write(0, 10))
	for _, key := range f.added("manifests", func() { f.remove("first"); f.pass(8 * day); f.collect() })[1:] {
		f.bucket.Damage(key, flipMiddle)
	}
	f.wantIntact("second", f.backUp("second", d))
}

func TestSeriesWithoutManifestsIsNotStartedAgain(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("first", newDisk(mib).write(0, 10))
	for _, key := range f.keys("manifests") {
		f.bucket.Damage(key, lose)
	}
	_, err := f.series.Write(t.Context(), d.request("second"))
	f.wantError(err, ErrDamaged)
}

func TestNewerFormatIsLeftAlone(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("first", newDisk(mib))
	h, o, err := f.series.loadUnlocked(t.Context())
	f.must(err)
	f.must(f.bucket.Put(t.Context(), f.series.manifestKey(h.Number+1), sealManifest([]byte(`{"version":2,"points":7}`), o.key.signer), bucket.PutOptions{}))
	_, writeErr := f.series.Write(t.Context(), d.request("second"))
	_, collectErr := f.series.Collect(t.Context(), 0)
	f.wantError(writeErr, ErrVersion)
	f.wantError(collectErr, ErrVersion)
}

func TestNamesOfManyPages(t *testing.T) {
	f := newFixture(t, buckettest.Options{PageSize: 2})
	want := []string{"a", "a-b", "a.b", "b", "c"}
	for _, name := range want {
		s, err := New(f.bucket, name, f.series.options)
		f.must(err)
		_, err = s.Write(t.Context(), newDisk(mib).request("p"))
		f.must(err)
	}
	f.must(errors.Join(f.bucket.Put(t.Context(), "_probe/x", nil, bucket.PutOptions{}), f.bucket.Put(t.Context(), "file", nil, bucket.PutOptions{})))
	names, err := Names(t.Context(), f.bucket)
	f.must(err)
	wantEqual(t, "names", names, want)
	_, err = f.series.State(t.Context())
	f.wantError(err, ErrNoSeries)
}

func TestFullSeries(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("first", newDisk(mib).write(0, 1))
	h, o, err := f.series.loadUnlocked(t.Context())
	f.must(err)
	full := h.clone()
	full.Number, full.Points = MaxPoints, nil
	for n := range uint64(MaxPoints) {
		p := h.Points[0]
		p.Name, p.Number = fmt.Sprint("p", n), n+1
		full.Points = append(full.Points, p)
	}
	data, err := f.series.encodeManifest(full, o.key)
	f.must(err)
	f.must(f.bucket.Put(t.Context(), f.series.manifestKey(MaxPoints), data, bucket.PutOptions{}))

	r := d.request("more")
	_, err = f.series.Write(t.Context(), r)
	f.wantError(err, ErrInvalid)
	r.Keep, r.KeepDeleted = 10, day
	f.write(r)
	f.wantIntact("more", d)
}
