//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// When ZFS suspends the pool, calls fail at once and do not hang.
func TestSuspended(t *testing.T) {
	if runInChild(t) {
		return
	}
	s := create(t, extent(t, 64*mib))
	if err := s.Apply([]store.Op{writeOp(1, 0, random(4096))}); err != nil {
		t.Fatal(err)
	}
	dmu.SetFaults(dmu.FaultWrites)
	began := time.Now()
	err := s.Apply([]store.Op{writeOp(2, 0, random(4096))})
	if err == nil {
		err = s.Flush()
	}
	if !errors.Is(err, store.ErrSuspended) {
		t.Fatalf("flush to a failing extent: %v, want store.ErrSuspended", err)
	}
	t.Logf("suspended after %v", time.Since(began))
	if err := s.Flush(); !errors.Is(err, store.ErrSuspended) {
		t.Fatalf("flush after it: %v", err)
	}
	if err := s.Apply([]store.Op{writeOp(3, 0, random(4096))}); !errors.Is(err, store.ErrSuspended) {
		t.Fatalf("apply after it: %v", err)
	}
	if err := s.Close(); !errors.Is(err, store.ErrSuspended) {
		t.Fatalf("close: %v", err)
	}
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("that took %v", took)
	}
	exitChild(t)
}

// Batches fail with the same error when the pool is suspended.
func TestSuspendedBatch(t *testing.T) {
	if runInChild(t) {
		return
	}
	s := create(t, extent(t, 64*mib))
	dmu.SetFaults(dmu.FaultWrites)
	var seq history.Seq
	var err error
	data, began := random(64<<10), time.Now()
	for err == nil && time.Since(began) < 30*time.Second {
		ops := make([]store.Op, 16)
		for i := range ops {
			seq++
			ops[i] = writeOp(seq, uint64(seq%1000)<<16, data)
		}
		err = s.Apply(ops)
	}
	if !errors.Is(err, store.ErrSuspended) {
		t.Fatalf("apply to a failing extent: %v after %d operations, want store.ErrSuspended", err, seq)
	}
	if err := s.Close(); !errors.Is(err, store.ErrSuspended) {
		t.Fatalf("close: %v", err)
	}
	exitChild(t)
}

// An extent that cannot be written when it is opened is an error at once, too. A replica may
// start on a full disk.
func TestSuspendedOpen(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 64*mib)
	s := create(t, o)
	if err := s.Apply([]store.Op{writeOp(1, 0, random(4096))}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	dmu.SetFaults(dmu.FaultFull)
	opened := make(chan error, 1)
	go func() {
		_, err := dmu.Open(o)
		opened <- err
	}()
	select {
	case err := <-opened:
		if !errors.Is(err, store.ErrSuspended) || !errors.Is(err, store.ErrNoSpace) || !strings.Contains(err.Error(), o.Path) {
			t.Fatalf("open of a failing extent: %v, want store.ErrSuspended, store.ErrNoSpace and the extent's name", err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("open of a failing extent hangs")
	}
	if _, err := dmu.Open(o); !errors.Is(err, store.ErrInUse) {
		t.Fatalf("open after it: %v, want store.ErrInUse: ZFS still has the extent", err)
	}
	exitChild(t)
}

// A full file system suspends the pool, and the error names the reason.
func TestFileSystemFull(t *testing.T) {
	if runInChild(t) {
		return
	}
	s := create(t, extent(t, 64*mib))
	dmu.SetFaults(dmu.FaultFull)
	err := s.Apply([]store.Op{writeOp(1, 0, random(4096))})
	if err == nil {
		err = s.Flush()
	}
	if !errors.Is(err, store.ErrSuspended) || !errors.Is(err, store.ErrNoSpace) {
		t.Fatalf("flush to a full file system: %v, want store.ErrSuspended and store.ErrNoSpace", err)
	}
	exitChild(t)
}

// When an open extent is deleted or cut off, the store soon ends.
func TestExtentLost(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lose func(path string) error
		want error
	}{
		"deleted": {os.Remove, store.ErrNotFound},
		"cut off": {func(path string) error { return os.Truncate(path, 32*mib) }, store.ErrTruncated},
	} {
		t.Run(name, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			o := extent(t, 64*mib)
			s := create(t, o)
			if err := c.lose(o.Path); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			var err error
			for seq := history.Seq(1); err == nil && time.Since(began) < 5*time.Second; seq++ {
				err = s.Apply([]store.Op{writeOp(seq, 0, random(4096))})
			}
			if !errors.Is(err, c.want) {
				t.Fatalf("apply: %v, want %v", err, c.want)
			}
			if err := s.Flush(); !errors.Is(err, c.want) {
				t.Fatalf("flush: %v, want %v", err, c.want)
			}
			if err := s.Close(); !errors.Is(err, c.want) {
				t.Fatalf("close: %v, want %v", err, c.want)
			}
		})
	}
}

// A call that finds the pool suspended before the watcher has looked names the reason, too.
func TestCutOffUnseen(t *testing.T) {
	if runInChild(t) {
		return
	}
	dmu.SetWatchInterval(3 * time.Second)
	o := extent(t, 64*mib)
	s := create(t, o)
	if err := os.Truncate(o.Path, 32*mib); err != nil {
		t.Fatal(err)
	}
	err := s.SetMeta(nil) // a TXG, which writes the labels, too
	for seq := history.Seq(1); err == nil; seq++ {
		err = s.Apply([]store.Op{writeOp(seq, 0, random(4096))})
	}
	if !errors.Is(err, store.ErrTruncated) {
		t.Errorf("apply: %v, want store.ErrTruncated", err)
	}
	if err := s.Close(); !errors.Is(err, store.ErrTruncated) {
		t.Errorf("close: %v, want store.ErrTruncated", err)
	}
}

// ZFS writes a lot before the watcher looks. It does not give an extent that was cut off its
// length back, which would hide the hole.
func TestCutOffStaysShort(t *testing.T) {
	if runInChild(t) {
		return
	}
	dmu.SetWatchInterval(2 * time.Second)
	o := extent(t, 64*mib)
	s := create(t, o)
	made, err := os.Stat(o.Path)
	if err == nil {
		err = os.Truncate(o.Path, 32*mib)
	}
	for seq := history.Seq(1); err == nil && seq < 1000; seq++ { // a TXG for each
		err = s.Apply([]store.Op{snapshotOp(seq, fmt.Sprint(seq))})
	}
	if !errors.Is(err, store.ErrTruncated) {
		t.Errorf("%v, want store.ErrTruncated", err)
	}
	if st, err := os.Stat(o.Path); err != nil || st.Size() >= made.Size() {
		t.Errorf("the extent has all its %d bytes again (%v)", st.Size(), err)
	}
}

// A failed flush of the extent is an error until the store is opened again.
func TestFlushErrorSticks(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 64*mib)
	s := create(t, o)
	if err := s.Apply([]store.Op{writeOp(1, 0, random(4096))}); err != nil {
		t.Fatal(err)
	}
	dmu.SetFaults(dmu.FaultFlushes)
	if err := s.Flush(); !errors.Is(err, store.ErrIO) {
		t.Fatalf("flush to a failing extent: %v, want store.ErrIO", err)
	}
	dmu.SetFaults(0)
	if err := s.Flush(); !errors.Is(err, store.ErrIO) {
		t.Fatalf("flush after it: %v, want store.ErrIO", err)
	}
	if err := s.Close(); !errors.Is(err, store.ErrIO) {
		t.Fatalf("close: %v, want store.ErrIO", err)
	}
	s = open(t, o)
	if err := s.Flush(); err != nil {
		t.Fatalf("flush after opening again: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// forbid has a system call fail in all threads, as the seccomp profile of a container does.
func forbid(t *testing.T, call uint32) {
	t.Helper()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program))); err != nil || errno != 0 {
		t.Fatal(err, errno)
	}
}

// Everything works under a seccomp profile that forbids the faster engines.
func TestEngines(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		forbidden []uint32
		want      string
	}{
		"aio":     {[]uint32{unix.SYS_IO_URING_SETUP}, "aio, because io_uring fails"},
		"refused": {[]uint32{unix.SYS_IO_URING_SETUP, unix.SYS_IO_SUBMIT}, "aio"},
		"threads": {[]uint32{unix.SYS_IO_URING_SETUP, unix.SYS_IO_SETUP}, "threads, because aio fails"},
	} {
		t.Run(name, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			for _, call := range c.forbidden {
				forbid(t, call)
			}
			worksWith(t, c.want)
		})
	}
}

func worksWith(t *testing.T, engine string) {
	o := extent(t, 64*mib)
	s := create(t, o)
	if !strings.Contains(s.Describe(), engine) {
		t.Errorf("%s: want %s", s.Describe(), engine)
	}
	data := random(mib)
	for i := range history.Seq(64) {
		if err := s.Apply([]store.Op{writeOp(i+1, uint64(i)*mib, data)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, o)
	got := make([]byte, mib)
	for i := range uint64(64) {
		if err := s.ReadAt(got, i*mib); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("read of %d: %v", i*mib, err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// Linux counts a thread in io_uring_enter as waiting for a disk, once it has submitted a
// request. An idle store would fill a processor with iowait.
func TestIdleIsNoIOWait(t *testing.T) {
	if runInChild(t) {
		return
	}
	s := create(t, extent(t, 64*mib))
	entered := func() (n int) {
		threads, err := filepath.Glob("/proc/self/task/*")
		must(t, err)
		for _, dir := range threads {
			name, _ := os.ReadFile(dir + "/comm") // the kernel's workers seem to be in the call, too
			call, _ := os.ReadFile(dir + "/syscall")
			if !bytes.HasPrefix(name, []byte("iou-")) && bytes.HasPrefix(call, fmt.Append(nil, unix.SYS_IO_URING_ENTER, " ")) {
				n++
			}
		}
		return n
	}
	for tries := 0; entered() > 0; tries++ {
		if tries == 200 {
			t.Fatal("a thread waits in io_uring_enter")
		}
		time.Sleep(10 * time.Millisecond)
	}
	must(t, s.Close())
}

// The process stays within Options.Memory.
func TestMemoryBound(t *testing.T) {
	if runInChild(t) {
		return
	}
	const step = 256 << 10
	span := chooseSize(768, 1200) * mib // at least twice the memory
	o := extent(t, uint64(span))
	o.Memory = 384 * mib
	s := create(t, o)
	rng, data := rand.New(rand.NewSource(1)), random(step)
	began := time.Now()
	for off := uint64(0); off < uint64(span); off += step {
		if err := s.Apply([]store.Op{writeOp(history.Seq(off+1), off, data)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	wrote := time.Since(began)
	began = time.Now()
	for range 4000 {
		if err := s.ReadAt(data[:64<<10], uint64(rng.Intn(span-64<<10))); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("wrote %d MiB in %v, read 250 MiB in %v, %s", span/mib, wrote, time.Since(began), peak(t, o.Memory))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// An idle store needs little memory. Afterwards it works as before.
func TestIdleGivesMemoryBack(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 256*mib)
	o.Idle = 6 * time.Second // longer than a transaction group is open
	s := create(t, o)
	for off := uint64(0); off < 256*mib; off += mib {
		if err := s.Apply([]store.Op{writeOp(history.Seq(off/mib+1), off, random(mib))}); err != nil {
			t.Fatal(err)
		}
	}
	busy, idle := resident(t), uint64(0)
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		_, errSpace := s.Space() // as the metrics and the scrubs of a replica do
		_, errScrub := s.Scrubbing()
		must(t, errSpace, errScrub)
		if idle = resident(t); idle < busy*2/3 {
			break
		}
	}
	t.Logf("resident: %d MiB after writing, %d MiB when idle", busy/mib, idle/mib)
	if idle >= busy*2/3 {
		t.Error("an idle store keeps its memory")
	}
	if err := s.ReadAt(make([]byte, mib), 5*mib); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// resident is the resident memory of this process, in bytes.
func resident(t *testing.T) uint64 {
	t.Helper()
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Fatal(err)
	}
	var size, pages uint64
	if _, err := fmt.Sscan(string(b), &size, &pages); err != nil {
		t.Fatal(err)
	}
	return pages * uint64(os.Getpagesize())
}

// peak is the largest resident memory that the process ever had.
func peak(t *testing.T, limit uint64) string {
	t.Helper()
	b, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	var kib uint64
	for line := range strings.Lines(string(b)) {
		if _, err := fmt.Sscanf(line, "VmHWM: %d kB", &kib); err == nil {
			break
		}
	}
	if kib == 0 || kib<<10 > limit {
		t.Errorf("peak RSS is %d MiB, more than %d", kib>>10, limit/mib)
	}
	return fmt.Sprintf("peak RSS %d MiB", kib>>10)
}
