//go:build linux

package share

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/waittest"
)

func TestTwoNodes(t *testing.T) {
	t.Parallel()
	s := newShare(t)
	a, b := s.mount("a"), s.mount("b")
	for name, test := range map[string]func(*testing.T, *client, *client){
		"close to open": testCloseToOpen, "appends": testAppends, "mmap": testMmap, "locks": testLocks,
		"owners": testOwners, "groups": testGroups, "listing": testListing,
	} {
		t.Run(name, func(t *testing.T) {
			a.t, b.t = t, t
			test(t, a, b)
		})
	}
	a.t, b.t = t, t
	a.unmount()
	b.unmount()
}

func testCloseToOpen(t *testing.T, a, b *client) {
	if _, err := os.Stat(b.path("text")); !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	for i := range 40 {
		text := strings.Repeat(fmt.Sprint(i%10), 1+i*7919%9000)
		if i%2 == 0 {
			a.write("text", text)
		} else {
			a.write("next", text)
			must(t, os.Rename(a.path("next"), a.path("text")))
		}
		expect(t, b.path("text"), text)
	}
}

func testAppends(t *testing.T, a, b *client) {
	files := []*os.File{a.open("log", os.O_WRONLY|os.O_CREATE|os.O_APPEND), b.open("log", os.O_WRONLY|os.O_APPEND)}
	want := ""
	for i := range 20 {
		f, line := files[i%2], fmt.Sprintln("line", i)
		must(t, lock(f, unix.F_SETLKW, unix.F_WRLCK))
		_, err := f.WriteString(line)
		must(t, err, lock(f, unix.F_SETLK, unix.F_UNLCK))
		want += line
	}
	must(t, files[0].Close(), files[1].Close())
	expect(t, a.path("log"), want)
}

func testMmap(t *testing.T, a, b *client) {
	a.write("mapped", strings.Repeat("\x00", 8192))
	var pages [2][]byte
	files := [2]*os.File{a.open("mapped", os.O_RDWR), b.open("mapped", os.O_RDWR)}
	for i, f := range files {
		var err error
		pages[i], err = unix.Mmap(int(f.Fd()), 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, err)
	}
	for i := range 10 {
		must(t, lock(files[i%2], unix.F_SETLKW, unix.F_WRLCK))
		pages[i%2][5000]++
		must(t, unix.Msync(pages[i%2], unix.MS_SYNC), lock(files[i%2], unix.F_SETLK, unix.F_UNLCK))
		if inGuest { // the kernel's client drops no mapped page when it takes a lock
			must(t, unix.Madvise(pages[i%2], unix.MADV_DONTNEED))
			_, err := os.ReadFile([]*client{b, a}[i%2].path("mapped"))
			must(t, err)
		}
	}
	must(t, unix.Munmap(pages[0]), unix.Munmap(pages[1]), files[0].Close(), files[1].Close())
	if text, err := os.ReadFile(a.path("mapped")); err != nil || text[5000] != 10 {
		t.Errorf("ten increments gave %d, %v", text[5000], err)
	}
}

func testLocks(t *testing.T, a, b *client) {
	x, y := a.open("locks", os.O_RDWR|os.O_CREATE), b.open("locks", os.O_RDWR)
	defer y.Close()
	set := func(f *os.File, command int, kind int16, start, length int64) error {
		return unix.FcntlFlock(f.Fd(), command, &unix.Flock_t{Type: kind, Start: start, Len: length})
	}
	refused := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, unix.EAGAIN) {
			t.Errorf("%s: %v", what, err)
		}
	}
	must(t, set(x, unix.F_SETLK, unix.F_WRLCK, 10, 90), set(x, unix.F_SETLK, unix.F_UNLCK, 40, 20), set(y, unix.F_SETLK, unix.F_WRLCK, 40, 20))
	refused("a locked byte", set(y, unix.F_SETLK, unix.F_RDLCK, 99, 0))
	found := unix.Flock_t{Type: unix.F_RDLCK, Start: 60}
	if must(t, unix.FcntlFlock(y.Fd(), unix.F_GETLK, &found)); found.Type != unix.F_WRLCK || found.Start != 60 || found.Len != 40 {
		t.Errorf("F_GETLK: %+v", found)
	}
	must(t, a.open("locks", os.O_RDONLY).Close(), set(y, unix.F_SETLK, unix.F_WRLCK, 0, 0), set(y, unix.F_SETLK, unix.F_UNLCK, 0, 0))

	must(t, unix.Flock(int(x.Fd()), unix.LOCK_SH), unix.Flock(int(y.Fd()), unix.LOCK_SH), unix.Flock(int(y.Fd()), unix.LOCK_UN), unix.Flock(int(x.Fd()), unix.LOCK_EX))
	refused("flock", unix.Flock(int(y.Fd()), unix.LOCK_SH|unix.LOCK_NB))
	if out, ok := try(t, exec.Command("flock", "--timeout=0.3", "--shared", b.path("locks"), "true")); ok {
		t.Errorf("flock(1) has got the lock: %s", out)
	}
	must(t, unix.Flock(int(x.Fd()), unix.LOCK_UN), set(x, unix.F_OFD_SETLK, unix.F_WRLCK, 0, 0)) // no place in a queue is left
	refused("a lock of a description", set(y, unix.F_SETLK, unix.F_RDLCK, 0, 1))
	must(t, x.Close())
	waittest.NoError(t, func() error { return set(y, unix.F_SETLK, unix.F_RDLCK, 0, 1) })
}

// Ganesha reads past the end of an owner with 4 or 8 digits.
func testOwners(t *testing.T, a, _ *client) {
	a.write("owned", "")
	for i := range 300 {
		uid, gid := []int{1000 + i, 10000000 + i, 7, 4294967294}[i%4], []int{-1, 2000 + i, 20000000 + i}[i%3]
		var st unix.Stat_t
		must(t, os.Chown(a.path("owned"), uid, gid), unix.Stat(a.path("owned"), &st), os.Chtimes(a.path("owned"), time.Unix(0x31313131, 0x31313131), time.Unix(0x31313131, 0x31313131)))
		if int(st.Uid) != uid || gid >= 0 && int(st.Gid) != gid {
			t.Fatalf("chown %d:%d gave %d:%d", uid, gid, st.Uid, st.Gid)
		}
	}
}

// testGroups is what fsGroup does: a setgid directory, and a supplementary group.
func testGroups(t *testing.T, a, b *client) {
	must(t, os.Mkdir(a.path("team"), 0o700), os.Chown(a.path("team"), 0, 2000), os.Chmod(a.path("team"), 0o770|os.ModeSetgid))
	as := func(c *client, uid uint32, groups []uint32, script string) bool {
		cmd := exec.Command("sh", "-ec", `cd "$0"; umask 007; `+script, c.dir)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid, Groups: groups}}
		out, ok := try(t, cmd)
		t.Log(out)
		return ok
	}
	if !as(a, 1000, []uint32{2000}, "mkdir team/d; echo one >team/d/f; ln -s f team/d/l; (umask 277; echo x >team/readonly)") ||
		!as(b, 1001, []uint32{2000}, "echo two >>team/d/f; mv team/d/f team/f") || as(b, 1002, nil, "cat team/f") || as(b, 1001, []uint32{2000}, "chmod 777 team/f") {
		t.Error("the group does not decide")
	}
	for name, mode := range map[string]uint32{"team/d": unix.S_IFDIR | 0o2770, "team/f": unix.S_IFREG | 0o660, "team/d/l": unix.S_IFLNK | 0o777} {
		var st unix.Stat_t
		if must(t, unix.Lstat(b.path(name), &st)); st.Uid != 1000 || st.Gid != 2000 || st.Mode != mode {
			t.Errorf("%s: %d:%d, mode %o", name, st.Uid, st.Gid, st.Mode)
		}
	}
}

func testListing(t *testing.T, a, b *client) {
	must(t, os.Mkdir(a.path("many"), 0o755))
	a.write("target", "")
	var want []string
	for i := range 200 {
		want = append(want, fmt.Sprintf("%03d \xff\n%s", i, strings.Repeat("n", 249)))
		must(t, os.Link(a.path("target"), a.path("many/"+want[i])))
	}
	entries, err := os.ReadDir(b.path("many"))
	if !slices.EqualFunc(entries, want, func(e os.DirEntry, name string) bool { return e.Name() == name }) {
		t.Errorf("%d of %d entries, %v", len(entries), len(want), err)
	}
	must(t, os.RemoveAll(b.path("many")))
}
