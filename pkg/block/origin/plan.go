package origin

import (
	"context"
	"fmt"

	"github.com/cask-storage/cask/pkg/block"
)

// The largest pieces, in chunks. Hosts that change a chunk of a piece wait until it is copied.
const (
	atOnce       = 4
	remoteAtOnce = 16
	holesAtOnce  = 1 << 30 / Chunk
)

// SparseSource is a Source that knows where it has data. Copy reads nothing else from it.
type SparseSource interface {
	Source
	// Allocated lists extents from byte from up to byte next, or to the end if next is 0. Every
	// other byte in that range must read as zero, so the list includes what cannot be read.
	Allocated(ctx context.Context, from uint64) (data block.Set, next uint64, err error)
}

// piece is the unit of work of Copy.
type piece struct {
	span
	hole bool   // the source has only zeroes there
	data []byte // its content in the source; nil: not read yet
}

// within returns the part of p that s covers.
func (p piece) within(s span) piece {
	if p.data != nil {
		p.data = p.data[(s.from-p.from)*Chunk : min((s.to-p.from)*Chunk, uint64(len(p.data)))]
	}
	p.span = s
	return p
}

// planPieces calls start with pieces that cover the source, in ascending order.
func (d *Device) planPieces(ctx context.Context, start func(piece)) error {
	for rest := (span{0, chunksOf(d.cfg.Size)}); rest.from < rest.to; {
		parts, err := d.listParts(ctx, rest)
		if err != nil {
			return fmt.Errorf("list the data of the source from byte %d: %w", rest.from*Chunk, err)
		}
		for _, p := range parts {
			step := d.pieceChunks(p)
			for c := p.from; c < p.to && ctx.Err() == nil; c += step {
				start(piece{span: span{c, min(c+step, p.to)}, hole: p.hole})
			}
			rest.from = p.to
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// pieceChunks is the size of the pieces into which a part is cut.
func (d *Device) pieceChunks(part piece) uint64 {
	switch {
	case part.hole:
		return holesAtOnce
	case d.cfg.Remote:
		return max(1, min(remoteAtOnce, uint64(d.cfg.Device.Geometry().MaxTransfer)/Chunk))
	}
	return atOnce
}

// listParts divides the beginning of rest, at least one chunk, into data and holes.
func (d *Device) listParts(ctx context.Context, rest span) ([]piece, error) {
	sparse, ok := d.cfg.Source.(SparseSource)
	if !ok {
		return []piece{{span: rest}}, nil
	}
	data, next, err := sparse.Allocated(ctx, rest.from*Chunk)
	if err != nil {
		return nil, err
	}
	if next != 0 {
		rest.to = min(rest.to, next/Chunk) // the list says nothing about the end of that chunk
	}
	if rest.to <= rest.from {
		return []piece{{span: span{rest.from, rest.from + 1}}}, nil
	}
	return splitByData(rest, block.SetOf(data...)), nil
}

// splitByData covers s with parts. A chunk is in a hole only if no extent of data touches it.
func splitByData(s span, data block.Set) (parts []piece) {
	at := s.from
	for _, e := range data.Within(block.Extent{Off: s.from * Chunk, Len: (s.to - s.from) * Chunk}) {
		from, to := e.Off/Chunk, chunksOf(e.End())
		if from > at {
			parts = append(parts, piece{span: span{at, from}, hole: true})
		}
		if from > at || len(parts) == 0 {
			parts = append(parts, piece{span: span{from, to}})
		}
		parts[len(parts)-1].to, at = to, to
	}
	if at < s.to {
		parts = append(parts, piece{span: span{at, s.to}, hole: true})
	}
	return parts
}
