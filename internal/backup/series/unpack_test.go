package series

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/sys/repotest"
)

// download copies the bucket into a directory, with the private key as key.txt.
func (f *fixture) download(dir string) {
	for _, key := range f.bucket.Keys() {
		data, err := f.bucket.Get(f.Context(), key, bucket.MaxObjectSize)
		f.must(err)
		f.must(os.MkdirAll(filepath.Dir(filepath.Join(dir, key)), 0o755))
		f.must(os.WriteFile(filepath.Join(dir, key), data, 0o644))
	}
	f.must(os.WriteFile(filepath.Join(dir, "key.txt"), []byte("# only for tests\n"+f.private+"\n"), 0o644))
}

// unpack runs the script on a download.
func (f *fixture) unpack(args ...string) (image, output string, err error) {
	for _, program := range []string{"python3", "age", "zstd"} {
		if _, err := exec.LookPath(program); err != nil {
			f.Skipf("%s is not installed: run make setup", program)
		}
	}
	dir := f.TempDir()
	f.download(dir)
	cmd := exec.Command("python3", append([]string{filepath.Join(repotest.FindRoot(), "hack", "unpack-backup.py"), "vol"}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return filepath.Join(dir, "image"), string(out), err
}

func (f *fixture) compareImage(path string, want *disk) {
	f.Helper()
	image, err := os.Open(path)
	f.must(err)
	defer image.Close()
	info, err := image.Stat()
	f.must(err)
	wantEqual(f, "size", info.Size(), int64(want.size))
	for n := range want.written {
		got := make([]byte, min(BlockSize, want.size-n*BlockSize))
		expected := bytes.Clone(got)
		want.content(expected, n*BlockSize)
		_, err := image.ReadAt(got, int64(n*BlockSize))
		if f.must(err); !bytes.Equal(got, expected) {
			f.Fatalf("block %d of the image is wrong", n)
		}
	}
}

func TestScriptUnpacksWithoutCask(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d, other := newDisk(index.DirectorySize+mib+512), newDisk(mib).write(1, 1)
	first := f.backUp("first", d.write(0, 90).write(index.SegmentBlocks-2, 4).write(index.DirectorySize/BlockSize+120, 20))
	d.trim(3, 5)
	f.write(Request{Name: "second", Members: []Source{d.write(20, 2).source("data"), other.source("log")}})
	f.bucket.Damage(f.keys("index")[0], flipMiddle)

	_, out, err := f.unpack()
	if f.must(err); !strings.Contains(out, "second 2026-01-01T00:00:00Z data=") {
		t.Errorf("the list is %q", out)
	}
	for want, args := range map[*disk][]string{first: {"--point", "first"}, d: {"--volume", "data"}, other: {"--volume", "log"}} {
		image, out, err := f.unpack(append(args, "--key", "key.txt", "--output", "image")...)
		if err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
		f.compareImage(image, want)
	}
}

func TestScriptNamesWhatIsMissing(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(mib).write(0, 10)
	f.backUp("first", d)
	d.write(50, 1).bad[50] = true
	f.bucket.Damage(f.added("parts", func() { f.backUp("second", d.write(2, 3)) })[0], flipMiddle)
	image, out, err := f.unpack("--key", "key.txt", "--output", "image")
	want := fmt.Sprintf("missing: %d bytes at %d\nmissing: %d bytes at %d\nimage is incomplete", 3*BlockSize, 2*BlockSize, BlockSize, 50*BlockSize)
	if err == nil || !strings.HasPrefix(out, want) {
		t.Fatalf("%v: %s", err, out)
	}
	d.trim(2, 3)
	d.trim(50, 1)
	f.compareImage(image, d)

	f.private, _ = newKeyPair(t)
	if _, out, err := f.unpack("--key", "key.txt", "--output", "image"); err == nil || !strings.Contains(out, "does not open") {
		t.Errorf("with another key: %v: %s", err, out)
	}
}
