//go:build linux

package share

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// together repeats each step in a goroutine of its own. It aborts a mount that hangs.
func (c *client) together(span time.Duration, steps ...func() error) {
	c.t.Helper()
	end := time.Now().Add(span)
	patience := time.Minute
	if inGuest { // after a long wait Linux asks for a lock every 30 s, and each time only one waiter may get it
		patience += time.Duration(len(steps)) * 30 * time.Second
	}
	hang := time.AfterFunc(span+patience, func() {
		c.t.Error("the mount hangs\n", kernelStacks(c.t))
		_ = unix.Unmount(c.dir, unix.MNT_FORCE)
	})
	defer hang.Stop()
	var wg sync.WaitGroup
	for i, step := range steps {
		wg.Go(func() {
			for round := 0; time.Now().Before(end); round++ {
				if err := step(); err != nil {
					c.t.Errorf("step %d, round %d: %v", i, round, err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// A lock drops the cached pages, which waits for those that are being read or written.
func TestLocksWhileOthersUseTheFile(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a := s.mount("a")
	a.write("db", strings.Repeat("x", 1<<20))
	f := a.open("db", os.O_RDWR)
	defer f.Close()
	a.together(time.Second,
		func() error {
			return errors.Join(lock(f, unix.F_SETLKW, unix.F_WRLCK), lock(f, unix.F_SETLK, unix.F_UNLCK))
		},
		func() error { _, err := f.ReadAt(make([]byte, 1<<20), 0); return err },
		func() error { return writeAt(f, "y", 5000) })
}

func TestFUSEUnlockWritesMappedPages(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a := s.mount("a")
	a.write("mapped", "old")
	f := a.open("mapped", os.O_RDWR)
	defer f.Close()
	page, err := unix.Mmap(int(f.Fd()), 0, 3, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(page) //nolint:errcheck // it is mapped
	a.together(100*time.Millisecond, func() error {
		err := lock(f, unix.F_SETLKW, unix.F_WRLCK)
		copy(page, "new")
		return errors.Join(err, lock(f, unix.F_SETLK, unix.F_UNLCK))
	})
	expect(t, s.files+"/mapped", "new")
}

func TestFUSEMountEndsWhileAnUnlockWaitsForAPage(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	forced, killed := s.mount("forced"), s.mount("killed")
	pid := killed.info().PID
	ends := map[*client]func(){forced: forced.force, killed: func() { _ = unix.Kill(pid, unix.SIGKILL) }}
	files := map[*client]*os.File{}
	for c := range ends {
		name := strconv.Itoa(len(files))
		c.write(name, "content")
		files[c] = c.open(name, os.O_RDWR)
		defer files[c].Close()
		must(t, lock(files[c], unix.F_SETLK, unix.F_WRLCK))
	}
	s.stop()
	after := func(wait time.Duration, call func()) func() error {
		return func() error { time.Sleep(wait); call(); return nil }
	}
	for c, f := range files {
		c.together(100*time.Millisecond,
			after(0, func() { _ = unix.Fadvise(int(f.Fd()), 0, 7, unix.FADV_WILLNEED); time.Sleep(time.Second) }),
			after(200*time.Millisecond, func() { _ = lock(f, unix.F_SETLK, unix.F_UNLCK) }),
			after(400*time.Millisecond, ends[c]))
	}
}
