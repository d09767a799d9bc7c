//go:build caskzfs

package datapath

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

const (
	labelBytes      = 4 * mib // of a pool's device, before the address 0 of its blocks
	pointersInBlock = 64      // of an indirect block
)

// indirectLine matches zdb's line for an indirect block above records: offset and address.
var indirectLine = regexp.MustCompile(`(?m)^ *([0-9a-f]+) +L1 +0:([0-9a-f]+):[1-9a-f]`)

// indirectBlock is where an extent's file has the pointers to a part of the volume.
type indirectBlock struct {
	covers block.Extent
	at     int64
	sector []byte // its first one
}

// listIndirectBlocks needs a replica that was stopped, not killed.
func (v *testVolume) listIndirectBlocks(p *replicaProcess) (all []indirectBlock) {
	out, err := runZdb(v.findZdb(), p.decryptExtent(), "-ddddd", "cask/vol", "1")
	v.must(err)
	f, err := os.Open(p.extentPath())
	v.must(err)
	defer f.Close()
	for _, m := range indirectLine.FindAllSubmatch(out, -1) {
		off, offErr := strconv.ParseUint(string(m[1]), 16, 64)
		at, atErr := strconv.ParseInt(string(m[2]), 16, 64)
		b := indirectBlock{block.Extent{Off: off, Len: pointersInBlock * v.record}, labelBytes + at, make([]byte, sectorSize)}
		_, err := f.ReadAt(b.sector, b.at)
		v.must(errors.Join(offErr, atErr, err))
		all = append(all, b)
	}
	return all
}

// salvageExtent follows docs/recovery.md with a copy of a killed replica's extent, in which an
// indirect block is damaged. All that is not below that block must be readable.
func (v *testVolume) salvageExtent() {
	v.heal()
	v.flush()
	v.awaitEqualReplicas()
	p := pick(v.rng, v.members...)
	v.stopReplicas(syscall.SIGTERM, p)
	blocks := v.listIndirectBlocks(p)
	v.heal()
	if len(blocks) == 0 {
		return
	}
	bad, history := pick(v.rng, blocks...), []image{slices.Clone(v.live)}
	for range 4 { // commits, as of a database
		v.stamp++
		off := v.rng.Uint64N(v.live.size()/v.record) * v.record
		v.change([]change{{op: block.OpWrite, stamp: v.stamp, extent: block.Extent{Off: pick(v.rng, off, bad.covers.Off), Len: v.record}}})
		v.flush()
		history = append(history, slices.Clone(v.live))
	}
	v.stopReplicas(syscall.SIGKILL, p)
	v.note("%v: salvage a copy of the extent, with a bad indirect block above %v", p, bad.covers)
	path := filepath.Join(v.dir, "salvaged")
	v.must(copyWithDamage(p.extentPath(), path, bad))
	got, err := readSalvaged(path, v.live.size())
	if err != nil {
		v.fail("replica %v: one bad indirect block makes the whole extent unreadable: %v", p, err)
	}
	for i, s := range got {
		excused := bad.covers.Overlaps(extentOf(i)) || v.damage[v.findRecord(i)]&p.bit != 0
		if !excused && !slices.ContainsFunc(history, func(m image) bool { return m[i] == s }) {
			v.fail("the salvaged extent of replica %v has %v at byte %d, want %v", p, s, extentOf(i).Off, v.live[i])
		}
	}
	v.must(os.Remove(path))
	v.heal()
}

// copyWithDamage copies a sparse file, and corrupts the block unless ZFS has reused its place.
func copyWithDamage(from, to string, bad indirectBlock) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	err = visitData(in, func(p []byte, off int64) error {
		if at := bad.at - off; at >= 0 && at < int64(len(p)) && bytes.HasPrefix(p[at:], bad.sector) {
			slices.Reverse(p[at : at+sectorSize])
		}
		_, err := out.WriteAt(p, off)
		return err
	})
	return errors.Join(err, out.Truncate(info.Size()), out.Sync(), out.Close())
}

// readSalvaged opens an extent as cask-replica --replay --accept-loss does.
func readSalvaged(path string, size uint64) (image, error) {
	s, err := dmu.Open(dmu.Options{Path: path, Keys: diskKeys(), NoJournal: true, AcceptLoss: true})
	if err != nil {
		return nil, fmt.Errorf("open with the loss accepted: %w", err)
	}
	got, err := readStore(s, View{Size: size})
	return got, errors.Join(err, s.Close())
}
