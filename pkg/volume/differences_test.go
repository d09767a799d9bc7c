package volume

import (
	"math"
	"slices"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication"
)

// TestPages: a page ends where the list of a replica stops being exact.
func TestPages(t *testing.T) {
	var long block.Set
	for n := range uint64(replication.MaxExtents) {
		long = append(long, block.Extent{Off: 2 * n, Len: 1})
	}
	last := len(long) - 1
	x := &difference{req: &Request{Extent: block.Extent{Off: 2}}, end: math.MaxUint64, list: list{asked: map[*peer]bool{}}}
	for _, answer := range []block.Set{long, {{Len: 1 << 30}}} { // the second replica was rebuilt
		p := &peer{shared: &shared{}}
		x.ask(p)
		p.answered(replication.Message{Type: replication.Extents, ID: p.lastID, Extents: answer})
	}
	if got := x.page(); got.Next != long[last].Off || !slices.Equal(got.Extents, long[1:last]) {
		t.Errorf("%d extents, the next page at %d", len(got.Extents), got.Next)
	}
}
