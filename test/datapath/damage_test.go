//go:build caskzfs

package datapath

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
	"github.com/cask-storage/cask/pkg/block"
)

// maxDamaged keeps the damage below what makes a replica give up.
const maxDamaged = 3

// damage has, for each damaged record, the replicas that may fail to read it in the volume or
// in a snapshot.
type damage map[block.Extent]replicaSet

func (d damage) touches(e block.Extent) bool {
	for record := range d {
		if record.Overlaps(e) {
			return true
		}
	}
	return false
}

// listLost returns the records that all replicas may fail to read.
func (d damage) listLost(all replicaSet) (lost block.Set) {
	for record, on := range d {
		if on == all {
			lost = lost.With(record)
		}
	}
	return lost
}

func (v *testVolume) findRecord(sector int) block.Extent {
	return block.Extent{Off: extentOf(sector).Off / v.record * v.record, Len: v.record}
}

// isLost reports whether the host may get a medium error for a sector.
func (v *testVolume) isLost(sector int) bool {
	return v.damage[v.findRecord(sector)] == v.allReplicas() || v.needsBadSource(extentOf(sector))
}

// spreadDamage notes that a rebuild may run now. Where no replica in sync is known to have a good
// copy, the rebuilt one gets none.
func (v *testVolume) spreadDamage() {
	for record, on := range v.damage {
		if v.synced&^on != 0 {
			continue
		}
		for _, p := range v.listRunning() {
			v.damage[record] |= p.bit
		}
	}
}

// chooseVictim returns a sector with noise. It prefers one that only a snapshot still has, because
// no write and no repair replaces that.
func (v *testVolume) chooseVictim() (sector int, content stamp, found bool) {
	from := v.live
	if len(v.snapshots) > 0 && v.chance(80) {
		s := pick(v.rng, v.snapshots...)
		from, v.corrupted = s.image, s.Seq
	}
	var all, replaced []int
	for i, s := range from {
		if !s.isNoise() {
			continue
		}
		if all = append(all, i); s != v.live[i] {
			replaced = append(replaced, i)
		}
	}
	if len(replaced) > 0 {
		all = replaced
	}
	if len(all) == 0 {
		return 0, 0, false
	}
	sector = pick(v.rng, all...)
	return sector, from[sector], true
}

// corruptOne makes a bad sector on the disk of one replica. It prefers the first one, as reads and
// rebuilds do.
func (v *testVolume) corruptOne() {
	running := v.listRunning()
	v.corruptRecord(pick(v.rng, running[0], pick(v.rng, running...)))
}

// corruptAll makes a bad sector in all copies of a record.
func (v *testVolume) corruptAll() {
	v.heal()
	v.corruptRecord(v.members...)
}

func (v *testVolume) corruptRecord(victims ...*replicaProcess) {
	sector, content, found := v.chooseVictim()
	if !found || len(v.damage) >= maxDamaged {
		return
	}
	v.awaitSync()
	v.flush()
	v.stopReplicas(syscall.SIGTERM, victims...)
	data := make([]byte, sectorSize)
	fillSector(data, content, sector)
	for _, p := range victims {
		n, err := corruptCopies(p.extentPath(), blockdevtest.FindInFile(v.t, p.decryptExtent(), data[200:232]))
		v.must(err)
		v.note("%v: corrupt %d copies of %v in record %v", p, n, content, v.findRecord(sector))
		v.damage[v.findRecord(sector)] |= p.bit
	}
	v.startReplicas(victims...)
	v.awaitSync()
}

// corruptCopies changes some bytes at each offset of a file, and returns the number of offsets.
func corruptCopies(path string, offsets []int64) (n int, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	for _, off := range offsets {
		_, failed := f.WriteAt([]byte("corrupted"), off)
		err = errors.Join(err, failed)
	}
	return len(offsets), errors.Join(err, f.Sync(), f.Close())
}

// visitData calls visit for each part of a sparse file that is no hole.
func visitData(f *os.File, visit func(p []byte, off int64) error) error {
	for end := int64(0); ; {
		off, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, syscall.ENXIO) {
			return nil
		}
		if err == nil {
			end, err = f.Seek(off, unix.SEEK_HOLE)
		}
		if err != nil {
			return err
		}
		p := make([]byte, end-off)
		if _, err := f.ReadAt(p, off); err != nil {
			return err
		}
		if err := visit(p, off); err != nil {
			return err
		}
	}
}
