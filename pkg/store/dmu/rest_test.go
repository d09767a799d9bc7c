//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// restingStore returns a store whose watcher rests. It checks every 10 seconds then.
func restingStore(t *testing.T, o dmu.Options) *dmu.Store {
	t.Helper()
	dmu.SetWatchInterval(time.Second)
	dmu.SetTrimInterval(time.Hour)
	dmu.SetRestAfter(0)
	s := create(t, o)
	waittest.For(t, "the watcher rests", s.Resting)
	return s
}

// The first change after a rest does not rely on the watcher's last check.
func TestExtentDeletedDuringRest(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 64*mib)
	s := restingStore(t, o)
	must(t, os.Remove(o.Path))
	if err := s.Apply([]store.Op{writeOp(1, 0, random(4096))}); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("a write to a deleted extent: %v", err)
	}
	exitChild(t)
}

// A call ends the rest, so a call that is stuck is found as soon as ever.
func TestStuckDuringRest(t *testing.T) {
	if runInChild(t) {
		return
	}
	dmu.SetStuckAfter(1)
	s := restingStore(t, extent(t, 64*mib))
	if err := within(t, "the call that hangs", 6*time.Second, s.Hang); !errors.Is(err, store.ErrSuspended) {
		t.Errorf("it ended with %v", err)
	}
	exitChild(t)
}

// The thread that watches the reaper sleeps while there are no requests, and only then.
func TestReaperWatcherSleeps(t *testing.T) {
	if runInChild(t) {
		return
	}
	s := create(t, extent(t, 64*mib))
	thread := findThread(t, "cask-reaper2")
	runs := func() (n int64) {
		b, err := os.ReadFile(filepath.Join(thread, "schedstat"))
		must(t, err)
		_, err = fmt.Sscan(string(b), &n, &n, &n)
		must(t, err)
		return n
	}
	last, since := runs(), time.Now()
	waittest.For(t, "it sleeps for a second", func() bool {
		if n := runs(); n != last {
			last, since = n, time.Now()
		}
		return time.Since(since) > time.Second
	})
	mustApply(t, s, writeOp(1, 0, random(mib)))
	must(t, s.Uncache())
	waittest.For(t, "requests wake it", func() bool { return runs() != last })
	must(t, s.Close())
}

// findThread returns the directory of a thread in /proc.
func findThread(t *testing.T, name string) string {
	t.Helper()
	threads, err := filepath.Glob("/proc/self/task/*")
	must(t, err)
	for _, dir := range threads {
		if b, _ := os.ReadFile(filepath.Join(dir, "comm")); string(bytes.TrimSpace(b)) == name {
			return dir
		}
	}
	t.Fatalf("there is no thread %s; the I/O engine is %s", name, dmu.Engine())
	return ""
}
