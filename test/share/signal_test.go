//go:build linux

package share

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/waittest"
)

// clearRestartFlag lets SIGWINCH end a wait for a lock. With SA_RESTART, which Go sets, the kernel repeats the call.
var clearRestartFlag = sync.OnceFunc(func() {
	const restart, maskSize = 0x10000000, 8
	var action struct{ handler, flags, restorer, mask uint64 }
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(unix.SIGWINCH), 0, uintptr(unsafe.Pointer(&action)), maskSize, 0, 0)
	action.flags &^= restart
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(unix.SIGWINCH), uintptr(unsafe.Pointer(&action)), 0, maskSize, 0, 0)
})

// interrupt sends signals to each call until it returns. It reports whether all have failed with EINTR.
func interrupt(calls ...func() error) bool {
	clearRestartFlag()
	var wg sync.WaitGroup
	errs := make([]error, len(calls))
	for i, call := range calls {
		wg.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			thread, done := unix.Gettid(), make(chan struct{})
			defer close(done)
			wg.Go(func() {
				for {
					select {
					case <-done:
						return
					case <-time.After(100 * time.Millisecond):
						_ = unix.Tgkill(os.Getpid(), thread, unix.SIGWINCH)
					}
				}
			})
			errs[i] = call()
		})
	}
	wg.Wait()
	return !slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, unix.EINTR) })
}

// pauseGanesha returns when no thread of it runs.
func (s *share) pauseGanesha() {
	pid := s.findGanesha()
	must(s.t, unix.Kill(pid, unix.SIGSTOP))
	waittest.For(s.t, "Ganesha has stopped", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		return !slices.ContainsFunc(threads, func(path string) bool {
			stat, _ := os.ReadFile(path)
			return !bytes.Contains(stat, []byte(") T "))
		})
	})
}

func TestFUSEInterruptedCallsLeaveNoLockAndNoLine(t *testing.T) {
	t.Parallel()
	for name, outage := range map[string]struct{ begin, end func(*share) }{
		"restart": {(*share).stop, (*share).start},
		"pause":   {(*share).pauseGanesha, func(s *share) { must(s.t, unix.Kill(s.findGanesha(), unix.SIGCONT)) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShare(t)
			a := s.mount("impatient")
			f, log, rival := a.open("f", os.O_RDWR|os.O_CREATE), a.open("log", os.O_WRONLY|os.O_CREATE|os.O_APPEND), s.mount("b").open("f", os.O_RDWR)
			defer f.Close()
			defer log.Close()
			defer rival.Close()
			onByte := func(f *os.File, at int64) error {
				return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: at, Len: 1})
			}
			must(t, onByte(f, 1))
			outage.begin(s)
			interrupted := interrupt(
				func() error { return unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK}) },
				func() error { _, err := unix.Write(int(log.Fd()), []byte("line\n")); return err })
			if outage.end(s); !interrupted {
				t.Fatal("a call has not failed with EINTR")
			}
			_, err := log.WriteString("line\n")
			must(t, err, writeAt(f, "x", 0), log.Sync())
			expect(t, s.files+"/log", "line\n")
			if err := errors.Join(onByte(rival, 0), onByte(rival, 2)); err != nil {
				t.Errorf("the lock that was interrupted is held: %v", err)
			}
			if err := onByte(rival, 1); !errors.Is(err, unix.EAGAIN) {
				t.Errorf("the lock from before: %v", err)
			}
		})
	}
}

func TestFUSERepeatedFsyncReportsLostWrites(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	f := s.mount("impatient").open("f", os.O_RDWR|os.O_CREATE)
	defer f.Close()
	waittest.For(t, "the server stops before the client's regular commit", func() bool {
		must(t, writeAt(f, "x", 0))
		s.stop()
		waited := interrupt(func() error { return unix.Fsync(int(f.Fd())) })
		if !waited {
			s.start()
		}
		return waited
	})
	must(t, os.Remove(s.files+"/f"))
	s.start()
	if f.Sync() == nil {
		t.Error("fsync has succeeded, and the write is lost")
	}
}

func TestFUSEInterruptedUpgradeLeavesASharedLock(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	f, rival := s.mount("impatient").open("f", os.O_RDWR|os.O_CREATE), s.mount("b").open("f", os.O_RDWR)
	defer f.Close()
	defer rival.Close()
	must(t, lock(f, unix.F_SETLK, unix.F_RDLCK))
	s.pauseGanesha()
	interrupted := interrupt(func() error { return unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK}) })
	if must(t, unix.Kill(s.findGanesha(), unix.SIGCONT)); !interrupted {
		t.Fatal("the call has not failed with EINTR")
	}
	must(t, writeAt(f, "x", 0)) // it waits for the interrupted call
	if err := lock(rival, unix.F_SETLK, unix.F_RDLCK); err != nil {
		t.Errorf("the lock that was interrupted is held: %v", err)
	}
	if err := lock(rival, unix.F_SETLK, unix.F_WRLCK); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("the lock from before: %v", err)
	}
}

// A close that has failed goes on in the background, and ends all locks of its process.
func TestFUSEFailedCloseKeepsALaterLock(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	f, rival := s.mount("impatient").open("f", os.O_RDWR|os.O_CREATE), s.mount("b").open("f", os.O_RDWR)
	defer f.Close()
	defer rival.Close()
	second, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	must(t, err, lock(f, unix.F_SETLK, unix.F_WRLCK), writeAt(f, "x", 0))
	s.pauseGanesha()
	pid := s.findGanesha()
	if err := unix.Close(second); !errors.Is(err, unix.EIO) {
		t.Errorf("close: %v", err)
	}
	time.AfterFunc(200*time.Millisecond, func() { _ = unix.Kill(pid, unix.SIGCONT) }) // it may have been replaced
	must(t, lock(f, unix.F_SETLK, unix.F_WRLCK), writeAt(f, "y", 0))
	if err := lock(rival, unix.F_SETLK, unix.F_WRLCK); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("another node's lock: %v", err)
	}
}
