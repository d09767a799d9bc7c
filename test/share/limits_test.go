//go:build linux

package share

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestFUSEKeptWritesOfManyFilesAreBounded(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a, data := s.mount("a"), strings.Repeat("x", 1<<20)
	var files []*os.File
	for i := range 250 {
		files = append(files, a.open(fmt.Sprint(i), os.O_RDWR|os.O_CREATE))
		defer files[i].Close()
	}
	for _, f := range files {
		must(t, writeAt(f, data, 0))
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.info().PID))
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kib int
	_, errScan := fmt.Sscan(rest, &kib)
	if must(t, err, errScan); kib > 170<<10 {
		t.Errorf("the client uses %d MiB", kib>>10)
	}
}

func TestExtremeAttributes(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a, b := s.mount("a"), s.mount("b")
	var st unix.Stat_t
	for _, mode := range []uint32{0o1777, 0o4755, 0o2755, 0o7001, 0} {
		name := fmt.Sprint("mode", mode)
		a.write(name, "x")
		if must(t, unix.Chmod(a.path(name), mode), unix.Stat(b.path(name), &st)); st.Mode&0o7777 != mode {
			t.Errorf("chmod %o gave %o", mode, st.Mode)
		}
	}
	if must(t, unix.Mkdir(a.path("sticky"), 0o1700), unix.Stat(b.path("sticky"), &st)); st.Mode&0o7777 != 0o1700 {
		t.Errorf("mkdir gave %o", st.Mode)
	}
	for _, at := range []time.Time{time.Unix(0, 0), time.Unix(-86400, 5), time.Unix(1<<32+5, 999999999)} {
		name := fmt.Sprint("time", at.Unix())
		a.write(name, "x")
		if must(t, os.Chtimes(a.path(name), at, at), unix.Stat(b.path(name), &st)); !time.Unix(st.Mtim.Unix()).Equal(at) {
			t.Errorf("the time %v became %v", at, st.Mtim)
		}
	}
	for _, offset := range []int64{1 << 32, 1 << 50, math.MaxInt64 - 1<<20} {
		name, got := fmt.Sprint("size", offset), make([]byte, 3)
		f := a.open(name, os.O_RDWR|os.O_CREATE)
		must(t, unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: offset, Len: 3}), writeAt(f, "end", offset), f.Close())
		f = b.open(name, os.O_RDONLY)
		_, err := f.ReadAt(got, offset)
		if must(t, err, f.Close()); string(got) != "end" {
			t.Errorf("at %d: %q", offset, got)
		}
	}
}
