package replica

import (
	"slices"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication"
)

// TestFitted: a list that is too long for a message loses no byte, and its pages are exact.
func TestFitted(t *testing.T) {
	var all, pages block.Set
	for n := range uint64(2*replication.MaxExtents + 5) {
		all = append(all, block.Extent{Off: 2 * n, Len: 1})
	}
	for from, more := uint64(0), true; more; {
		part := block.Extent{Off: from, Len: 1 << 40}
		got := fitted(all, part)
		if len(got) > replication.MaxExtents || !slices.Equal(got.Common(all), all.Within(part)) {
			t.Fatalf("%d extents from byte %d on lack something, or are too many", len(got), from)
		}
		if more = len(got) == replication.MaxExtents; more {
			from, got = got[len(got)-1].Off, got[:len(got)-1]
		}
		pages = append(pages, got...)
	}
	if !slices.Equal(pages, all) {
		t.Errorf("the pages have %d extents, not %d", len(pages), len(all))
	}
}
