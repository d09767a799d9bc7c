//go:build caskzfs

package dmu_test

import (
	"bytes"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// repairRecords writes the content of es again, as a target does, and waits for the TXG.
func repairRecords(t *testing.T, s *dmu.Store, es block.Set, content []byte) {
	for _, e := range es {
		mustApply(t, s, writeOp(0, e.Off, content[e.Off:e.End()]))
	}
	must(t, s.Sync())
}

// A backup has read the snapshot, so the good content is in a dbuf of the snapshot.
func TestDeduplicatedRepairAfterSnapshotRead(t *testing.T) {
	for _, dedup := range []bool{false, true} {
		o := extent(t, mib)
		o.Deduplicate, o.BlockSize, o.NoJournal = dedup, dedupRecord, true
		s := create(t, o)
		content := slices.Concat(random(dedupRecord), make([]byte, mib-dedupRecord))
		fillAndReport(t, s, 0, content)
		mustApply(t, s, snapshotOp(2, "s"))
		must(t, s.ReadSnapshot(2, make([]byte, dedupRecord), 0))
		patchExtent(t, o.Path, random(4096), findInExtent(t, o.Path, content[:4096])...)

		found := scrubForDamage(t, s)
		if len(found) == 0 {
			t.Fatal("the scrub has found nothing")
		}
		repairRecords(t, s, found, content)
		must(t, s.Close())
		s = open(t, o)
		if err := s.ReadAt(make([]byte, dedupRecord), 0); err != nil {
			t.Errorf("deduplication %v, after the repair: %v", dedup, err)
		}
		must(t, s.Close())
	}
}

// The snapshot keeps the block with the bad sector in the table.
func TestDeduplicatedRepairOfBadSectorEnds(t *testing.T) {
	if runInChild(t) {
		return
	}
	for _, dedup := range []bool{false, true} {
		o := extent(t, mib)
		o.Deduplicate, o.BlockSize, o.NoJournal = dedup, dedupRecord, true
		s := create(t, o)
		content := slices.Concat(random(dedupRecord), make([]byte, mib-dedupRecord))
		fillAndReport(t, s, 0, content)
		mustApply(t, s, snapshotOp(2, "s"))
		badSector(t, o.Path, content[:4096], syscall.EIO)

		found, repairs := scrubForDamage(t, s), 0
		for ; len(found) > 0 && repairs < 10; repairs++ {
			repairRecords(t, s, found, content)
			var err error
			found, _, err = s.Rotten()
			must(t, err)
		}
		if repairs != 1 {
			t.Errorf("deduplication %v: after %d repairs %v is reported as damaged", dedup, repairs, found)
		}
		must(t, s.Uncache())
		checkContent(t, s, content)
		must(t, s.Close())
	}
}

// A replica calls Rotten once a second.
func TestScrubNamesAllRecordsOfSharedBlock(t *testing.T) {
	if runInChild(t) {
		return
	}
	const size = 512 * mib
	o := extent(t, size)
	deduplicate(&o)
	s := create(t, o)
	noise := random(2048)
	part := bytes.Repeat(slices.Concat(noise, make([]byte, dedupRecord-len(noise))), mib/dedupRecord)
	for off := uint64(0); off < size; off += mib {
		mustApply(t, s, writeOp(s.Info().Mark+1, off, part))
	}
	must(t, s.Close())
	patchExtent(t, o.Path, []byte("rotten"), findInExtent(t, o.Path, noise[100:200])...)
	s = open(t, o)
	must(t, s.BeginScrub())
	var found block.Set
	var others uint64
	for more := true; more; time.Sleep(time.Second) {
		st, err := s.Scrubbing()
		must(t, err)
		es, n, err := s.Rotten()
		must(t, err)
		found, others, more = found.With(es...), others+n, st.Running || len(es) > 0
	}
	if found.Bytes() != size {
		t.Errorf("the scrub names %d of %d damaged records, and %d blocks without a place", found.Bytes()/dedupRecord, size/dedupRecord, others)
	}
	must(t, s.Close())
}
