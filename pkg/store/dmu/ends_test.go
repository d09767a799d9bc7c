//go:build caskzfs

package dmu_test

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// within fails the test when call takes longer than it may.
func within(t *testing.T, what string, most time.Duration, call func() error) error {
	t.Helper()
	began, ended := time.Now(), make(chan error, 1)
	go func() { ended <- call() }()
	select {
	case err := <-ended:
		t.Logf("%s: %v after %v", what, err, time.Since(began))
		return err
	case <-time.After(most):
		t.Fatalf("%s: has not returned after %v", what, most)
		return nil
	}
}

// used is the processor time that this process has used.
func used(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// TestDataCannotBeWritten: when data cannot be written, but labels can, the store soon says so
// and why. It does not try again.
func TestDataCannotBeWritten(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault int
		want  error
	}{
		"full":  {dmu.FaultFull, store.ErrNoSpace},
		"quota": {dmu.FaultQuota, store.ErrNoSpace},
		"error": {dmu.FaultData, store.ErrIO},
	} {
		t.Run(name, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			s := create(t, extent(t, 64*mib))
			dmu.SetFaults(c.fault)
			err := within(t, "write and flush", 5*time.Second, func() error {
				return errors.Join(s.Apply([]store.Op{writeOp(1, 0, random(4096))}), s.Flush())
			})
			if !errors.Is(err, store.ErrSuspended) || !errors.Is(err, c.want) {
				t.Errorf("write and flush: %v, want store.ErrSuspended and %v", err, c.want)
			}
			if err := s.Err(); !errors.Is(err, c.want) {
				t.Errorf("the store says %v, want %v", err, c.want)
			}
			before, cpu := dmu.IOCounts().Writes, used(t)
			time.Sleep(time.Second)
			if n, cpu := dmu.IOCounts().Writes-before, used(t)-cpu; n > 0 || cpu > 200*time.Millisecond {
				t.Errorf("in the second after it: %d writes, %v of processor time", n, cpu)
			}
			if err := within(t, "close", 5*time.Second, s.Close); !errors.Is(err, c.want) {
				t.Errorf("close: %v, want %v", err, c.want)
			}
			exitChild(t)
		})
	}
}

// TestEndsWhileSuspended: the pool is suspended while an unmap holds a part of the volume.
// Each call returns, also those on that part.
func TestEndsWhileSuspended(t *testing.T) {
	if runInChild(t) {
		return
	}
	const size = 4 << 30
	s := create(t, extent(t, size))
	for i, off := range []uint64{0, size - 4096} {
		mustApply(t, s, writeOp(history.Seq(i+1), off, random(4096)))
	}
	mustApply(t, s, snapshotOp(3, "s"))
	dmu.SetFaults(dmu.FaultFull)
	for _, c := range []struct {
		what string
		call func() error
	}{
		{"unmap", func() error {
			return s.Apply([]store.Op{{Kind: store.Unmap, Seq: 4, Extent: block.Extent{Len: 3 << 30}}})
		}},
		{"read of what it holds", func() error { return s.ReadAt(make([]byte, 4096), 0) }},
		{"write", func() error { return s.Apply([]store.Op{writeOp(5, 0, random(4096))}) }},
		{"flush", s.Flush},
		{"list of changes", func() error { _, err := s.Changed(1); return err }},
		{"read of a snapshot", func() error { return s.ReadSnapshot(3, make([]byte, 4096), 0) }},
		{"close", s.Close},
	} {
		if err := within(t, c.what, 5*time.Second, c.call); !errors.Is(err, store.ErrSuspended) {
			t.Errorf("%s: %v, want store.ErrSuspended", c.what, err)
		}
	}
	exitChild(t)
}

// TestStuck: a call that waits for nothing is given up, and the store says so. A call is not
// stuck while the disk works: it may be slow.
func TestStuck(t *testing.T) {
	if runInChild(t) {
		return
	}
	dmu.SetStuckAfter(10)
	s := create(t, extent(t, 64*mib))
	hung := make(chan error, 1)
	go func() { hung <- s.Hang() }()
	for seq := history.Seq(1); seq <= 30; seq++ {
		mustApply(t, s, writeOp(seq, 0, random(4096)))
		if err := s.Flush(); err != nil {
			t.Fatalf("the disk works while a call hangs, but: %v", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	err := within(t, "the call that hangs", 20*time.Second, func() error { return <-hung })
	if !errors.Is(err, store.ErrSuspended) || s.Err() == nil {
		t.Errorf("it ended with %v, the store says %v", err, s.Err())
	}
	exitChild(t)
}
