//go:build linux

package mount

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestReadExtSize(t *testing.T) {
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		t.Skip("no mkfs.ext4")
	}
	const deviceSize, size = 64 << 20, 40 << 20
	for _, options := range [][]string{{"-b", "1024", "-O", "^64bit"}, {"-b", "4096", "-O", "64bit"}} {
		file := filepath.Join(t.TempDir(), "device")
		if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, deviceSize)); err != nil {
			t.Fatal(err)
		}
		if _, err := readExtSize(file); err == nil {
			t.Error("an empty device has a size")
		}
		run(t, "mkfs.ext4", append(options, "-q", "-F", file, strconv.Itoa(size>>10)+"k")...)
		if got, err := readExtSize(file); got != size || err != nil {
			t.Errorf("%v: %d, %v; want %d", options, got, err, size)
		}
	}
}

// TestMeasure: the percentages are those of df, and the size is the device's.
func TestMeasure(t *testing.T) {
	for _, fs := range []string{"ext4", "xfs"} {
		t.Run(fs, func(t *testing.T) {
			const size = 400 << 20
			d := newDevice(t, size)
			if err := d.mount(fs); err != nil {
				t.Fatal(err)
			}
			run(t, "fallocate", "-l", "200M", filepath.Join(d.target, "large"))
			run(t, "sync", "-f", d.target)
			got, err := Measure(d.path, d.target)
			df := strings.Fields(run(t, "df", "--output=pcent,ipcent", d.target))[2:]
			if want := []string{strconv.Itoa(got.BytesPercent) + "%", strconv.Itoa(got.InodesPercent) + "%"}; err != nil || got.Size != size || !slices.Equal(df, want) {
				t.Errorf("%+v, %v; df says %v", got, err, df)
			}
			device, errDevice := DeviceOf(d.path)
			if writable, err := ListWritable(); errors.Join(errDevice, err) != nil || len(writable[device]) != 1 {
				t.Errorf("writable at %v: %v, %v", writable[device], errDevice, err)
			}
			if _, err := Measure(d.path, t.TempDir()); !errors.Is(err, ErrNotMounted) {
				t.Errorf("another file system: %v", err)
			}
		})
	}
}
