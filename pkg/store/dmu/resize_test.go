//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"math/rand"
	"os"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// The extent grows while the store is in use, and the store uses the new space.
func TestGrow(t *testing.T) {
	if runInChild(t) {
		return
	}
	const old, size, most = 32 * mib, 160 * mib, 512 * mib
	o := extent(t, old)
	if err := os.Truncate(o.Path, 3*old); err != nil { // smaller than the volume will be
		t.Fatal(err)
	}
	s := create(t, o)
	if err := os.Truncate(o.Path, most); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second one changes nothing
		if err := s.Grow(); err != nil {
			t.Fatal(err)
		}
	}
	data := random(mib)
	mustApply(t, s, store.Op{Kind: store.Resize, Seq: 1, Extent: block.Extent{Off: old, Len: size - old}})
	for i := range history.Seq(size / mib) {
		mustApply(t, s, writeOp(i+2, uint64(i)*mib, data))
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, o)
	got := make([]byte, mib)
	for i := range uint64(size / mib) {
		if err := s.ReadAt(got, i*mib); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("read of %d: %v", i*mib, err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if out := zdb(t, o, "-bcc", o.Pool); !bytes.Contains(out, []byte("No leaks")) {
		t.Errorf("zdb -bcc: %s", out)
	}
	if err := os.Truncate(o.Path, 3*old); err != nil {
		t.Fatal(err)
	}
	if _, err := dmu.Open(o); !errors.Is(err, store.ErrTruncated) {
		t.Errorf("open of an extent cut to its size before: %v, want store.ErrTruncated", err)
	}
}

// ZFS stops all I/O to grow a pool, and waits for what is under way. A read that has got its
// indirect block must not wait for that with the answers of other reads in its hands.
func TestGrowBesideReads(t *testing.T) {
	t.Parallel()
	for name, memory := range map[string]uint64{"small cache": dmu.DefaultMemory, "large cache": 2 * dmu.DefaultMemory} {
		t.Run(name, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			const groups, apart = 1024, 512 << 10
			o := extent(t, groups*apart)
			o.Memory = memory
			s, data := create(t, o), random(8192)
			for i := range uint64(groups) {
				mustApply(t, s, writeOp(history.Seq(i+1), i*apart, data))
			}
			end := readers(t, 16, func(rng *rand.Rand) error { return s.ReadAt(make([]byte, 4096), uint64(rng.Intn(groups))*apart) })
			for range 20 {
				must(t, s.Uncache(), within(t, "grow", time.Minute, s.Grow))
			}
			end()
			must(t, s.Close())
		})
	}
}

// Grow fails on a suspended pool, and does not hang.
func TestGrowSuspended(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 64*mib)
	s := create(t, o)
	mustApply(t, s, writeOp(1, 0, random(4096)))
	if err := os.Truncate(o.Path, 1024*mib); err != nil {
		t.Fatal(err)
	}
	dmu.SetFaults(dmu.FaultWrites)
	if err := s.Grow(); !errors.Is(err, store.ErrSuspended) {
		t.Fatalf("grow of a failing extent: %v, want store.ErrSuspended", err)
	}
}
