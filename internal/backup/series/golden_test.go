package series

import (
	"flag"
	"io/fs"
	"os"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
)

var newGolden = flag.String("new-golden", "", "write a series of the present format into this directory")

// goldenDisks returns the snapshots of the golden series. Their content must never change.
func goldenDisks() (first, second, log *disk) {
	d := newDisk(index.DirectorySize + mib + 512)
	for i, n := range []uint64{0, 1, 2, index.SegmentBlocks, d.size / BlockSize} {
		d.set(n, 1<<50+uint64(i))
	}
	first = d.snapshot()
	d.set(1, 0)
	d.set(3, 1<<51)
	d.set(9, 1)
	d.bad[9] = true
	log = newDisk(mib)
	log.set(5, 1<<52)
	return first, d, log
}

func writeGolden(f *fixture, dir string) {
	first, second, log := goldenDisks()
	f.write(Request{Name: "first", Owner: "east", Members: []Source{first.source("data")}})
	_, err := f.series.TakeOver(f.Context(), Takeover{Owner: "west", Force: true})
	f.must(err)
	f.write(Request{Name: "second", Owner: "west", Notes: map[string]string{"a": "b"}, Members: []Source{second.source("data"), log.source("log")}})
	f.must(f.series.Delete(f.Context(), "first"))
	f.verify(0.25)
	f.download(dir)
}

// TestGoldenSeries opens what the first release of the format wrote. Never write testdata/v1 again.
func TestGoldenSeries(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	if *newGolden != "" {
		writeGolden(f, *newGolden)
		return
	}
	files := os.DirFS("testdata/v1")
	f.must(fs.WalkDir(files, "vol", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		f.must(err)
		return f.bucket.Put(t.Context(), path, data, bucket.PutOptions{})
	}))
	key, err := fs.ReadFile(files, "key.txt")
	f.must(err)
	f.private = string(key)

	first, second, log := goldenDisks()
	state := f.state()
	common, _ := state.Point(state.Handovers[0].Point)
	wantEqual(t, "state", []any{state.Owner.ID, state.Authentic, common.Name, common.Deleted.IsZero(), state.Points[1].Notes, string(common.Members[0].Claim)},
		[]any{"west", true, "first", false, "map[a:b]", `{"name":"data"}`})
	f.wantIntact("first", first)
	for name, want := range map[string]*disk{"data": second, "log": log} {
		r, err := f.fresh().Open(t.Context(), "second", name)
		f.must(err)
		missing, err := restore(t.Context(), r, want)
		f.must(err)
		wantEqual(t, "missing bytes", missing.Bytes(), uint64(len(want.bad))*BlockSize)
	}
	if report := f.verify(1); report.Objects != 6 || report.Damage != nil { // with the cluster's key
		t.Errorf("%+v", report)
	}

	f.series = f.fresh()
	r := second.write(9, 1).request("third")
	r.Owner = "west"
	wantEqual(t, "bytes sent", f.write(r).Stats.Changed, BlockSize)
	f.wantIntact("third", second)
}
