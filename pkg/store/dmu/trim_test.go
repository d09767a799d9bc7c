//go:build caskzfs

package dmu_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

// TestTrimAll: pieces that are too small for other trims, and were freed by an earlier process,
// go back to the file system. Writes go on meanwhile.
func TestTrimAll(t *testing.T) {
	if runInChild(t) {
		return
	}
	const span, piece = 16 * mib, 16 << 10
	dmu.SetTrimInterval(time.Hour)
	o := extent(t, span)
	s, data := create(t, o), random(span)
	for off := uint64(0); off < span; off += mib {
		mustApply(t, s, writeOp(s.Info().Mark+1, off, data[off:][:mib]))
	}
	must(t, s.Sync())
	for off := uint64(0); off < span; off += 2 * piece {
		mustApply(t, s, store.Op{Kind: store.Unmap, Seq: s.Info().Mark + 1, Extent: block.Extent{Off: off, Len: piece}})
		clear(data[off:][:piece])
	}
	must(t, s.Close())
	s = open(t, o)
	before := allocated(t, o.Path)
	for i := range uint64(32) {
		copy(data[i*piece:], random(piece))
		mustApply(t, s, writeOp(s.Info().Mark+1, i*piece, data[i*piece:][:piece]))
		must(t, s.Flush())
		s.TrimAll()
		s.Trim(true)
	}
	if returned := before - allocated(t, o.Path); returned < span/4 {
		t.Errorf("of %d bytes, %d came back", span/2, returned)
	}
	must(t, s.Close())
	s = open(t, o)
	if !bytes.Equal(storetest.Content(t, s), data) {
		t.Error("the trims have changed the content")
	}
	must(t, s.Close())
}
