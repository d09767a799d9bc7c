// Package placement has the rules by which a new volume finds its nodes, for
// the two who need them: the operator, which places the replicas, and the CSI
// driver, which tells how large a volume can be. Pure.
package placement

import (
	"slices"
	"sort"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block/origin"
	"github.com/cask-storage/cask/pkg/store"
)

const mib = 1 << 20

// Extent is what a replica of a volume of so many bytes takes of its pool.
func Extent(volume int64) int64 { return int64(store.ExtentSize(uint64(volume))) } //nolint:gosec // sizes are far below 1<<63

// BaseExtent is what a replica of v takes of its pool, without what snapshots keep. A size that
// the volume has not got takes no room.
func BaseExtent(v *v1alpha1.Volume) int64 {
	size := v.CurrentSize()
	if s := v.Spec.Source; s != nil {
		size += int64(origin.Head(uint64(s.Size.Value()))) //nolint:gosec // far below 1<<63
	}
	return Extent(size)
}

// Copy is what a copy of a replica takes that has so many bytes reserved, of which base are for
// the volume itself. The copy reserves its own margin for each snapshot, which the original may
// have used up.
func Copy(base, reserved int64) int64 {
	if reserved <= base {
		return base
	}
	return base + int64(store.SnapshotRoom(uint64(reserved-base))) //nolint:gosec // as in Extent
}

// Volume is the size of the largest volume whose extents have at most so many
// bytes, in whole MiB; 0 when there is none.
func Volume(extent int64) int64 {
	const largest = 1 << 60 // Extent of more would overflow
	mibs := int(min(max(extent, 0), largest) / mib)
	return int64(sort.Search(mibs, func(n int) bool { return Extent(int64(n+1)*mib) > extent })) * mib
}

// Least is how many of its replicas a new volume needs to begin. It never
// begins with a weaker promise than the declared one:
//
//   - A majority of those it begins with is as many replicas as a majority of
//     all: 2 of 3, 4 of 5, 6 of 7, and all of an even number. So each write is on
//     as many replicas as declared, and as many stay when some fail.
//   - Consistency all, and zones, name replicas that have to have each write:
//     such a volume needs all of them, unless minVoters says that fewer will do.
//   - It never needs fewer than minVoters.
func Least(s *v1alpha1.VolumeSpec) int {
	all := int(s.Replicas)
	majority := max(1, all-all%2)
	switch {
	case s.MinVoters != nil:
		return min(all, max(majority, int(*s.MinVoters)))
	case s.Consistency == "all" || s.Zones != "":
		return all
	}
	return min(all, majority)
}

// Room is the space that is available on nodes, in bytes for each.
type Room struct {
	Open []int64 // nodes that take a replica now
	Away []int64 // nodes that will again: cordoned ones, and those that are not ready
}

// Extent is the size of the largest extents with which a volume can begin: on
// at least least nodes now, and with room for its other replicas on the nodes
// that come back. Where there are fewer nodes than replicas, new ones may still
// come; where only space is missing, a volume would never be complete. It is
// negative when there are too few nodes.
func (r Room) Extent(replicas, least int) int64 {
	all := slices.Concat(r.Open, r.Away)
	return min(largest(r.Open, least), largest(all, min(replicas, len(all))))
}

// largest is the nth largest of sizes, -1 when there are fewer.
func largest(sizes []int64, n int) int64 {
	if n < 1 || n > len(sizes) {
		return -1
	}
	sorted := slices.Sorted(slices.Values(sizes))
	return sorted[len(sorted)-n]
}
