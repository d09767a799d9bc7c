//go:build caskzfs

package dmu_test

import (
	"os"
	"testing"

	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
)

// findInExtent returns each offset at which the file has content, and fails the test if there is none.
func findInExtent(t *testing.T, path string, content []byte) []int64 {
	t.Helper()
	offsets := blockdevtest.FindInFile(t, path, content)
	if len(offsets) == 0 {
		t.Fatalf("%s does not contain the %d bytes", path, len(content))
	}
	return offsets
}

// patchExtent writes data at each of the offsets.
func patchExtent(t *testing.T, path string, data []byte, offsets ...int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	for _, off := range offsets {
		_, err := f.WriteAt(data, off)
		must(t, err)
	}
	must(t, f.Close())
}

func readExtent(t *testing.T, path string, off int64, size int) []byte {
	t.Helper()
	f, err := os.Open(path)
	must(t, err)
	data := make([]byte, size)
	_, err = f.ReadAt(data, off)
	must(t, err, f.Close())
	return data
}

// flipByte inverts one byte of the file.
func flipByte(t *testing.T, path string, off int64) {
	t.Helper()
	patchExtent(t, path, []byte{^readExtent(t, path, off, 1)[0]}, off)
}
