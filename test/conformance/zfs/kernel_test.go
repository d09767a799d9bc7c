//go:build conformance && caskzfs

package zfs

import (
	"bufio"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/test/conformance/vmtest"
)

//go:embed job.sh
var job string

const (
	pool   = "caskjudged"
	size   = 64 << 20
	extent = 320 << 20
	root   = "../../../"

	dedupBlock = 64 << 10 // the smallest that deduplication allows
)

var keys = diskkeytest.Ring("conformance")

// extents has the options that each extent is created with, by the name of its file.
var extents = map[string]dmu.Options{
	"clean":        {},
	"crashed":      {NoJournal: true}, // stock ZFS refuses a pool that needs the journal
	"replayed":     {},
	"encrypted":    {Keys: keys},
	"deduplicated": {Deduplicate: true, BlockSize: dedupBlock},
}

// writer, when it is in the environment, is the extent that this process is to
// write, and end the way the rest says.
const writer = "CASK_WRITER"

func TestMain(m *testing.M) {
	if path := os.Getenv(writer); path != "" {
		if err := write(path); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	m.Run()
}

// content is a volume of that seed: what was written, with holes and equal blocks,
// over what was there before.
func content(seed int64, b []byte, each func(off int, data []byte)) {
	rng := rand.New(rand.NewSource(seed))
	for range 600 {
		data := make([]byte, 4096<<rng.Intn(5))
		off := rng.Intn((size-len(data))/4096) * 4096
		switch rng.Intn(4) {
		case 0: // zeroes are unmapped
		case 1: // what compresses
			for i := range data {
				data[i] = byte(i >> 9)
			}
		default:
			_, _ = rng.Read(data)
		}
		copy(b[off:], data)
		if each != nil {
			each(off, data)
		}
	}
	repeated := make([]byte, dedupBlock)
	_, _ = rng.Read(repeated)
	for range 32 {
		off := rng.Intn(size/dedupBlock) * dedupBlock
		copy(b[off:], repeated)
		if each != nil {
			each(off, repeated)
		}
	}
}

// write makes a volume at path: content, a snapshot, more content that is flushed.
// It closes the volume when its input ends, unless it is killed before that.
func write(path string) error {
	o := extents[filepath.Base(path)]
	o.Path, o.Size, o.Pool = path, size, pool
	s, err := dmu.Create(o)
	if err != nil {
		return err
	}
	seq, b := history.Seq(0), make([]byte, size)
	apply := func(op store.Op) {
		seq++
		op.Seq = seq
		if err == nil {
			err = s.Apply([]store.Op{op})
		}
	}
	put := func(off int, data []byte) {
		op := store.Op{Kind: store.Write, Extent: block.Extent{Off: uint64(off), Len: uint64(len(data))}, Data: data}
		if slices.Max(data) == 0 {
			op.Kind, op.Data = store.Unmap, nil
		}
		apply(op)
	}
	content(1, b, put)
	apply(store.Op{Kind: store.Snapshot, Name: "first"})
	content(2, b, put)
	if err == nil {
		err = s.Flush()
	}
	if err != nil {
		return err
	}
	fmt.Println("flushed")
	_, _ = bufio.NewReader(os.Stdin).ReadByte()
	return s.Close()
}

// TestKernel: the oldest and the newest stock ZFS import each extent, and find in it
// what was written and flushed.
func TestKernel(t *testing.T) {
	disks := writeExtents(t)
	b := make([]byte, size)
	content(1, b, nil)
	first := sha256.Sum256(b)
	content(2, b, nil)
	last := sha256.Sum256(b)
	for _, r := range []struct{ release, pin string }{{"oldest", "zfsutils-linux"}, {"newest", "zfs-linux"}} {
		t.Run(r.release, func(t *testing.T) {
			vars := fmt.Sprintf("RELEASE=%s VERSION=%s POOL=%s FIRST=%x LAST=%x\n", r.release, pinnedVersion(t, r.pin), pool, first, last)
			g := vmtest.Guest{T: t, Job: vars + job, ZFS: true, ZFSRelease: r.release, Disks: disks, Least: 62, Ask: func(string) {}}
			g.Run()
		})
	}
}

// pinnedVersion returns the upstream version of a package in hack/pins.txt.
func pinnedVersion(t *testing.T, name string) string {
	t.Helper()
	return findInFile(t, "hack/pins.txt", "/"+name+`_(\d+\.\d+\.\d+)`)
}

// findInFile returns what the first group of pattern matches in a file of the repository.
func findInFile(t *testing.T, file, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(root + file)
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s has no %s", file, pattern)
	}
	return string(match[1])
}

// writeExtents returns the extents in the order of job.sh.
func writeExtents(t *testing.T) []string {
	t.Helper()
	dir := t.TempDir()
	clean, crashed, replayed := filepath.Join(dir, "clean"), filepath.Join(dir, "crashed"), filepath.Join(dir, "replayed")
	encrypted, deduplicated := filepath.Join(dir, "encrypted"), filepath.Join(dir, "deduplicated")
	run(t, clean, stopWriter)
	run(t, crashed, killWriter)
	run(t, replayed, killWriter)
	replayExtent(t, replayed)
	run(t, encrypted, stopWriter)
	decryptExtent(t, encrypted)
	run(t, deduplicated, stopWriter)
	return []string{clean, crashed, replayed, encrypted, deduplicated}
}

func stopWriter(cmd *exec.Cmd, stdin *os.File) error {
	_ = stdin.Close()
	return cmd.Wait()
}

func killWriter(cmd *exec.Cmd, _ *os.File) error {
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // it was killed
	return nil
}

// replayExtent does what cask-replica --replay does.
func replayExtent(t *testing.T, path string) {
	t.Helper()
	s, err := dmu.Open(dmu.Options{Path: path, Pool: pool, NoJournal: true})
	if err == nil {
		err = s.Close()
	}
	if err != nil {
		t.Fatalf("replay %s: %v", path, err)
	}
}

// decryptExtent decrypts an extent in place, with the commands of docs/encryption.md.
func decryptExtent(t *testing.T, path string) {
	t.Helper()
	dir := t.TempDir()
	work, key := filepath.Join(dir, "work"), filepath.Join(dir, "key")
	err := errors.Join(os.Mkdir(work, 0o700), os.Link(path, filepath.Join(work, "extent")), os.WriteFile(key, []byte(keys[0].Text()), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	programs, err := exec.Command(root+"hack/pinned-programs.sh", "cryptsetup").Output()
	if err != nil {
		t.Fatalf("hack/pinned-programs.sh cryptsetup: %v", err)
	}
	steps := exec.Command("bash", "-ec", findInFile(t, "docs/encryption.md", "(?s)## Read an extent without Cask.*?```sh\n(.*?)```"))
	steps.Env = append(os.Environ(), "work="+work, "key="+key, "PATH="+strings.TrimSpace(string(programs))+":"+os.Getenv("PATH"))
	if out, err := steps.CombinedOutput(); err != nil {
		t.Fatalf("decrypt %s: %v\n%s", path, err, out)
	}
}

// run has a process write an extent, and ends it.
func run(t *testing.T, path string, end func(cmd *exec.Cmd, stdin *os.File) error) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(extent); err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), writer+"="+path)
	cmd.Stdin, cmd.Stderr = r, os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		_ = cmd.Wait()
		t.Fatalf("the writer of %s says %q: %v", path, line, err)
	}
	if err := end(cmd, w); err != nil {
		t.Fatalf("the writer of %s: %v", path, err)
	}
}
