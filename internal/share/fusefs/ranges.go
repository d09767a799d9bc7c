//go:build linux

package fusefs

import (
	"cmp"
	"slices"

	"github.com/cask-storage/cask/internal/share/nfs"
)

// ranges are the locks of one owner on one file: sorted, and without overlaps.
type ranges []nfs.Range

func (all ranges) without(r nfs.Range) (rest ranges) {
	for _, have := range all {
		if have.First < r.First {
			rest = append(rest, nfs.Range{First: have.First, Last: min(have.Last, r.First-1), Exclusive: have.Exclusive})
		}
		if have.Last > r.Last {
			rest = append(rest, nfs.Range{First: max(have.First, r.Last+1), Last: have.Last, Exclusive: have.Exclusive})
		}
	}
	return rest
}

// with joins neighbors of the same type.
func (all ranges) with(r nfs.Range) (joined ranges) {
	all = append(all.without(r), r)
	slices.SortFunc(all, func(a, b nfs.Range) int { return cmp.Compare(a.First, b.First) })
	for _, next := range all {
		if last := len(joined) - 1; last >= 0 && joined[last].Last+1 == next.First && joined[last].Exclusive == next.Exclusive {
			joined[last].Last = next.Last
		} else {
			joined = append(joined, next)
		}
	}
	return joined
}

// sharedIn downgrades what is held of r, and adds nothing.
func (all ranges) sharedIn(r nfs.Range) ranges {
	next := all
	for _, have := range all {
		if part := (nfs.Range{First: max(have.First, r.First), Last: min(have.Last, r.Last)}); part.First <= part.Last {
			next = next.with(part)
		}
	}
	return next
}
