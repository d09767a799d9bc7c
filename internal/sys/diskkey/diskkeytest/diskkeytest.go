// Package diskkeytest has keys for tests, and reads encrypted extents without the engine.
package diskkeytest

import (
	"crypto/aes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/xts"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/sys/diskkey"
)

// Ring returns the same key for the same name.
func Ring(names ...string) (ring diskkey.Ring) {
	for _, name := range names {
		k, err := diskkey.ParseKey([]byte("a key that only tests use, called " + name))
		if err != nil {
			panic(err)
		}
		ring = append(ring, k)
	}
	return ring
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// RequireCryptsetup skips the test without that program.
func RequireCryptsetup(t testing.TB) {
	t.Helper()
	if _, err := exec.LookPath("cryptsetup"); err != nil {
		t.Skip("cryptsetup is not in PATH: use with_pinned_tools of hack/lib.sh")
	}
}

// DataKey has cryptsetup open a header.
func DataKey(t testing.TB, header []byte, key diskkey.Key) []byte {
	t.Helper()
	RequireCryptsetup(t)
	path := filepath.Join(t.TempDir(), "header")
	must(t, os.WriteFile(path, header, 0o600), os.Truncate(path, 1<<20))
	cmd := exec.Command("cryptsetup", "luksDump", "--batch-mode", "--disable-locks", "--dump-volume-key", "--volume-key-file", path+".key", "--key-file", "-", path)
	cmd.Stdin = strings.NewReader(key.Text())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("cryptsetup: %v\n%s", err, out)
	}
	dataKey, err := os.ReadFile(path + ".key")
	must(t, err)
	return dataKey
}

const sector = 4096

// Decrypt writes a decrypted copy of an extent to a new file. Unlike cryptsetup it keeps the
// holes, and so is quick.
func Decrypt(t testing.TB, extent, to string, key diskkey.Key) {
	t.Helper()
	in, err := os.Open(extent)
	must(t, err)
	out, err := os.Create(to)
	must(t, err)
	defer func() { must(t, in.Close(), out.Close()) }()
	header := make([]byte, 1<<20)
	_, err = in.ReadAt(header, 1<<20)
	must(t, err)
	c, err := xts.NewCipher(aes.NewCipher, DataKey(t, header, key))
	must(t, err)
	size, err := in.Seek(0, io.SeekEnd)
	must(t, err, out.Truncate(size), decryptData(c, in, out))
}

func decryptData(c *xts.Cipher, in, out *os.File) error {
	for end := int64(0); ; {
		start, err := in.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil
		}
		if err == nil {
			end, err = in.Seek(start, unix.SEEK_HOLE)
		}
		if err != nil {
			return fmt.Errorf("find the data of %s: %w", in.Name(), err)
		}
		data := make([]byte, end-start)
		if _, err := in.ReadAt(data, start); err != nil {
			return err
		}
		at := uint64(start) //nolint:gosec // an offset
		for s := range slices.Chunk(data, sector) {
			c.Decrypt(s, s, at/512)
			at += sector
		}
		if _, err := out.WriteAt(data, start); err != nil {
			return err
		}
	}
}
