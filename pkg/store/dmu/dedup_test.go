//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

const dedupRecord = 64 << 10

func deduplicate(o *dmu.Options) { o.Deduplicate, o.BlockSize = true, dedupRecord }

func TestDeduplicatedConformance(t *testing.T) {
	if runInChild(t) {
		return
	}
	runRandomConformance(t, deduplicate)
}

// fillAndReport writes content from off on, and reports when it is in the pool.
func fillAndReport(t *testing.T, s *dmu.Store, off uint64, content []byte) store.Report {
	for part := range slices.Chunk(content, mib) {
		mustApply(t, s, writeOp(s.Info().Mark+1, off, part))
		off += uint64(len(part))
	}
	must(t, s.Uncache())
	r, err := s.Report()
	must(t, err)
	return r
}

func TestSavings(t *testing.T) {
	var half []byte // of each record is zeroes, and more
	for noise := range slices.Chunk(random(4*mib/dedupRecord*(24<<10)), 24<<10) {
		half = append(append(half, noise...), make([]byte, dedupRecord-len(noise))...)
	}
	const packed = 4 * mib / dedupRecord * (28 << 10)
	for _, dedup := range []bool{false, true} {
		o := extent(t, 64*mib)
		o.Deduplicate, o.BlockSize = dedup, dedupRecord
		must(t, create(t, o).Close())
		o.Deduplicate = false // the extent knows
		s := open(t, o)
		got := fillAndReport(t, s, 8*mib, bytes.Repeat(half, 4))
		want := store.Report{Data: 16 * mib, Compressed: 16*mib - 4*packed}
		if dedup {
			want.Deduplicated = 3 * packed
		}
		pointers := want.Compressed - got.Compressed
		if got.Compressed += pointers; got != want || pointers > 64<<10 || s.Journaled() == dedup {
			t.Errorf("deduplication %v: %+v and %d bytes of pointers, want %+v", dedup, got, pointers, want)
		}
		must(t, s.Close())
	}
}

func TestDeduplicationTableIsBounded(t *testing.T) {
	if runInChild(t) {
		return
	}
	dmu.SetTableShare(dmu.DefaultMemory / (16 << 10))
	o := extent(t, 64*mib)
	deduplicate(&o)
	s := create(t, o)
	known, late := random(16*mib), random(4*mib)
	if r := fillAndReport(t, s, 0, known); !r.TableFull {
		t.Fatalf("the table is not full: %+v", r)
	}
	content := slices.Concat(known, late, late, known[:mib], make([]byte, 39*mib))
	if r := fillAndReport(t, s, 16*mib, content[16*mib:25*mib]); r.Deduplicated != mib {
		t.Errorf("%+v; only the known MiB is to be deduplicated", r)
	}
	checkContent(t, s, content)
	must(t, s.Close())
	if out := zdb(t, o, "-bcc", o.Pool); !bytes.Contains(out, []byte("No leaks")) {
		t.Errorf("zdb -bcc: %s", out)
	}
}

// scrubForDamage returns what a whole scrub finds.
func scrubForDamage(t *testing.T, s *dmu.Store) block.Set {
	must(t, s.BeginScrub())
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		st, err := s.Scrubbing()
		must(t, err, s.Sync())
		if !st.Running {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the scrub does not end: %+v", st)
		}
	}
	found, others, err := s.Rotten()
	if must(t, err); others != 0 {
		t.Errorf("%d damaged blocks have no place", others)
	}
	return found
}

// One damaged block is several records. ZFS still has its good content in memory.
func TestDeduplicatedDamageIsRepaired(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, mib)
	deduplicate(&o)
	s := create(t, o)
	shared := random(dedupRecord)
	content := slices.Concat(shared, random(dedupRecord + 1)[1:], shared, shared, make([]byte, mib-4*dedupRecord))
	fillAndReport(t, s, 0, content)
	checkContent(t, s, content)
	patchExtent(t, o.Path, random(4096), findInExtent(t, o.Path, shared[:4096])...)

	want := block.SetOf(block.Extent{Len: dedupRecord}, block.Extent{Off: 2 * dedupRecord, Len: 2 * dedupRecord})
	if found := scrubForDamage(t, s); !slices.Equal(found, want) {
		t.Fatalf("the scrub has found %v, want %v", found, want)
	}
	for _, e := range want {
		mustApply(t, s, writeOp(s.Info().Mark+1, e.Off, content[e.Off:e.End()]))
	}
	must(t, s.Close())
	s = open(t, o)
	checkContent(t, s, content)
	if found := scrubForDamage(t, s); len(found) > 0 {
		t.Errorf("after the repair: %v", found)
	}
	must(t, s.Close())
}

func TestDeduplicationNeedsLargeRecords(t *testing.T) {
	o := extent(t, mib)
	o.Deduplicate = true
	if _, err := dmu.Create(o); !errors.Is(err, block.ErrRange) {
		t.Error(err)
	}
}
