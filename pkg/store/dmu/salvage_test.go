//go:build caskzfs

package dmu_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// firstParent is what the first indirect block of a volume maps.
const firstParent = 512 << 10

// checkSalvaged opens an extent whose first indirect block is damaged. That needs AcceptLoss once,
// and costs only what is below that block.
func checkSalvaged(t *testing.T, o dmu.Options, want []byte) {
	t.Helper()
	if _, err := dmu.Open(o); !errors.Is(err, store.ErrCorrupt) || !strings.Contains(err.Error(), "--accept-loss") {
		t.Errorf("before the loss is accepted: %v", err)
	}
	for _, o.AcceptLoss = range []bool{true, false} {
		s := open(t, o)
		got := make([]byte, len(want)-firstParent)
		must(t, s.ReadAt(got, firstParent))
		if !bytes.Equal(got, want[firstParent:]) {
			t.Error("the rest of the volume has changed")
		}
		if lost, err := s.Lost(); err != nil || !slices.Equal(lost, block.Set{{Len: firstParent}}) {
			t.Errorf("lost: %v, %v", lost, err)
		}
		if err := s.ReadAt(got[:4096], 0); !errors.Is(err, store.ErrCorrupt) {
			t.Errorf("a read of what is lost: %v", err)
		}
		must(t, s.Close())
	}
	if stockRefuses(t, o) {
		t.Error("stock ZFS refuses the pool")
	}
}

// TestAcceptLossWithDamagedIndirectBlock: a crash leaves a write in the journal or the intent log
// that begins below a damaged indirect block, and ends below a good one. The open that fails has
// replayed the write before it, and ZFS asserts that no record is noted as done twice.
func TestAcceptLossWithDamagedIndirectBlock(t *testing.T) {
	if runInChild(t) {
		return
	}
	for name, noJournal := range logs {
		t.Run(name, func(t *testing.T) {
			for range 10 {
				o, want := extent(t, 64*mib), random(3*mib)
				o.NoJournal = noJournal
				s := create(t, o)
				commit(t, s, 0, want)
				must(t, s.Close())
				at := firstParentAt(t, o) // zdb refuses the pool once it needs its journal
				s = openSettled(t, o)
				commit(t, s, 32*mib, random(4096)) // the first flush waits for a TXG
				txg := s.TXG()
				for _, off := range []uint64{2*mib + 64<<10, firstParent - 8192, 2 * mib} {
					data := random(16 << 10)
					commit(t, s, off, data)
					copy(want[off:], data)
				}
				crashed, logged := copied(t, o), s.TXG() == txg
				must(t, s.Close())
				if logged {
					spoilSector(t, crashed, at)
					checkSalvaged(t, crashed, want)
					return
				}
			}
			t.Fatal("ZFS always synced before the extent was copied")
		})
	}
}

// TestAcceptLossInLargeUnmap: an unmap that takes several transactions meets the damage when its
// mark has moved already. Each later open tries to finish it.
func TestAcceptLossInLargeUnmap(t *testing.T) {
	if runInChild(t) {
		return
	}
	o := extent(t, 128*mib)
	s := create(t, o)
	commit(t, s, 0, random(3*mib))
	commit(t, s, 127*mib, random(4096))
	must(t, s.Close())
	spoilIndirect(t, o)
	s = open(t, o)
	if err := s.Apply([]store.Op{{Kind: store.Unmap, Seq: s.Info().Mark + 1, Extent: block.Extent{Len: 100 * mib}}}); err == nil {
		t.Fatal("the unmap has not met the damage")
	}
	must(t, s.Close())
	checkSalvaged(t, o, make([]byte, 3*mib))
}
