package store

// MaxVolumeSize is the size of the largest volume, in bytes. Its replicas and its target fit into
// their default memory limits, also with snapshots, or as a clone.
const MaxVolumeSize uint64 = 64 << 40

// ExtentSize is the size of the extent for a volume of size bytes. Besides the data,
// ZFS needs room for labels, its own reserve (1/32, at least 128 MiB), a log (64 MiB
// and more) and metadata (1/64 with the smallest records). It also writes overwritten
// data to a new place. With little free room that means small pieces and more waiting:
// a full volume handles nearly twice as many random writes with 1/5 free as with 1/10.
// Extents are sparse files.
func ExtentSize(size uint64) uint64 {
	const mib = 1 << 20
	return (size + size/4 + 512*mib + mib - 1) / mib * mib
}

// SnapshotRoom is what an extent gets besides ExtentSize so that snapshots can keep so many
// bytes. It has a margin for what is written until the next snapshot is taken.
func SnapshotRoom(kept uint64) uint64 { return kept + kept/16 + 64<<20 }
