// Package index maps the blocks of a volume to their hashes and to their places in parts.
//
// The index of a member is a tree: a root, a directory for each 16 GiB, and in it a stack of runs for each segment of
// 256 MiB. A run is a sorted list of entries. The newest run that has a block decides, and a block in no run is zero.
// Each node is a frame of a pack, and is never changed. So points share what they have in common, and a small change
// adds a small run without reading the older ones.
//
// Roots and directories are JSON. A run is big-endian:
//
//	frames u32, entries u32
//	each frame:  part.begun u64, part.random u64, offset u32, length u32, blocks u8
//	each entry:  block u16, frame u16, slot u8, hash [16]byte
//
// # Concurrency
//
// A Store is safe for concurrent use. What it returns is shared, and must not be changed.
package index

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

// The format. These values are frozen.
const (
	BlockSize         = 8 << 10
	FrameBlocks       = 8 // the most blocks in a frame of a part
	SegmentBlocks     = 1 << 15
	SegmentSize       = SegmentBlocks * BlockSize
	DirectorySegments = 64
	DirectorySize     = DirectorySegments * SegmentSize
	MaxSize           = 256 << 40

	maxRuns = 16 // of a segment
)

// Hash is the first half of a SHA-256.
type Hash [16]byte

// Sum returns the hash of a block or of a node.
func Sum(data []byte) Hash {
	sum := sha256.Sum256(data)
	return Hash(sum[:len(Hash{})])
}

// Ref refers to a node. The zero value refers to an empty one.
type Ref struct {
	pack.Ref
	Hash Hash
}

// IsZero reports whether the node is empty.
func (r Ref) IsZero() bool { return r == Ref{} }

// MarshalText returns OBJECT:OFFSET:LENGTH:HASH.
func (r Ref) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%s:%d:%d:%x", r.Object, r.Offset, r.Length, r.Hash), nil
}

// UnmarshalText is the reverse of MarshalText.
func (r *Ref) UnmarshalText(text []byte) error {
	if fields := strings.SplitN(string(text), ":", 4); len(fields) == 4 {
		offset, err1 := strconv.ParseUint(fields[1], 10, 32)
		length, err2 := strconv.ParseUint(fields[2], 10, 32)
		hash, err3 := hex.DecodeString(fields[3])
		if err1 == nil && err2 == nil && err3 == nil && length > 0 && len(hash) == len(r.Hash) {
			r.Offset, r.Length, r.Hash = uint32(offset), uint32(length), Hash(hash)
			return r.Object.UnmarshalText([]byte(fields[0]))
		}
	}
	return fmt.Errorf("%.100q is not a reference to a node", text)
}

// Root has the directories that are not empty, by their numbers.
type Root map[uint32]Child

// Child refers to a directory.
type Child struct {
	Ref  Ref    `json:"ref"`
	Lost uint32 `json:"lost,omitempty"` // blocks
}

// Lost counts the blocks that the source could not read.
func (r Root) Lost() (blocks uint64) {
	for _, child := range r {
		blocks += uint64(child.Lost)
	}
	return blocks
}

// Directory has the segments that are not empty, by their numbers within it.
type Directory map[uint32]Segment

// Segment is a stack of runs, the oldest first.
type Segment struct {
	Runs []Run  `json:"runs"`
	Lost uint32 `json:"lost,omitempty"` // blocks
	// Unknown stands for a segment whose directory is damaged. It is not stored.
	Unknown bool `json:"-"`
}

// Run refers to a run.
type Run struct {
	Ref     Ref `json:"ref"`
	Entries int `json:"entries"`
}

// Bytes returns the stored size of the runs.
func (s Segment) Bytes() (n int) {
	for _, run := range s.Runs {
		n += int(run.Ref.Length)
	}
	return n
}

func decodeRoot(data []byte) (Root, error) {
	var root Root
	if err := json.Unmarshal(data, &root); err != nil {
		return nil, err
	}
	for n, child := range root {
		if n >= MaxSize/DirectorySize || child.Ref.IsZero() {
			return nil, fmt.Errorf("directory %d is invalid", n)
		}
	}
	return root, nil
}

func decodeDirectory(data []byte) (Directory, error) {
	var directory Directory
	if err := json.Unmarshal(data, &directory); err != nil {
		return nil, err
	}
	invalid := func(r Run) bool { return r.Ref.IsZero() || r.Entries < 1 || r.Entries > SegmentBlocks }
	for n, s := range directory {
		if n >= DirectorySegments || len(s.Runs) > maxRuns || s.Lost > SegmentBlocks || slices.ContainsFunc(s.Runs, invalid) {
			return nil, fmt.Errorf("segment %d is invalid", n)
		}
	}
	return directory, nil
}
