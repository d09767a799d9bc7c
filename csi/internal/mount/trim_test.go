//go:build linux

package mount

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// space is what the disk takes.
func (d *device) space() int64 {
	d.t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(d.file, &st); err != nil {
		d.t.Fatal(err)
	}
	return st.Blocks * 512
}

func (d *device) trim() error {
	d.t.Helper()
	at, err := DeviceOf(d.path)
	if err != nil {
		d.t.Fatal(err)
	}
	p := Piece{Path: d.target, Device: at}
	for {
		next, err := Trim(p)
		if err != nil || next == 0 {
			return err
		}
		if next <= p.Off {
			d.t.Fatalf("the piece after %d begins at %d", p.Off, next)
		}
		p.Off = next
	}
}

// TestTrimReturnsSpace: what a deleted file took on the disk is free after a trim.
func TestTrimReturnsSpace(t *testing.T) {
	for _, fs := range []string{"ext4", "xfs"} {
		t.Run(fs, func(t *testing.T) {
			d := newDevice(t, 400<<20)
			if err := d.mount(fs); err != nil {
				t.Fatal(err)
			}
			d.fill()
			const large = 100 << 20
			file := filepath.Join(d.target, "large")
			data := make([]byte, large)
			for i := range data {
				data[i] = byte(i%251) + 1
			}
			if err := os.WriteFile(file, data, 0o600); err != nil {
				t.Fatal(err)
			}
			run(t, "sync", "-f", d.target)
			full := d.space()
			// xfs frees a removed file in the background, and sync does not wait for that.
			if err := errors.Join(os.Truncate(file, 0), os.Remove(file)); err != nil {
				t.Fatal(err)
			}
			run(t, "sync", "-f", d.target)
			if now := d.space(); full-now > large/10 {
				t.Fatalf("%d bytes came back without a trim", full-now)
			}
			if err := d.trim(); err != nil {
				t.Fatal(err)
			}
			if now := d.space(); full-now < large*9/10 {
				t.Errorf("%d bytes before the trim, %d after it", full, now)
			}
			d.wantFiles()
		})
	}
}

// TestTrimOfAnotherMount: after an unmount, the node's own disk is not trimmed.
func TestTrimOfAnotherMount(t *testing.T) {
	d := newDevice(t, 64<<20)
	if err := d.mount("ext4"); err != nil {
		t.Fatal(err)
	}
	d.unmount()
	if err := d.trim(); !errors.Is(err, ErrNotMounted) {
		t.Errorf("%v", err)
	}
	if err := os.Remove(d.target); err != nil {
		t.Fatal(err)
	}
	if err := d.trim(); !errors.Is(err, ErrNotMounted) {
		t.Errorf("%v", err)
	}
}
