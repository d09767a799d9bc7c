//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

const firstHeader, secondHeader = 1 * mib, 3 * mib

// writeMarkers writes in each way that reaches the disk, and returns the content.
func writeMarkers(t *testing.T, s *dmu.Store, marker []byte) []byte {
	content := make([]byte, s.Info().Size)
	for i, size := range []int{512, 8 << 10, 1 << 20} {
		data := bytes.Repeat(marker, size/len(marker))
		copy(content[i*mib:], data)
		mustApply(t, s, writeOp(history.Seq(i+1), uint64(i*mib), data))
		must(t, s.Flush())
	}
	must(t, s.SetMeta(marker), s.SetDescription(marker))
	return content
}

func checkContent(t *testing.T, s store.Store, want []byte) {
	t.Helper()
	if at := storetest.FirstDiff(storetest.Content(t, s), want); at >= 0 {
		t.Errorf("the content differs at byte %d", at)
	}
}

// The extent without a key shows that the search would find the marker.
func TestMarkerIsNotOnTheDisk(t *testing.T) {
	if runInChild(t) {
		return
	}
	marker := random(32)
	for _, way := range []string{"plain", "journal", "log", "vhost-user"} {
		o := extent(t, 4*mib)
		file := o.Path
		if way == "vhost-user" {
			b := newBackEnd(t, "qemu", 4*mib)
			o, file = b.o, b.file
		}
		if o.NoJournal, o.Compression = way == "log", "off"; way != "plain" {
			o.Keys = diskkeytest.Ring("a")
		}
		s := create(t, o)
		content := writeMarkers(t, s, marker)
		found := len(blockdevtest.FindInFile(t, file, marker))
		must(t, s.Close())
		found += len(blockdevtest.FindInFile(t, file, marker)) + len(blockdevtest.FindInFile(t, file, []byte("cask volume")))
		if (found > 0) != (way == "plain") {
			t.Errorf("%s: the marker is on the disk %d times", way, found)
		}
		o.Keys = diskkeytest.Ring("b", "a")
		s = open(t, o)
		must(t, s.Rekey(o.Keys), s.Close())
		o.Keys = o.Keys[:1]
		s = open(t, o)
		checkContent(t, s, content)
		if id := s.KeyID(); (id == o.Keys[0].ID()) == (way == "plain") {
			t.Errorf("%s: it has the key %q", way, id)
		}
		must(t, s.Close())
	}
}

func TestEncryptedConformance(t *testing.T) {
	if runInChild(t) {
		return
	}
	runRandomConformance(t, func(o *dmu.Options) { o.Keys = diskkeytest.Ring("a") })
}

func runRandomConformance(t *testing.T, change func(*dmu.Options)) {
	var o dmu.Options
	runSuite := storetest.Run
	if testing.Short() {
		runSuite = storetest.RunRandom
	}
	runSuite(t, storetest.Factory{
		Exact: true, Rounds: 100,
		Create: func(t *testing.T) store.Store {
			o = extent(t, storetest.Size)
			change(&o)
			return create(t, o)
		},
		Reopen: func(t *testing.T, s store.Store) store.Store {
			must(t, s.Close())
			return open(t, o)
		},
	})
}

func createEncrypted(t *testing.T) (dmu.Options, []byte) {
	o := extent(t, 4*mib)
	o.Keys = diskkeytest.Ring("a")
	s := create(t, o)
	content := writeMarkers(t, s, random(32))
	must(t, s.Close())
	return o, content
}

func TestWrongKeyChangesNothing(t *testing.T) {
	o, content := createEncrypted(t)
	needed := o.Keys[0].ID()
	before, err := os.Stat(o.Path)
	must(t, err)
	for _, keys := range [][]string{nil, {"b"}} {
		wrong := o
		wrong.Keys = diskkeytest.Ring(keys...)
		_, opening := dmu.Open(wrong)
		_, creating := dmu.Create(wrong)
		for _, err := range []error{opening, creating, dmu.Inspect(wrong, nil)} {
			if !errors.Is(err, store.ErrKey) || errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrCorrupt) || !strings.Contains(err.Error(), needed) {
				t.Errorf("with the keys %v: %v", keys, err)
			}
		}
	}
	if after, err := os.Stat(o.Path); err != nil || !after.ModTime().Equal(before.ModTime()) {
		t.Errorf("the extent was written to: %v", err)
	}
	s := open(t, o)
	if err := s.Rekey(diskkeytest.Ring("b")); !errors.Is(err, store.ErrKey) || s.KeyID() != needed {
		t.Errorf("a change without the old key: %v, key %s", err, s.KeyID())
	}
	checkContent(t, s, content)
	must(t, s.Close())
}

func TestDamagedHeaders(t *testing.T) {
	if runInChild(t) {
		return
	}
	const inKeyslot = 100 << 10
	o, content := createEncrypted(t)
	f, err := os.Open(o.Path)
	must(t, err)
	defer f.Close()
	for _, bad := range []int64{16 << 10, firstHeader} { // a label, a header
		dmu.SetBadSector(f, bad, syscall.EIO)
		must(t, open(t, o).Close())
	}
	dmu.SetBadSector(f, 0, 0)

	flipByte(t, o.Path, firstHeader+inKeyslot)
	s := open(t, o)
	flipByte(t, o.Path, secondHeader+inKeyslot)
	must(t, s.Rekey(o.Keys), s.Close()) // from the data key in memory
	flipByte(t, o.Path, secondHeader+inKeyslot)
	s = open(t, o)
	checkContent(t, s, content)
	must(t, s.Close())

	flipByte(t, o.Path, firstHeader+inKeyslot)
	if _, err := dmu.Open(o); !errors.Is(err, store.ErrCorrupt) {
		t.Errorf("both headers are damaged: %v", err)
	}
	if _, err := dmu.Create(o); err == nil {
		t.Error("the extent is formatted again")
	}
}

// Create was killed when it had written headers, and nothing else.
func TestHeadersWithoutPool(t *testing.T) {
	other, _ := createEncrypted(t)
	for _, keys := range [][]string{nil, {"b"}} {
		o := extent(t, mib)
		o.Keys = diskkeytest.Ring(keys...)
		patchExtent(t, o.Path, readExtent(t, other.Path, firstHeader, 200<<10), firstHeader, secondHeader)
		if _, err := dmu.Open(o); !errors.Is(err, store.ErrNotFound) {
			t.Errorf("with the keys %v: %v", keys, err)
		}
		must(t, create(t, o).Close(), open(t, o).Close())
	}
}
