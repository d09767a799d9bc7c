package series

import (
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/pkg/block"
)

func TestDamagedPartIsNamedAndHealed(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"lost":      lose,
		"flipped":   flipMiddle,
		"header":    func(b []byte) []byte { b[9]++; return b },
		"truncated": func(b []byte) []byte { return b[:len(b)-1] },
		"extended":  func(b []byte) []byte { return append(b, 0) },
		"empty":     func(b []byte) []byte { return b[:0] },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, buckettest.Options{})
			d := newDisk(gib).write(0, 100)
			f.wantIntact("first", f.backUp("first", d))
			part := f.added("parts", func() { f.backUp("second", d.write(10, 3).write(50000, 1)) })[0]
			f.backUp("third", d.write(11, 1))
			f.bucket.Damage(part, damage)

			inThird := extentsOf([]uint64{10, 12, 50000})
			wantEqual(t, "missing", f.missing("third", d), inThird)
			report := f.verify(1)
			wantEqual(t, "objects", report.DamagedObjects, []string{part})
			want := []Damage{{"second", "data", 4 * BlockSize, extentsOf([]uint64{10, 11, 12, 50000})}, {"third", "data", 3 * BlockSize, inThird}}
			wantEqual(t, "damage", report.Damage, want)

			wantEqual(t, "bytes sent", f.write(d.request("fourth")).Stats.Changed, 3*BlockSize)
			f.wantIntact("fourth", d)
			wantEqual(t, "damage later", f.verify(1e-9).Damage, want)
			for _, p := range f.state().Points {
				wantEqual(t, p.Name+" is damaged", p.Damaged, p.Name == "second" || p.Name == "third")
			}
			f.remove("second", "third")
			wantEqual(t, "objects at last", f.verify(1).DamagedObjects, nil)
		})
	}
}

func TestIndexIsRepairedFromItsCopy(t *testing.T) {
	for which := range 2 {
		f := newFixture(t, buckettest.Options{})
		d := f.backUp("p", newDisk(mib).write(0, 10))
		f.bucket.Damage(f.keys("index")[which], flipMiddle)
		f.wantIntact("p", d)
		if report := f.verify(1); report.Repaired != 1 || report.Damage != nil {
			t.Errorf("%+v", report)
		}
		f.bucket.Damage(f.keys("index")[1-which], lose)
		f.wantIntact("p", d)
	}
}

func TestLostIndexIsNamedAndHealed(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(gib).write(0, 100)
	keys := f.added("index", func() { f.backUp("first", d) })
	f.backUp("second", d.write(0, 1).write(index.SegmentBlocks, 5))
	for _, key := range keys {
		f.bucket.Damage(key, lose)
	}
	unknown := block.Set{{Off: BlockSize, Len: index.SegmentSize - BlockSize}}
	wantEqual(t, "damage", f.verify(1e-9).Damage, []Damage{{"first", "data", gib, block.Set{{Len: gib}}}, {"second", "data", unknown.Bytes(), unknown}})
	f.wantError(f.open("first").ReadAt(t.Context(), make([]byte, 1), gib-1), block.ErrMedium)
	f.wantError(f.open("second").ReadAt(t.Context(), make([]byte, 1), 200*BlockSize), block.ErrMedium)
	f.series = f.cluster("a")
	wantEqual(t, "blocks sent", f.write(d.request("third")).Stats.Changed/BlockSize, 99)
	f.wantIntact("third", d)
}

func TestWriteHealsAnIndexThatItFindsDamaged(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(2*index.SegmentSize).write(0, 2)
	keys := f.added("index", func() { f.backUp("first", d) })
	f.backUp("second", d.write(index.SegmentBlocks, 1))
	for _, key := range keys {
		f.bucket.Damage(key, lose)
	}
	f.series = f.cluster("a")
	f.wantIntact("third", f.backUp("third", d.write(5, 3)))
}

func TestSharesCoverAllObjectsOnce(t *testing.T) {
	f := newFixture(t, buckettest.Options{PageSize: 5})
	f.series.tuning.partSize = 1
	f.backUp("p", newDisk(4*mib).write(0, 400))
	var mu sync.Mutex
	var read []string
	f.bucket.SetFaults(func(c buckettest.Call) buckettest.Fault {
		mu.Lock()
		defer mu.Unlock()
		if c.Verb == buckettest.Get && strings.Contains(c.Key, "parts") {
			read = append(read, c.Key)
		}
		return buckettest.Fault{}
	})
	for i := range 7 {
		f.series = f.cluster("a")
		wantEqual(t, "wrapped", f.verify(1.0/7).Wrapped, i == 6)
	}
	slices.Sort(read)
	wantEqual(t, "parts that were read", read, f.keys("parts"))

	lost := f.keys("parts")[3]
	f.bucket.Damage(lost, lose)
	wantEqual(t, "a missing part is found at once", f.verify(1e-9).DamagedObjects, []string{lost})
	for _, share := range []float64{0, -1, 1.1, math.NaN()} {
		_, err := f.series.Verify(t.Context(), share)
		f.wantError(err, ErrInvalid)
	}
}

func TestOutageAndShortListsAreNoDamage(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("p", newDisk(mib).write(0, 100))
	for _, directory := range []string{"index", "parts"} {
		r := f.open("p")
		r.objects = f.fresh().newObjects(r.objects.key)
		f.fail(buckettest.Get, directory, buckettest.Fault{Err: bucket.ErrUnavailable})
		_, verifyErr := f.series.Verify(t.Context(), 1)
		for _, err := range []error{verifyErr, r.ReadAt(t.Context(), make([]byte, 512), 0)} {
			if !errors.Is(err, bucket.ErrUnavailable) || errors.Is(err, ErrDamaged) || errors.Is(err, block.ErrMedium) {
				t.Errorf("%s: %v", directory, err)
			}
		}
		f.bucket.SetFaults(nil)
		missing, err := restore(t.Context(), r, d)
		f.must(err)
		wantEqual(t, "missing", missing, nil)
	}
	f.series = f.handle(shortLists{f.bucket, 1}, f.clusterKeys("a"))
	wantEqual(t, "damage", f.verify(1e-9).DamagedObjects, nil)
}

func TestExpiryDuringVerificationIsNoDamage(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("first", newDisk(mib).write(0, 10))
	f.backUp("second", d.write(0, 10))
	f.before(buckettest.List, "parts", func() { f.remove("first"); f.pass(8 * day); f.collect() })
	wantEqual(t, "damage", f.verify(1).DamagedObjects, nil)
}

func TestPartThatComesBackIsNoLongerDamaged(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.backUp("p", newDisk(mib).write(0, 10))
	for _, damaged := range []bool{true, false} {
		f.bucket.Damage(f.keys("parts")[0], flipMiddle)
		f.verify(1)
		wantEqual(t, "damaged", f.state().Points[0].Damaged, damaged)
	}
}
