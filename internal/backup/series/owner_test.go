package series

import (
	"fmt"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
)

func lastRound(d *disk, owner, name string) Request {
	r := round(d, owner, name)
	r.Release = true
	return r
}

func TestPlannedFailoverAndFailback(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	east, west := f.series, f.fresh()
	d := newDisk(mib).write(0, 50)
	f.write(round(d, "east", "e1"))
	_, err := west.TakeOver(t.Context(), Takeover{Owner: "west"})
	f.wantError(err, ErrNotReleased)

	last := lastRound(d, "east", "e2")
	f.write(last)
	f.write(last)
	_, err = east.Write(t.Context(), round(d.snapshot(), "east", "e3"))
	f.wantError(err, ErrReleased)
	for range 2 {
		state, err := west.TakeOver(t.Context(), Takeover{Owner: "west", From: "east", Notes: map[string]string{"a": "b"}})
		f.must(err)
		wantEqual(t, "owner", state.Owner, Owner{ID: "west", Notes: map[string]string{"a": "b"}})
		wantEqual(t, "handovers", []any{len(state.Handovers), state.Handovers[0].Point, state.Handovers[0].Forced}, []any{1, "e2", false})
	}
	f.write(last) // a late retry
	wantEqual(t, "released", f.state().Owner.Released, false)

	f.series = west
	_, err = west.Write(t.Context(), round(d, "west", "e2"))
	f.wantError(err, ErrInvalid)
	for i := range uint64(5) {
		f.write(round(d.write(10+i, 1), "west", fmt.Sprint("w", i)))
	}
	wantEqual(t, "points", f.pointNames(), []string{"e2", "w2", "w3", "w4"})
	wantEqual(t, "changes to fetch", changesOf(f, f.open("w4"), f.open("e2")), extentsOf([]uint64{0, 10, 11, 12, 13, 14}))

	f.write(lastRound(d, "west", "w5"))
	_, err = east.TakeOver(t.Context(), Takeover{Owner: "east"})
	f.must(err)
	f.series = east
	wantEqual(t, "bytes sent", f.write(round(d, "east", "e4")).Stats.Changed, BlockSize)
	wantEqual(t, "points", f.pointNames(), []string{"w4", "w5", "e4"})
	f.wantIntact("e4", d)
}

func TestFormerOwnerIsNotFooledByAName(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(mib)
	f.write(round(d, "east", "r1"))
	_, err := f.series.TakeOver(t.Context(), Takeover{Owner: "west", Force: true})
	f.must(err)
	f.write(round(d, "west", "r2"))
	_, err = f.series.Write(t.Context(), round(d, "east", "r2"))
	f.wantError(err, ErrSuperseded)
}

func TestOfTwoPromotionsOneWins(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.write(round(newDisk(mib), "east", "p"))
	f.before(buckettest.Put, "manifests", func() {
		_, err := f.fresh().TakeOver(t.Context(), Takeover{Owner: "north", Force: true})
		f.must(err)
	})
	for _, from := range []string{"", "east"} {
		_, err := f.fresh().TakeOver(t.Context(), Takeover{Owner: "west", Force: true, From: from})
		f.wantError(err, ErrSuperseded)
	}
	wantEqual(t, "owner", f.state().Owner.ID, "north")
}

func TestOwnerTakesBackWhatItReleased(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(mib)
	f.write(round(d, "east", "p1"))
	f.before(buckettest.Put, "manifests", func() { f.write(lastRound(d.snapshot(), "east", "last")) })
	_, err := f.cluster("a").Write(t.Context(), round(d, "east", "p2"))
	f.wantError(err, ErrReleased)
	state, err := f.series.TakeOver(t.Context(), Takeover{Owner: "east"})
	f.must(err)
	wantEqual(t, "handovers", state.Handovers, nil)
	f.write(round(d, "east", "p2"))
}
