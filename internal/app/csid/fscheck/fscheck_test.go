//go:build linux

package fscheck_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/app/csid/fscheck"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// image is a file with a file system.
type image struct {
	t    *testing.T
	path string
}

func newImage(t *testing.T, size int64) image {
	t.Helper()
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin")
	i := image{t, filepath.Join(t.TempDir(), "image")}
	if err := os.WriteFile(i.path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(i.path, size); err != nil {
		t.Fatal(err)
	}
	return i
}

// run passes the image as the last argument.
func (i image) run(input, program string, args ...string) string {
	i.t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		i.t.Skipf("no %s: run hack/setup.sh", program)
	}
	cmd := exec.CommandContext(i.t.Context(), program, append(args, i.path)...)
	cmd.Stdin, cmd.Dir = strings.NewReader(input), filepath.Dir(i.path)
	out, err := cmd.CombinedOutput()
	if err != nil {
		i.t.Fatalf("%s: %v\n%s", program, err, out)
	}
	return string(out)
}

func (i image) debugfs(commands ...string) string {
	return i.run(strings.Join(commands, "\n")+"\n", "debugfs", "-w", "-f", "-")
}

func (i image) write(offset int64, data []byte) {
	i.t.Helper()
	f, err := os.OpenFile(i.path, os.O_WRONLY, 0)
	if err != nil {
		i.t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(data, offset); err != nil {
		i.t.Fatal(err)
	}
}

func (i image) addFile(name string, data []byte) {
	if err := os.WriteFile(filepath.Join(filepath.Dir(i.path), name), data, 0o600); err != nil {
		i.t.Fatal(err)
	}
}

func (i image) findNumber(pattern, text string) int64 {
	i.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		i.t.Fatalf("no %s in %s", pattern, text)
	}
	n, _ := strconv.ParseInt(match[1], 10, 64)
	return n
}

func (i image) expect(state proof.FileSystemState, detail string) {
	i.t.Helper()
	got, err := fscheck.Run(i.t.Context(), fscheck.Options{Device: i.path, MemoryMiB: 512})
	if err != nil || got.State != state || !strings.Contains(got.Detail, detail) {
		i.t.Errorf("got %+v, %v; want %s with %q", got, err, state, detail)
	}
}

const blockSize = 4096

// newExt4 has the files a and b. Their inode numbers depend on the version of mkfs.
func newExt4(t *testing.T) image {
	i := newImage(t, 32<<20)
	i.run("", "mkfs.ext4", "-q", "-F", "-b", strconv.Itoa(blockSize))
	i.addFile("content", bytes.Repeat([]byte("cask"), 30000))
	i.debugfs("write content a", "write content b")
	return i
}

// tearRoot destroys the root directory in its place, and returns its block and former content.
func tearRoot(i image) (block int64, content []byte) {
	block = i.findNumber(`(?m)^(\d+) $`, i.debugfs("blocks <2>"))
	all, err := os.ReadFile(i.path)
	if err != nil {
		i.t.Fatal(err)
	}
	i.write(block*blockSize, make([]byte, blockSize))
	return block, all[block*blockSize:][:blockSize]
}

func TestExt4(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(image)
		state  proof.FileSystemState
		detail string
	}{
		"unmounted": {func(image) {}, proof.FileSystemClean, ""},
		"a block is only in the journal": {func(i image) {
			block, content := tearRoot(i)
			i.addFile("root", content)
			i.debugfs("journal_open", "journal_write -b "+strconv.FormatInt(block, 10)+" root", "journal_close")
		}, proof.FileSystemClean, ""},
		"a deleted file was open": {func(i image) {
			inode := strconv.FormatInt(i.findNumber(`Inode: (\d+)`, i.debugfs("stat b")), 10)
			i.debugfs("unlink b", "sif <"+inode+"> links_count 0", "ssv last_orphan "+inode)
		}, proof.FileSystemClean, ""},
		"the summary is outdated":  {func(i image) { i.debugfs("ssv free_blocks_count 5") }, proof.FileSystemClean, ""},
		"that block is lost":       {func(i image) { tearRoot(i) }, proof.FileSystemDamaged, "Directory inode 2"},
		"an inode is lost":         {func(i image) { i.debugfs("clri a") }, proof.FileSystemDamaged, "'a' in / (2) has deleted/unused inode"},
		"the kernel saw the error": {func(i image) { i.debugfs("sif a links_count 5", "ssv state 2") }, proof.FileSystemDamaged, "ref count is 5"},
		"the superblock is lost":   {func(i image) { i.write(0, make([]byte, blockSize)) }, proof.FileSystemDamaged, "no file system"},
	} {
		t.Run(name, func(t *testing.T) {
			i := newExt4(t)
			tc.change(i)
			i.expect(tc.state, tc.detail)
			i.expect(tc.state, tc.detail) // nothing was repaired
		})
	}
}

func newXFS(t *testing.T) image {
	i := newImage(t, 320<<20)
	i.run("", "mkfs.xfs", "-q", "-K")
	return i
}

func TestXFS(t *testing.T) {
	i := newXFS(t)
	i.expect(proof.FileSystemClean, "")
	i.run("", "xfs_db", "-x", "-c", "sb 0", "-c", "addr rootino", "-c", "write core.nlinkv2 7")
	i.expect(proof.FileSystemDamaged, "nlinks from 7")

	// The only record of a new log says that the file system is unmounted, by a flag of its operation.
	const sector, flagsAt = 512, 9
	log := i.findNumber(`daddr: (\d+)`, i.run("", "xfs_logprint", "-t"))
	i.write((log+1)*sector+flagsAt, []byte{0})
	i.expect(proof.FileSystemNeedsReplay, "")
}

func TestWithoutFileSystem(t *testing.T) {
	i := newImage(t, 8<<20)
	i.expect(proof.FileSystemUnformatted, "")
	i.write(8<<20-1, []byte{1})
	i.expect(proof.FileSystemDamaged, "no file system")
	i.run("", "mkswap")
	i.expect(proof.FileSystemDamaged, `"swap"`)
}

// TestNoConclusion: a check that cannot run is neither a success nor damage.
func TestNoConclusion(t *testing.T) {
	refuse := func(o fscheck.Options, want string) {
		t.Helper()
		if got, err := fscheck.Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %+v, %v; want an error with %q", got, err, want)
		}
	}
	i := newXFS(t)
	refuse(fscheck.Options{Device: i.path + "-missing"}, "no such file")
	refuse(fscheck.Options{Device: i.path, MemoryMiB: 1}, "Required memory")
	t.Setenv("PATH", t.TempDir())
	refuse(fscheck.Options{Device: i.path}, "executable file not found")
}
