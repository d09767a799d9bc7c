//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// scrub runs one scrub to its end and returns what was found.
func scrub(t *testing.T, s *dmu.Store) (block.Set, uint64) {
	t.Helper()
	before, err := s.Scrubbing()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.BeginScrub(); err != nil {
		t.Fatal(err)
	}
	var found block.Set
	var others uint64
	for range 6000 {
		st, err := s.Scrubbing()
		if err != nil {
			t.Fatal(err)
		}
		es, n, err := s.Rotten()
		if err != nil {
			t.Fatal(err)
		}
		found, others = found.With(es...), others+n
		if !st.Running && !st.Ended.IsZero() && st.Ended.After(before.Ended) || !st.Running && before.Ended.IsZero() && !st.Ended.IsZero() {
			return found, others
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("the scrub does not end")
	return nil, 0
}

// TestScrub: a scrub finds exactly the damaged blocks. To write them again repairs them: the
// next scrub finds nothing, even while the journal has the repairs. Nor does zdb.
func TestScrub(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 64*mib)
	o.Compression = "off"
	data := random(4 * mib)
	s := create(t, o)
	if err := s.Apply([]store.Op{writeOp(1, 0, data)}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	const bs = dmu.DefaultBlockSize
	var want block.Set
	rng := rand.New(rand.NewSource(1))
	for range 10 {
		off := uint64(rng.Intn(len(data)/bs)) * bs
		if !want.Overlaps(block.Extent{Off: off, Len: bs}) {
			rot(t, o.Path, data[off:][:bs])
		}
		want = want.With(block.Extent{Off: off, Len: bs})
	}
	s = open(t, o)
	found, others := scrub(t, s)
	if len(found) != len(want) || found.Bytes() != want.Bytes() || found.With(want...).Bytes() != want.Bytes() || others != 0 {
		t.Errorf("found %v and %d others, want %v", found, others, want)
	}
	for _, e := range want {
		if err := s.Apply([]store.Op{{Kind: store.Write, Extent: e, Data: data[e.Off:e.End()]}}); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(1100 * time.Millisecond) // the end of a scrub is known in seconds
	if found, others := scrub(t, s); len(found) > 0 || others > 0 {
		t.Errorf("after the repair: %v and %d others", found, others)
	}
	got := make([]byte, len(data))
	if err := s.ReadAt(got, 0); err != nil || !bytes.Equal(got, data) {
		t.Errorf("after the repair: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	zdb(t, o, "-bcc", o.Pool)
}

// TestPausedScrubGoesOn: a paused scrub continues, without an error.
func TestPausedScrubGoesOn(t *testing.T) {
	if runInChild(t) {
		return
	}
	s := create(t, extent(t, 256*mib))
	for i := range history.Seq(128) {
		mustApply(t, s, writeOp(i+1, uint64(i)*mib, random(mib)))
	}
	if err := s.Uncache(); err != nil {
		t.Fatal(err)
	}
	for range 50 { // the scrub may end before it is paused
		if err := s.BeginScrub(); err != nil {
			t.Fatalf("begin: %v", err)
		}
		if s.PauseScrub() != nil {
			continue
		}
		if st, err := s.Scrubbing(); err != nil || !st.Paused {
			t.Fatalf("paused: %+v, %v", st, err)
		}
		err := s.BeginScrub()
		if st, _ := s.Scrubbing(); err != nil || st.Paused {
			t.Fatalf("it does not go on: %v; %+v", err, st)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatal("no scrub could be paused")
}

// TestFoundElsewhere: damage that was found in one pool is never reported for another one,
// even if that has the same address in memory.
func TestFoundElsewhere(t *testing.T) {
	if runInChild(t) {
		return
	}
	rotten, sound := extent(t, 64*mib), extent(t, 64*mib)
	rotten.Compression = "off"
	data := random(mib)
	s := create(t, rotten)
	if err := s.Apply([]store.Op{writeOp(1, 0, data)}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	rot(t, rotten.Path, data[512<<10:][:dmu.DefaultBlockSize])
	if err := create(t, sound).Close(); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		s := open(t, rotten)
		if err := s.ReadAt(make([]byte, 4096), 512<<10); !errors.Is(err, store.ErrCorrupt) {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = open(t, sound)
		if found, others, err := s.Rotten(); err != nil || len(found) > 0 || others > 0 {
			t.Errorf("found %v and %d others, %v", found, others, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRottenIndirectBlock: below a damaged indirect block nothing can be read or changed, and
// each call says so. The rest of the volume works.
func TestRottenIndirectBlock(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 64*mib)
	data := random(2 * mib)
	s := create(t, o)
	if err := s.Apply([]store.Op{writeOp(1, 0, data)}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	spoilIndirect(t, o)
	s = open(t, o)
	p := make([]byte, 4096)
	bad, good := -1, -1
	for off := 0; off < len(data); off += 512 << 10 {
		err := s.ReadAt(p, uint64(off))
		if err == nil {
			good = off
		} else if errors.Is(err, store.ErrCorrupt) {
			bad = off
		} else {
			t.Fatal(err)
		}
	}
	if bad < 0 || good < 0 {
		t.Fatalf("unreadable: %d, readable: %d", bad, good)
	}
	whole := block.Extent{Len: uint64(len(data))}
	if es, err := s.Changed(0); err != nil || block.Set(es).Within(whole).Bytes() != whole.Len {
		t.Errorf("what changed: %v, %v, want all that was written", es, err)
	}
	var rotten *store.CorruptError
	err := s.Apply([]store.Op{writeOp(2, uint64(bad), data[bad:][:dmu.DefaultBlockSize])})
	if !errors.As(err, &rotten) || len(rotten.Blocks) > 0 || rotten.Done != 0 {
		t.Fatalf("write below it: %v", err)
	}
	unmap := store.Op{Kind: store.Unmap, Seq: 2, Extent: block.Extent{Off: uint64(bad) + 512, Len: 64 << 10}}
	if err := s.Apply([]store.Op{unmap}); !errors.As(err, &rotten) {
		t.Fatalf("unmap below it: %v", err)
	}
	if err := s.Apply([]store.Op{writeOp(2, uint64(good), random(8192))}); err != nil {
		t.Fatalf("write elsewhere: %v", err)
	}
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// spoilIndirect overwrites the first level-1 block of the volume's content. restore brings it
// back.
func spoilIndirect(t *testing.T, o dmu.Options) (restore func()) {
	t.Helper()
	return spoilSector(t, o, firstParentAt(t, o))
}

// firstParentAt returns where the extent has the volume's first indirect block of level 1.
func firstParentAt(t *testing.T, o dmu.Options) int64 {
	t.Helper()
	out := zdb(t, o, "-ddddd", o.Pool+"/vol", "1")
	for line := range bytes.Lines(out) {
		if f := bytes.Fields(line); len(f) >= 3 && string(f[1]) == "L1" {
			var vdev, off int64
			_, err := fmt.Sscanf(string(f[2]), "%d:%x:", &vdev, &off)
			must(t, err)
			return off + 4<<20
		}
	}
	t.Fatalf("no indirect block in:\n%s", out)
	return 0
}

// spoilSector overwrites a sector of the extent with random bytes.
func spoilSector(t *testing.T, o dmu.Options, at int64) (restore func()) {
	t.Helper()
	exchange := func(p []byte, how func(*os.File, []byte, int64) (int, error)) {
		file, err := os.OpenFile(o.Path, os.O_RDWR, 0)
		must(t, err)
		_, err = how(file, p, at)
		must(t, err, file.Close())
	}
	old := make([]byte, 512)
	exchange(old, (*os.File).ReadAt)
	exchange(random(512), (*os.File).WriteAt)
	return func() { exchange(old, (*os.File).WriteAt) }
}
