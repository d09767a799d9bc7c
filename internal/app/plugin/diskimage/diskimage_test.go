package diskimage

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/backup/sparse"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

var options = Options{MaxSize: 64 << 40}

// makeImage runs a script in a directory that has the file raw, and returns the path of the file
// image. raw has random data, text, holes, and data in its last sector.
func makeImage(t testing.TB, script string) (path string, raw []byte) {
	t.Helper()
	for _, tool := range []string{"qemu-img", "mkfs.ext4", "mkfs.xfs", "sfdisk"} {
		if _, err := exec.LookPath(tool); err != nil && strings.Contains(script, tool) {
			t.Skipf("%v; run make setup", err)
		}
	}
	raw = make([]byte, 7<<20+3*sector)
	seedtest.Fill(raw[4096:300<<10], rand.NewPCG(1, 2))
	copy(raw[2<<20-100:], bytes.Repeat([]byte("compressible "), 30000))
	copy(raw[len(raw)-4:], "last")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "raw"), raw, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-ec", `poke() { printf "$2" | dd of=image bs=1 seek=$1 conv=notrunc; }; `+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return filepath.Join(dir, "image"), raw
}

type inMemory struct{ *bytes.Reader }

func (inMemory) SkipZeroes(off int64) (int64, error) { return off, nil }

func summarize(t *testing.T, path string, o Options) (sparse.Summary, error) {
	image, err := Open(t.Context(), path, o)
	if err != nil {
		return sparse.Summary{}, err
	}
	defer image.Close()
	return sparse.Send(t.Context(), io.Discard, image)
}

const toQcow2 = "qemu-img convert -f raw -O qcow2 raw image"

func TestContent(t *testing.T) {
	for _, script := range []string{
		"cp --sparse=always raw image",
		toQcow2,
		toQcow2 + " -o compat=0.10",
		toQcow2 + " -o cluster_size=512",
		toQcow2 + " -o cluster_size=2M",
		toQcow2 + " -o preallocation=metadata",
		toQcow2 + " -S 0",
		toQcow2 + " -c",
		toQcow2 + " -c -o cluster_size=4k",
		toQcow2 + " -c -o cluster_size=2M",
		toQcow2 + " -c -o compression_type=zstd",
		toQcow2 + " -c -o compression_type=zstd,cluster_size=2M",
		// Only the snapshot, and clusters that are marked as zero, have the other data.
		toQcow2 + "; qemu-io -c 'write -P 7 4M 1M' image; qemu-img snapshot -c old image; qemu-io -c 'write -P 8 4M 128k' -c 'write -z 4M 1M' image",
	} {
		path, raw := makeImage(t, script)
		want, _ := sparse.Send(t.Context(), io.Discard, inMemory{bytes.NewReader(raw)})
		if got, err := summarize(t, path, options); err != nil || got != want {
			t.Errorf("%s: %v, %v; want %v", script, got, err, want)
		}
	}
}

// TestEmptySpaceIsNotRead would take minutes otherwise.
func TestEmptySpaceIsNotRead(t *testing.T) {
	for _, format := range []string{Raw, Qcow2} {
		path, _ := makeImage(t, "qemu-img create -f "+format+" image 500G; qemu-io -f "+format+" -c 'write -P 7 300G 4k' image")
		if got, err := summarize(t, path, options); err != nil || got.Data != 4096 {
			t.Errorf("%s: %v, %v", format, got, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	const partitioned = "truncate -s 8M image; echo , | sfdisk --no-tell-kernel -X "
	for script, want := range map[string]string{
		"qemu-img create -f qcow2 -b $PWD/raw -F raw image":              "backing file",
		toQcow2 + " -o data_file=data":                                   "external data file",
		toQcow2 + " -o extended_l2=on":                                   "subclusters",
		toQcow2 + `; poke 35 '\2'`:                                       "encrypted",
		toQcow2 + `; poke 79 '\1'`:                                       "was not closed",
		toQcow2 + `; poke 78 '\1'`:                                       "unsupported feature",
		toQcow2 + `; poke 23 '\77'`:                                      "2^63",
		toQcow2 + `; poke 24 '\177'`:                                     "at most",
		toQcow2 + `; poke 36 '\177'`:                                     "L1 table has",
		toQcow2 + `; poke 27 '\1'`:                                       "L1 table has",
		toQcow2 + "; truncate -s 50 image":                               "truncated",
		toQcow2 + "; truncate -s 100k image":                             "truncated",
		toQcow2 + "; truncate -s 260k image":                             "truncated",
		toQcow2 + "; truncate -s -70k image":                             "truncated",
		toQcow2 + " -c; truncate -s -2k image":                           "truncated",
		"qemu-img convert -O qcow raw image":                             "version 1",
		"qemu-img convert -O vmdk raw image":                             "VMDK",
		"qemu-img convert -O vdi raw image":                              "VDI",
		"qemu-img convert -O vhdx raw image":                             "VHDX",
		"qemu-img convert -O vpc raw image":                              "VHD",
		"qemu-img convert -O qed raw image":                              "QED",
		"qemu-img convert -O parallels raw image":                        "Parallels",
		"qemu-img convert -O vpc -o subformat=fixed raw image":           "VHD",
		"gzip -1 <raw >image":                                            "unpack",
		"tar cf image raw":                                               "unpack",
		"touch image":                                                    "empty",
		"echo 404 >image":                                                "whole number of sectors",
		"mkfifo image":                                                   "neither a file",
		"mkdir image":                                                    "neither a file",
		"truncate -s 8M image; mkfs.ext4 image; truncate -s 7M image":    "its file system needs 8388608",
		"truncate -s 300M image; mkfs.xfs image; truncate -s 200M image": "its file system needs 314572800",
		partitioned + "gpt image; truncate -s -512 image":                "its partition table needs 8388608",
		partitioned + "dos image; truncate -s -512 image":                "its partition table needs 8388608",
	} {
		path, _ := makeImage(t, script)
		if _, err := Open(t.Context(), path, options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", script, err, want)
		}
	}
}

func TestFileSystems(t *testing.T) {
	for script, want := range map[string]string{
		"cp raw image": "",
		"truncate -s 8M image; echo , | sfdisk --no-tell-kernel -X gpt image": "",
		"truncate -s 8M image; mkfs.ext4 image":                               "ext4",
		"truncate -s 8M raw; mkfs.ext4 -F raw; " + toQcow2 + " -c":            "ext4",
		"truncate -s 8M image; mkfs.ext4 -t ext3 image":                       "ext3",
		"truncate -s 300M image; mkfs.xfs image":                              "xfs",
	} {
		path, _ := makeImage(t, script)
		image, err := Open(t.Context(), path, options)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		if image.Close(); image.FileSystem != want {
			t.Errorf("%s: %q, want %q", script, image.FileSystem, want)
		}
	}
}

// TestNamedFormat: a raw disk may begin with anything.
func TestNamedFormat(t *testing.T) {
	path, _ := makeImage(t, "tar cf image raw")
	for format, want := range map[string]string{" RAW ": "", "qcow2": "not a qcow2 image", "vmdk": "write raw or qcow2"} {
		if _, err := summarize(t, path, Options{Format: format, MaxSize: options.MaxSize}); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", format, err, want)
		}
	}
}

func FuzzImage(f *testing.F) {
	for _, flags := range []string{"", " -c", " -c -o compression_type=zstd"} {
		path, _ := makeImage(f, "truncate -s 5k raw; echo text | dd of=raw conv=notrunc; "+toQcow2+" -o cluster_size=512"+flags)
		seed, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		var image Image
		if image.load(t.Context(), inMemory{bytes.NewReader(file)}, Options{MaxSize: 8 << 20}) == nil {
			_, _ = sparse.Send(t.Context(), io.Discard, image) // it must end, without a panic
		}
	})
}
