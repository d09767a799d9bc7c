package series

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
)

// TestRandomHistories mixes all operations with faults, and runs some in the middle of others. No restore may return
// wrong data. It may lack data only if the test has damaged the bucket, and Verify must then name those ranges.
// A point that is written after a full verification must be whole.
func TestRandomHistories(t *testing.T) {
	first, seeds := seedtest.Choose(t), uint64(40)
	if testing.Short() {
		seeds = 2 // one of them damages the bucket
	}
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			for range 120 {
				w.step()
			}
			w.finish()
		})
	}
}

type world struct {
	*fixture
	random  *rand.Rand
	damages bool // whether this seed damages the bucket
	disks   map[string]*disk
	handles []*Series
	serial  int
	depth   int // of steps within steps

	snapshots map[string]map[string]*disk // of each write that was begun
	stored    map[string]bool             // points that must exist
	suspect   map[string]bool             // points that may be damaged
	unseen    bool                        // there may be damage that no verification has recorded
	damaged   int                         // how often
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{fixture: newFixture(t, buckettest.Options{PageSize: 7}), random: rand.New(rand.NewPCG(seed, 1)), damages: seed%2 == 0,
		disks:     map[string]*disk{"small": newDisk(mib + 512), "large": newDisk(index.DirectorySize + 2*index.SegmentSize)},
		snapshots: map[string]map[string]*disk{}, stored: map[string]bool{}, suspect: map[string]bool{}}
	w.handles = []*Series{w.newHandle(), w.newHandle()}
	w.backUp(w.handles[0])
	return w
}

func (w *world) newHandle() *Series {
	s := w.cluster("a")
	s.tuning = tuning{partSize: 8 << w.random.IntN(7) << 10, indexSize: 1 << w.random.IntN(20),
		checkpointBytes: 64 << w.random.IntN(5) << 10, lookupAllowance: w.random.IntN(2) << 20}
	return s
}

func (w *world) logf(format string, args ...any) {
	w.Helper()
	w.Logf(strings.Repeat("    ", w.depth)+format, args...)
}

func (w *world) step() {
	s := w.handles[w.random.IntN(2)]
	switch n := w.random.IntN(100); {
	case n < 40:
		w.changeDisks()
		w.backUp(s)
	case n < 55:
		w.deleteSome(s)
	case n < 70:
		w.pass(time.Duration(w.random.IntN(24*10)-24) * time.Hour) // the clock also goes back
		grace := []time.Duration{0, 1}[w.random.IntN(2)]
		err := w.disturbed(func() error { _, err := s.Collect(w.Context(), grace); return err })
		w.logf("collect: %v", err)
		w.tolerate(err)
	case n < 76 && w.damages:
		w.damage()
	case n < 84:
		w.verifyAll(s)
	case n < 88:
		w.handles[w.random.IntN(2)] = w.newHandle()
	default:
		w.checkOne()
	}
}

func (w *world) changeDisks() {
	for _, name := range []string{"small", "large"} {
		d := w.disks[name]
		for range w.random.IntN(8) {
			// Near the ends of segments and of a directory.
			edge := []uint64{0, 1, 2, index.DirectorySegments}[w.random.IntN(4)] * index.SegmentBlocks
			n := (edge - min(edge, 60) + w.random.Uint64N(120)) % ((d.size + BlockSize - 1) / BlockSize)
			switch kind := w.random.IntN(40); {
			case kind < 24:
				d.write(n, 1+w.random.Uint64N(1<<w.random.IntN(6)))
			case kind < 30:
				d.trim(n, 1+w.random.Uint64N(40))
			case kind < 34:
				d.set(n, 1<<60+w.random.Uint64N(2)) // content that comes back
			case kind < 36:
				d.bad[n] = true
			case kind < 38:
				clear(d.bad)
			case kind < 39:
				d.grow(d.size + 512*w.random.Uint64N(100))
			case w.random.IntN(3) == 0:
				d.volume += "x" // no list of changes reaches back
			}
		}
	}
}

// disturbed runs an operation, and sometimes lets the store fail or runs other steps at one of its calls.
func (w *world) disturbed(operation func() error) error {
	if w.depth > 0 {
		return operation()
	}
	var calls atomic.Int64
	at, kind, effect := w.random.Int64N(40), w.random.IntN(4), buckettest.Effect(w.random.IntN(3))
	pause, resume, done := make(chan struct{}), make(chan struct{}), make(chan error)
	w.bucket.SetFaults(func(buckettest.Call) buckettest.Fault {
		n := calls.Add(1)
		if kind == 0 && n >= at || kind == 1 && n == at {
			return buckettest.Fault{Err: bucket.ErrUnavailable, Effect: effect}
		}
		if kind == 2 && n == at {
			pause <- struct{}{}
			<-resume
		}
		return buckettest.Fault{}
	})
	defer w.bucket.SetFaults(nil)
	go func() { done <- operation() }() // this function waits for it
	select {
	case err := <-done:
		return err
	case <-pause:
	}
	outer := w.handles // the paused call may hold a lock of its handle's cache
	w.handles, w.depth = []*Series{w.newHandle(), w.newHandle()}, 1
	for range 1 + w.random.IntN(12) {
		w.step()
	}
	w.handles, w.depth = outer, 0
	close(resume)
	return <-done
}

func (w *world) tolerate(err error) {
	w.Helper()
	if err != nil && !errors.Is(err, bucket.ErrUnavailable) && !errors.Is(err, ErrConflict) && !errors.Is(err, ErrDamaged) {
		w.Fatal(err)
	}
}

func (w *world) backUp(s *Series) {
	w.serial++
	r := Request{Name: fmt.Sprint("p", w.serial)}
	w.snapshots[r.Name], w.suspect[r.Name] = map[string]*disk{}, w.unseen
	for _, name := range []string{"large", "small"} {
		if name == "large" || w.random.IntN(8) > 0 {
			d := w.disks[name].snapshot()
			w.snapshots[r.Name][name], r.Members = d, append(r.Members, d.source(name))
		}
	}
	if w.serial > 1 && w.random.IntN(6) == 0 {
		r = cutOff(r, w.random.Uint64N(3*index.SegmentSize))
	}
	write := func() error { _, err := s.Write(w.Context(), r); return err }
	var err error
	if w.serial == 1 {
		w.must(write())
	} else if err = w.disturbed(write); !errors.Is(err, context.Canceled) {
		w.tolerate(err)
	}
	w.logf("write %s: %v", r.Name, err)
	if _, deleted := w.stored[r.Name]; !deleted && err == nil {
		w.stored[r.Name] = true
	}
	if w.random.IntN(3) == 0 {
		w.bucket.Deliver()
	}
}

func (w *world) deleteSome(s *Series) {
	names := slices.DeleteFunc(w.pointNames(), func(string) bool { return w.random.IntN(2) == 0 })
	for _, name := range names {
		w.stored[name] = false
	}
	keep := time.Duration(w.random.IntN(2)) * day
	err := w.disturbed(func() error {
		if err := s.Delete(w.Context(), names...); err != nil {
			return err
		}
		_, err := s.Expire(w.Context(), keep)
		return err
	})
	w.logf("delete %v: %v", names, err)
	w.tolerate(err)
}

func (w *world) damage() {
	keys := w.keys([]string{"parts", "index"}[w.random.IntN(2)])
	if len(keys) == 0 {
		return
	}
	key := keys[w.random.IntN(len(keys))]
	change := []func([]byte) []byte{lose, func(b []byte) []byte { return b[:len(b)/2] }, func(b []byte) []byte {
		if len(b) > 0 {
			b[len(b)/3]++
		}
		return b
	}}[w.random.IntN(3)]
	w.bucket.Damage(key, change)
	w.bucket.Damage(strings.TrimSuffix(key, ".copy"), change) // so both copies, half of the time
	w.logf("damage %s", key)
	w.unseen = true
	w.damaged++
	for name := range w.snapshots {
		w.suspect[name] = true
	}
}

func (w *world) verifyAll(s *Series) {
	var report Report
	w.bucket.Deliver()
	damaged, serial, points := w.damaged, w.serial, w.pointNames()
	err := w.disturbed(func() (err error) { report, err = s.Verify(w.Context(), 1); return err })
	w.logf("verify: %v, %v", report.DamagedObjects, err)
	if w.tolerate(err); err != nil {
		return
	}
	for _, d := range report.Damage {
		if !w.suspect[d.Point] {
			w.Fatalf("false alarm: %+v", d)
		}
	}
	if damaged != w.damaged || serial != w.serial || len(points) == 0 {
		return
	}
	w.unseen = w.unseen && w.depth > 0 // a paused write may still add a point with damage
	for _, p := range w.state().Points {
		for _, m := range p.Members {
			var named block.Set
			if i := slices.IndexFunc(report.Damage, func(d Damage) bool { return d.Point == p.Name && d.Member == m.Name }); i >= 0 {
				named = report.Damage[i].Ranges
			}
			if missing := w.check(p, m); slices.Contains(points, p.Name) && !contains(named, missing) {
				w.Fatalf("%s/%s lacks %v, but Verify names %v", p.Name, m.Name, missing, named)
			}
		}
	}
}

// check restores a member, and returns what it lacks apart from the blocks that the source could not read.
func (w *world) check(p Point, m Member) block.Set {
	r, err := w.fresh().Open(w.Context(), p.Name, m.Name)
	w.must(err)
	want := w.snapshots[p.Name][m.Name]
	missing, err := restore(w.Context(), r, want)
	if err != nil {
		w.Fatalf("%s/%s: %v", p.Name, m.Name, err)
	}
	for _, e := range extentsOf(slices.Collect(maps.Keys(want.bad))) {
		missing = missing.Without(e)
	}
	if missing != nil && !w.suspect[p.Name] {
		w.Fatalf("%s/%s lacks %v", p.Name, m.Name, missing)
	}
	return missing
}

// checkOne restores a point, and checks its list of changes against another one.
func (w *world) checkOne() {
	points := w.state().Points
	for name, stored := range w.stored {
		if stored && !slices.ContainsFunc(points, func(p Point) bool { return p.Name == name && p.Deleted.IsZero() }) {
			w.Fatalf("point %s is gone", name)
		}
	}
	if len(points) == 0 {
		return
	}
	p, other := points[w.random.IntN(len(points))], points[w.random.IntN(len(points))]
	for _, m := range p.Members {
		w.check(p, m)
	}
	s := w.fresh()
	a, err1 := s.Open(w.Context(), p.Name, "large")
	b, err2 := s.Open(w.Context(), other.Name, "large")
	w.must(errors.Join(err1, err2))
	changed := changesOf(w.fixture, a, b)
	x, y := w.snapshots[p.Name]["large"], w.snapshots[other.Name]["large"]
	differing := slices.DeleteFunc(slices.AppendSeq(slices.Collect(maps.Keys(x.blocks)), maps.Keys(y.blocks)), func(n uint64) bool { return x.blocks[n] == y.blocks[n] })
	if want := extentsOf(differing).Within(block.Extent{Len: x.size}); !contains(changed, want) {
		w.Fatalf("from %s to %s: the changes are %v, want %v", other.Name, p.Name, changed, want)
	}
}

func changesOf(f *fixture, r, other *Reader) block.Set {
	f.Helper()
	changed, err := listAll(f.Context(), func(ctx context.Context, from uint64) (block.Set, uint64, error) { return r.Changed(ctx, other, from) })
	f.must(err)
	return changed
}

// finish checks all points, deletes them, and expects an empty bucket.
func (w *world) finish() {
	w.depth = 1
	w.checkOne()
	w.verifyAll(w.series)
	w.pass(1000 * day) // the clock may have gone back since a point was deleted
	w.remove(w.pointNames()...)
	wantEqual(w, "points", w.pointNames(), nil)
	w.pass(1000 * day)
	w.collect()
	w.collect() // the first one has dropped its plan
	wantEqual(w, "objects", append(w.keys("parts"), w.keys("index")...), nil)
}
