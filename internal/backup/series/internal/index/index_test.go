package index

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

func FuzzNodes(f *testing.F) {
	frame := pack.Ref{Object: pack.ID{Begun: 1, Random: 2}, Offset: 3, Length: 4}
	f.Add(encodeRun([]Entry{{Block: 1, Slot: Zero}, {Block: 2, Slot: 1, Blocks: 2, Frame: frame, Hash: Hash{5}}, {Block: 9, Slot: Lost}}))
	ref, _ := Ref{frame, Hash{5}}.MarshalText()
	f.Add([]byte(`{"3":{"ref":"` + string(ref) + `","lost":1,"runs":[{"ref":"` + string(ref) + `","entries":3}]}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = decodeRoot(data)
		_, _ = decodeDirectory(data)
		entries, err := decodeRun(data)
		if err != nil {
			return
		}
		View{Entries: entries}.Allocated()
		blocks := map[pack.Ref]uint8{}
		for _, e := range entries {
			if other, ok := blocks[e.Frame]; ok && other != e.Blocks {
				return // no writer stores one frame with two lengths
			}
			blocks[e.Frame] = e.Blocks
		}
		if again, err := decodeRun(encodeRun(entries)); err != nil || !slices.Equal(again, entries) {
			t.Fatalf("%v became %v: %v", entries, again, err)
		}
	})
}

// TestStacksStayShort: whatever the sizes of the changes, a directory that a writer makes can be read.
func TestStacksStayShort(t *testing.T) {
	random := rand.New(rand.NewPCG(seedtest.Choose(t), 0))
	for name, size := range map[string]func(round int) int{
		"one block": func(int) int { return 1 },
		"halving":   func(round int) int { return SegmentBlocks >> (round % 16) },
		"random":    func(int) int { return 1 + random.IntN(1<<random.IntN(16)) },
	} {
		var runs []Run
		added, rewritten := 0, 0
		for round := range 50000 {
			n := size(round)
			keep, cost := chooseMerge(runs, n, creditPerEntry*n)
			runs = append(runs[:keep], Run{Entries: min(cost+n, SegmentBlocks)})
			if added, rewritten = added+n, rewritten+cost; len(runs) > maxRuns {
				t.Fatalf("%s: %v", name, runs)
			}
		}
		if rewritten > 16*added {
			t.Errorf("%s: %d entries were rewritten for %d", name, rewritten, added)
		}
	}
}
