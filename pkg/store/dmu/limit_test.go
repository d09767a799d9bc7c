//go:build caskzfs

package dmu_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// roomyPool grows one file to any size, as a pool with a high overcommitPercent does.
type roomyPool struct{ ioc.Engine }

func (roomyPool) Grow(_ context.Context, path string, size uint64) error {
	return os.Truncate(path, int64(size))
}

// checkAnonymousMemory fails unless the memory for I/O still fits next to that of an idle store.
func checkAnonymousMemory(t *testing.T, when string) {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	must(t, err)
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kib int
	_, err = fmt.Sscan(rest, &kib)
	must(t, err)
	t.Logf("%s: %d MiB", when, kib>>10)
	const limit = 512 << 20 // of a replica's container
	if kib<<10 > limit-dmu.MinMemory {
		t.Errorf("%s: the idle replica has %d MiB, and would be killed under load", when, kib>>10)
	}
}

// TestMemoryOfGrownVolume: growth that would exceed the memory limit is refused before the
// extent grows. The size that the refusal names fits, also after a restart.
func TestMemoryOfGrownVolume(t *testing.T) {
	if runInChild(t) {
		return
	}
	const from = 1 << 30
	o := extent(t, from)
	must(t, os.Truncate(o.Path, int64(replica.ExtentSize(from))))
	s := create(t, o)
	commit(t, s, 0, random(4096))
	extents := replica.Extents{Ctx: t.Context(), Engine: roomyPool{}, Name: o.Path}
	refusal := extents.Grow(s, 2<<40)
	if info, err := os.Stat(o.Path); err != nil || !errors.Is(refusal, store.ErrNoSpace) || info.Size() > 2*from {
		t.Fatalf("growth to 2 TiB: %v; the extent: %v, %v", refusal, info, err)
	}
	_, rest, _ := strings.Cut(refusal.Error(), "at most ")
	var to uint64
	_, err := fmt.Sscanf(rest, "%dGi", &to)
	must(t, err, extents.Grow(s, to<<30))
	mustApply(t, s, store.Op{Kind: store.Resize, Seq: 2, Extent: block.Extent{Off: from, Len: to<<30 - from}})
	checkAnonymousMemory(t, fmt.Sprintf("grown to %d GiB", to))
	must(t, s.Close())
	s = open(t, o)
	checkAnonymousMemory(t, "open again")
	must(t, s.Close())
}

// TestMemoryOfLargestVolume uses tmpfs, because a file on ext4 ends at 16 TiB.
func TestMemoryOfLargestVolume(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, replica.MaxVolumeSize/1024)
	f, err := os.CreateTemp("/dev/shm", "cask-test-")
	must(t, err)
	t.Cleanup(func() { must(t, os.Remove(f.Name())) })
	o.Path, o.Size = f.Name(), replica.MaxVolumeSize
	must(t, f.Truncate(ioc.MaxSize))
	if _, err := dmu.Create(o); !errors.Is(err, store.ErrNoSpace) {
		t.Fatalf("an extent of 1 PiB: %v", err)
	}
	must(t, f.Truncate(int64(replica.ExtentSize(o.Size)+o.Size)), f.Close()) // with room for a full snapshot
	s := create(t, o)
	commit(t, s, o.Size-4096, random(4096))
	checkAnonymousMemory(t, "the largest volume")
	must(t, s.Close())
}
