package index

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

// The slots of entries that have no data. These values are frozen.
const (
	Zero = 254
	Lost = 255 // the source could not read the block
)

const (
	runHeaderSize = 8
	frameSize     = 25
	entrySize     = 21
)

// Entry says what one block contains.
type Entry struct {
	Frame  pack.Ref
	Hash   Hash
	Block  uint16 // within its segment
	Slot   uint8  // the position in the frame, or Zero, or Lost
	Blocks uint8  // of the frame
}

// HasData reports whether the entry refers to a part.
func (e Entry) HasData() bool { return e.Slot < Zero }

// Same reports whether two entries certainly describe the same bytes.
func (e Entry) Same(o Entry) bool {
	if e.HasData() && o.HasData() {
		return e.Hash == o.Hash
	}
	return e.Slot == Zero && o.Slot == Zero
}

func encodeRun(entries []Entry) []byte {
	be := binary.BigEndian
	numbers := map[pack.Ref]uint16{}
	frames := make([]byte, runHeaderSize, runHeaderSize+len(entries)*(entrySize+frameSize/FrameBlocks+1))
	rows := make([]byte, 0, len(entries)*entrySize)
	for _, e := range entries {
		number, known := numbers[e.Frame]
		if e.HasData() && !known {
			number = uint16(len(numbers))
			numbers[e.Frame] = number
			frames = be.AppendUint64(be.AppendUint64(frames, e.Frame.Object.Begun), e.Frame.Object.Random)
			frames = append(be.AppendUint32(be.AppendUint32(frames, e.Frame.Offset), e.Frame.Length), e.Blocks)
		}
		rows = append(be.AppendUint16(be.AppendUint16(rows, e.Block), number), e.Slot)
		rows = append(rows, e.Hash[:]...)
	}
	be.PutUint32(frames, uint32(len(numbers)))
	be.PutUint32(frames[4:], uint32(len(entries)))
	return append(frames, rows...)
}

func decodeRun(data []byte) ([]Entry, error) {
	be := binary.BigEndian
	if len(data) < runHeaderSize {
		return nil, errors.New("the run has no header")
	}
	frames, count := int64(be.Uint32(data)), int64(be.Uint32(data[4:]))
	if count > SegmentBlocks || frames > count || int64(len(data)) != runHeaderSize+frames*frameSize+count*entrySize {
		return nil, fmt.Errorf("a run of %d bytes cannot have %d frames and %d entries", len(data), frames, count)
	}
	table, rows := data[runHeaderSize:], data[runHeaderSize+frames*frameSize:]
	entries := make([]Entry, count)
	for i := range entries {
		row := rows[i*entrySize:]
		e := Entry{Block: be.Uint16(row), Slot: row[4]}
		if e.Block >= SegmentBlocks || i > 0 && e.Block <= entries[i-1].Block {
			return nil, fmt.Errorf("entry %d is out of order", i)
		}
		if number := int64(be.Uint16(row[2:])); e.HasData() && number < frames {
			f := table[number*frameSize:]
			e.Frame = pack.Ref{Object: pack.ID{Begun: be.Uint64(f), Random: be.Uint64(f[8:])}, Offset: be.Uint32(f[16:]), Length: be.Uint32(f[20:])}
			e.Blocks, e.Hash = f[24], Hash(row[5:entrySize])
		}
		if e.HasData() && (e.Slot >= e.Blocks || e.Blocks > FrameBlocks) {
			return nil, fmt.Errorf("entry %d is outside its frame", i)
		}
		entries[i] = e
	}
	return entries, nil
}

// Overlay merges two runs. The newer one wins.
func Overlay(older, newer []Entry) []Entry {
	if len(older) == 0 {
		return newer
	}
	if len(newer) == 0 {
		return older
	}
	merged := make([]Entry, 0, min(len(older)+len(newer), SegmentBlocks))
	for _, e := range newer {
		for ; len(older) > 0 && older[0].Block <= e.Block; older = older[1:] {
			if older[0].Block < e.Block {
				merged = append(merged, older[0])
			}
		}
		merged = append(merged, e)
	}
	return append(merged, older...)
}

// View is the overlay of runs.
type View struct {
	Entries []Entry
	// Damage is not nil if a run is unreadable. Entries then has the newer runs only, and all other blocks are unknown.
	Damage error
}

// Find returns the entry of a block. An unknown block counts as lost.
func (v View) Find(block uint16) Entry {
	i, found := slices.BinarySearchFunc(v.Entries, block, func(e Entry, b uint16) int { return cmp.Compare(e.Block, b) })
	switch {
	case found:
		return v.Entries[i]
	case v.Damage != nil:
		return Entry{Block: block, Slot: Lost}
	}
	return Entry{Block: block, Slot: Zero}
}

// Select returns the blocks of the entries that match.
func (v View) Select(match func(Entry) bool) *Bitmap {
	var b Bitmap
	for _, e := range v.Entries {
		if match(e) {
			b.Set(e.Block)
		}
	}
	return &b
}

// Allocated returns the blocks that are not known to be zero.
func (v View) Allocated() *Bitmap {
	if v.Damage != nil {
		return All().Without(v.Select(func(e Entry) bool { return e.Slot == Zero }))
	}
	return v.Select(func(e Entry) bool { return e.Slot != Zero })
}
