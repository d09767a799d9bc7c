//go:build caskzfs

package datapath

import (
	"fmt"
	"slices"

	"github.com/cask-storage/cask/pkg/block"
)

const (
	maxBatch   = 4        // operations in flight
	remembered = maxBatch // extents in each list of a workload
)

// change is a write, a trim or a write of zeroes.
type change struct {
	op     block.Op
	extent block.Extent
	stamp  stamp
	fua    bool
}

func (c change) String() string {
	s := fmt.Sprintf("%v %v", c.op, c.extent)
	if c.op == block.OpWrite {
		s = fmt.Sprintf("%v %v", c.stamp, c.extent)
	}
	if c.fua {
		s += " FUA"
	}
	return s
}

func (c change) buildRequest() *block.Request {
	r := &block.Request{Op: c.op, Extent: c.extent, FUA: c.fua}
	if c.op == block.OpWrite {
		p := make([]byte, c.extent.Len)
		for i := range len(p) / sectorSize {
			fillSector(p[i*sectorSize:][:sectorSize], c.stamp, int(c.extent.Off/sectorSize)+i)
		}
		r.Bufs = [][]byte{p}
	}
	return r
}

// workload behaves like a file system with short-lived files: it often frees what it has just
// written, and writes where it has just freed.
type workload struct{ written, freed []block.Extent }

func keepLatest[T any](list []T, x T, n int) []T {
	list = append(list, x)
	return list[max(0, len(list)-n):]
}

func (v *testVolume) chooseExtent() block.Extent {
	unit, most := v.record, uint64(6)
	switch k := v.rng.IntN(100); {
	case k < 30:
		unit, most = sectorSize, pick(v.rng, 1, 8, 3*v.record/sectorSize)
	case k < 36:
		unit, most = 4096, mib/4096
	}
	off := v.rng.Uint64N(v.live.size()/unit) * unit
	return block.Extent{Off: off, Len: min((1+v.rng.Uint64N(most))*unit, v.live.size()-off)}
}

func (v *testVolume) chooseChange() change {
	c, w := change{op: block.OpWrite, extent: v.chooseExtent(), fua: v.chance(8)}, &v.load
	if v.chance(42) {
		c.op = pick(v.rng, block.OpUnmap, block.OpWriteZeroes)
		switch k := v.rng.IntN(100); {
		case k < 70 && len(w.written) > 0:
			c.extent = pick(v.rng, w.written...)
		case k > 98:
			c.extent.Len = v.live.size() - c.extent.Off
		}
		return c
	}
	if v.chance(15) && len(w.freed) > 0 {
		c.extent = pick(v.rng, w.freed...)
		c.extent.Len = min(c.extent.Len, mib)
	}
	v.stamp++
	c.stamp = v.stamp
	return c
}

// chooseBatch returns changes that do not overlap, because requests in flight have no order.
func (v *testVolume) chooseBatch() (batch []change) {
	for range 1 + v.rng.IntN(maxBatch) {
		c := v.chooseChange()
		if len(batch) > 0 && v.chance(30) { // a small change right after the last one
			c.extent = block.Extent{Off: batch[len(batch)-1].extent.End() % v.live.size(), Len: sectorSize}
		}
		if slices.ContainsFunc(batch, func(o change) bool { return o.extent.Overlaps(c.extent) }) || v.needsBadSource(c.extent) {
			continue
		}
		if c.op == block.OpWrite {
			v.load.written = keepLatest(v.load.written, c.extent, remembered)
		} else {
			v.load.freed = keepLatest(v.load.freed, c.extent, remembered)
		}
		batch = append(batch, c)
	}
	return batch
}

// chooseCleanup returns a batch that frees the latest writes, as when a job deletes its files.
func (v *testVolume) chooseCleanup() (batch []change) {
	for _, e := range v.load.written {
		if !slices.ContainsFunc(batch, func(o change) bool { return o.extent.Overlaps(e) }) {
			batch = append(batch, change{op: pick(v.rng, block.OpUnmap, block.OpWriteZeroes), extent: e})
		}
	}
	return batch
}
