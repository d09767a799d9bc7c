//go:build caskzfs

package dmu

// #include "shim.h"
import "C"

// ZFS divides a pool into metaslabs when it creates it, and keeps their size when the pool grows.
// Each one takes memory, also when it is empty.
const (
	metaslabMemory  = 12 << 10 // about 10.4 KiB, and a margin
	largestMetaslab = 16 << 30 // that ZFS gives a new pool
	leastMetaslabs  = 1024     // fit into MinMemory
)

// maxMetaslabs is how many fit into the memory that I/O and caches leave.
func (o Options) maxMetaslabs() uint64 {
	return max(leastMetaslabs, (o.Memory-MinMemory-o.moreCache())/metaslabMemory)
}

// MaxExtent returns the size in bytes that the extent may grow to within Options.Memory. It is
// never less than what the pool has. Any goroutine may call it.
func (s *Store) MaxExtent() (uint64, error) {
	if err := s.enter("the size of its metaslabs"); err != nil {
		return 0, err
	}
	defer s.leave()
	const labels = 1 << 20 // the pool's size is rounded down
	return max(s.opt.maxMetaslabs()*uint64(C.cask_metaslab_size(s.vol)), s.bytes.Load()+labels), nil
}
