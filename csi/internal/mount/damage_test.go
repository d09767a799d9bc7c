//go:build linux

package mount

import (
	"errors"
	"os"
	"runtime"
	"testing"
	"time"
)

// The first superblock of a file system in use is lost, and nothing else: all
// files are there at the next mount, after a clean end and after a crash.
func TestDamagedSuperblock(t *testing.T) {
	for fs, c := range map[string]struct {
		size   int64
		at     int64
		length int
	}{
		"ext4": {256 << 20, 1024, 1024},
		"xfs":  {320 << 20, 0, 512},
	} {
		for _, end := range []string{"clean", "crash"} {
			t.Run(fs+"/"+end, func(t *testing.T) {
				d := newDevice(t, c.size)
				if err := d.mount(fs); err != nil {
					t.Fatal(err)
				}
				d.fill()
				if end == "crash" {
					d.crash()
				} else {
					d.unmount()
				}
				d.write(c.at, make([]byte, c.length))
				if err := d.mount(fs); err != nil {
					t.Fatal(err)
				}
				d.wantFiles()
			})
		}
	}
}

// The superblock of a mounted file system is lost on the device. It cannot grow, and
// must not be said to have grown.
func TestGrowOfADamaged(t *testing.T) {
	d := newDevice(t, 320<<20)
	if err := d.mount("xfs"); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(d.file, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.Write(make([]byte, 512))
	if err := errors.Join(err, f.Truncate(400<<20), f.Close()); err != nil {
		t.Fatal(err)
	}
	run(t, "losetup", "--set-capacity", d.path)
	run(t, "blockdev", "--flushbufs", d.path)
	if err := Grow(Request{Source: d.path, Target: d.target, FSType: "xfs"}); err == nil {
		t.Error("it is said to have grown")
	}
}

// Two processes never format or repair one device at a time: the programs of one that died
// keep the other out.
func TestLockOutlivesItsProcess(t *testing.T) {
	d := newDevice(t, 64<<20)
	first, err := lock(Request{Source: d.path})
	if err != nil {
		t.Fatal(err)
	}
	program, start := first.command("sleep", "1"), time.Now()
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	first.unlock()
	if err := d.mount("ext4"); err != nil { // waits
		t.Fatal(err)
	}
	if took := time.Since(start); took < time.Second {
		t.Errorf("mounted after %v, while a program was at work on the device", took)
	}
	if err := program.Wait(); err != nil {
		t.Error(err)
	}
}

// A full check that would exceed the container's memory is refused, and loses nothing.
func TestCheckStaysWithinMemory(t *testing.T) {
	d := newDevice(t, 256<<30)
	run(t, "mkfs.ext4", "-q", "-O", "^has_journal", "-E", "nodiscard", d.path)
	if err := d.mount("ext4"); err != nil {
		t.Fatal(err)
	}
	d.fill()
	d.unmount()
	run(t, "debugfs", "-w", "-R", "ssv state 2", d.path) // has errors
	r := Request{Source: d.path, Target: d.target, FSType: "ext4", CheckMemory: 2 << 20}
	if err := FormatAndMount(r); !errors.Is(err, ErrCheckMemory) {
		t.Fatalf("got %v, want %v", err, ErrCheckMemory)
	}
	r.CheckMemory = 12<<20 + int64(runtime.NumCPU())<<20
	if err := FormatAndMount(r); err != nil {
		t.Fatal(err)
	}
	d.wantFiles()
}
