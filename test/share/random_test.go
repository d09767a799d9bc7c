//go:build linux

package share

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// player does random operations in a directory. Two with the same seed must see the same.
type player struct {
	*rand.Rand
	dir   string
	files [4]*os.File
}

func (p *player) name() string {
	return filepath.Join(p.dir, []string{"", "", "d1", "d2"}[p.IntN(4)], []string{"a", "b", "c", "d1", "d2"}[p.IntN(5)])
}

func (p *player) size() int64 { return 1 + p.Int64N([]int64{10, 5000, 200_000, 2_500_000}[p.IntN(4)]) }

// step returns what it did, and what it saw.
func (p *player) step() (what string, result any, err error) {
	a, b, slot, offset, size := p.name(), p.name(), p.IntN(len(p.files)), p.size()-1, p.size()
	f, kind := p.files[slot], p.IntN(20)
	what = strings.ReplaceAll(fmt.Sprintln("operation", kind, a, b, "file", slot, offset, size), p.dir, "")
	switch {
	case kind >= 9 && f == nil, kind == 9:
		flags := []int{0, os.O_CREATE, os.O_CREATE, os.O_CREATE | os.O_EXCL, os.O_TRUNC, os.O_CREATE | os.O_APPEND}[p.IntN(6)]
		if f != nil {
			err = f.Close()
		}
		var errOpen error
		p.files[slot], errOpen = os.OpenFile(a, flags|os.O_RDWR|unix.O_NOFOLLOW, 0o640)
		return fmt.Sprint(what, " open ", flags), nil, errors.Join(err, errOpen)
	case kind >= 9:
		result, err = p.onFile(kind, f, offset, size)
		return what, result, err
	}
	result, err = p.onName(kind, a, b, size)
	return what, result, err
}

func (p *player) onName(kind int, a, b string, size int64) (any, error) {
	switch kind {
	case 0:
		return nil, unix.Mkdir(a, 0o750)
	case 1:
		if len(describe(a, false)) > 1 { // a share's directory is not empty while a removed file in it is open
			return nil, unix.Rmdir(a)
		}
		return nil, nil
	case 2:
		return nil, unix.Unlink(a)
	case 3:
		if info, err := os.Lstat(b); err == nil && info.IsDir() {
			return nil, nil
		}
		return nil, unix.Rename(a, b)
	case 4:
		return nil, unix.Link(a, b)
	case 5:
		return nil, unix.Symlink("nowhere", a)
	case 6:
		return nil, unix.Chmod(a, 0o700|uint32(size)&0o77)
	case 7:
		return nil, unix.Truncate(a, size)
	}
	return describe(a, false), nil
}

func (p *player) onFile(kind int, f *os.File, offset, size int64) (any, error) {
	fd, data := int(f.Fd()), make([]byte, size)
	switch kind {
	case 10:
		return nil, f.Truncate(size)
	case 11:
		return nil, f.Sync()
	case 12:
		return nil, unix.Fallocate(fd, []uint32{0, unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE}[p.IntN(2)], offset, size)
	case 13:
		return f.Seek(0, io.SeekEnd)
	case 14, 15, 16:
		n, err := f.ReadAt(data, offset)
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return fmt.Sprintf("%d %.6x", n, sha256.Sum256(data[:n])), err
	}
	seedtest.Fill(data, p.Rand)
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, err
	}
	return f.Write(data)
}

// describe lists a tree. It leaves out the hidden names of files that were removed while they are open.
func describe(root string, deep bool) (lines []string) {
	_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || strings.HasPrefix(e.Name(), ".nfs") {
			return nil //nolint:nilerr // what cannot be listed is missing in the result
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		line := fmt.Sprint(strings.TrimPrefix(path, root), " ", info.Mode())
		if info.Mode().IsRegular() {
			line += fmt.Sprint(" ", info.Size())
		}
		if deep && info.Mode().IsRegular() {
			text, err := os.ReadFile(path)
			line += fmt.Sprintf(" %d %.6x %v", info.Sys().(*syscall.Stat_t).Nlink, sha256.Sum256(text), err)
		}
		lines = append(lines, line)
		return nil
	})
	return lines
}

func TestSameAsXFS(t *testing.T) {
	t.Parallel()
	seed, steps, failEvery := seedtest.Choose(t), 6000, 500
	if testing.Short() || inGuest {
		steps = 1200
	}
	s := newShare(t)
	a, local := s.mount("a"), s.dir+"/local"
	s.makeXFS(local)
	must(t, os.Chmod(local, 0o777))
	players := [2]*player{{Rand: rand.New(rand.NewPCG(seed, 0)), dir: a.dir}, {Rand: rand.New(rand.NewPCG(seed, 0)), dir: local}}
	for i := 1; i <= steps; i++ {
		var seen [2]string
		for n, p := range players {
			what, result, err := p.step()
			errno, _ := errors.AsType[syscall.Errno](err)
			seen[n] = fmt.Sprint(what, result, " ", errno, err != nil)
		}
		if seen[0] != seen[1] {
			t.Fatalf("seed %d, step %d:\nshare: %s\nlocal: %s", seed, i, seen[0], seen[1])
		}
		if i%failEvery == 0 {
			[]func(){s.crash, s.crash, s.killGanesha}[i/failEvery%3]()
		}
	}
	for _, f := range slices.Concat(players[0].files[:], players[1].files[:]) {
		if f != nil {
			must(t, f.Close())
		}
	}
	a.unmount()
	s.crash()
	if got, want := describe(s.mount("b").dir, true), describe(local, true); !slices.Equal(got, want) {
		t.Errorf("seed %d: the share has\n%s\nand XFS\n%s", seed, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
