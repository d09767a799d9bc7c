//go:build linux

package share

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/waittest"
)

func TestLocksOutlastAStallInTheGracePeriod(t *testing.T) {
	long(t)
	t.Parallel()
	s, w := newShare(t), new(wire)
	a, files := s.mountOver(w, "a"), make([]*os.File, 200)
	for i := range files {
		files[i] = a.open(fmt.Sprint(i), os.O_RDWR|os.O_CREATE)
		defer files[i].Close()
		must(t, lock(files[i], unix.F_SETLK, unix.F_WRLCK))
	}
	w.deaf.Store(true)
	s.killGanesha()
	time.Sleep(3 * time.Second)
	s.freeze(freeze)
	w.deaf.Store(false)
	time.Sleep(30 * time.Second)
	s.freeze(thaw)
	for _, f := range files {
		must(t, writeAt(f, "x", 0))
	}
}

// A frozen file system can be read. So a lease stops the server in an open, as an inode does that is not cached.
func TestLocksOutlastAStallInAReclaim(t *testing.T) {
	long(t)
	t.Parallel()
	s := newShare(t)
	f := s.mount("a").open("f", os.O_RDWR|os.O_CREATE)
	defer f.Close()
	must(t, lock(f, unix.F_SETLK, unix.F_WRLCK))
	s.stop()
	leased, err := os.Open(s.files + "/f")
	must(t, err)
	defer leased.Close()
	waittest.NoError(t, func() error { _, err := unix.FcntlInt(leased.Fd(), unix.F_SETLEASE, unix.F_RDLCK); return err })
	s.start()
	waittest.For(t, "the server opens the file", func() bool {
		lease, _ := unix.FcntlInt(leased.Fd(), unix.F_GETLEASE, 0)
		return lease == unix.F_UNLCK
	})
	s.freeze(freeze)
	time.Sleep(30 * time.Second)
	s.freeze(thaw)
	time.Sleep(time.Second)
	must(t, leased.Close(), writeAt(f, "x", 0), f.Sync())
}

// Ganesha's grace period begins before it answers. On a busy node it can get almost no CPU meanwhile.
func TestLocksOutlastASlowStart(t *testing.T) {
	long(t)
	t.Parallel()
	s := newShare(t)
	f := s.mount("a").open("f", os.O_RDWR|os.O_CREATE)
	defer f.Close()
	must(t, lock(f, unix.F_SETLK, unix.F_WRLCK))
	starts, killed := s.countInLog("Now IN GRACE"), s.findGanesha()
	s.killGanesha()
	pid := killed
	for end := time.Now().Add(waittest.Patience); pid == killed && time.Now().Before(end); {
		pid = s.findGanesha()
	}
	must(t, unix.Kill(pid, unix.SIGSTOP))
	for end := time.Now().Add(waittest.Patience); s.countInLog("Now IN GRACE") == starts && time.Now().Before(end); time.Sleep(time.Millisecond) {
		_ = unix.Kill(pid, unix.SIGCONT) // it may have been replaced
		time.Sleep(time.Millisecond)
		_ = unix.Kill(pid, unix.SIGSTOP)
	}
	time.Sleep(25 * time.Second)
	_ = unix.Kill(pid, unix.SIGCONT)
	time.Sleep(time.Second)
	must(t, writeAt(f, "x", 0), f.Sync())
}

func TestLocksOutlastAStallOfABusyShare(t *testing.T) {
	long(t)
	t.Parallel()
	s := newShare(t)
	held, rival := s.mount("idle").open("f", os.O_RDWR|os.O_CREATE), s.mount("rival").open("f", os.O_RDWR)
	defer held.Close()
	defer rival.Close()
	must(t, lock(held, unix.F_SETLK, unix.F_WRLCK))
	var files []*os.File
	for _, name := range []string{"a", "b", "c"} {
		c := s.mount(name)
		for i := range 32 {
			files = append(files, c.open(fmt.Sprint(name, i), os.O_RDWR|os.O_CREATE))
		}
	}
	var wg sync.WaitGroup
	var over atomic.Bool
	wg.Go(func() {
		for ; !over.Load(); time.Sleep(5 * time.Millisecond) {
			if err := lock(rival, unix.F_SETLK, unix.F_WRLCK); !errors.Is(err, unix.EAGAIN) {
				t.Errorf("another node's lock: %v", err)
				return
			}
		}
	})
	s.freeze(freeze)
	for _, f := range files {
		wg.Go(func() {
			if err := errors.Join(writeAt(f, "x", 0), f.Close()); err != nil {
				t.Error(err)
			}
		})
	}
	time.Sleep(30 * time.Second)
	s.freeze(thaw)
	over.Store(true)
	wg.Wait()
	must(t, writeAt(held, "x", 0))
}

// A server whose threads all wait for the disk renews no lease, and would give locks away afterwards.
func TestSilentServerEndsWithinTheLease(t *testing.T) {
	long(t)
	t.Parallel()
	s := newShare(t)
	f := s.mount("a").open("f", os.O_RDWR|os.O_CREATE)
	defer f.Close()
	pid := s.findGanesha()
	must(t, lock(f, unix.F_SETLK, unix.F_WRLCK), unix.Kill(pid, unix.SIGSTOP))
	time.Sleep(10 * time.Second)
	if s.findGanesha() == pid {
		t.Error("the server is still there")
	}
	must(t, writeAt(f, "x", 0))
}
