package series

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
	"github.com/cask-storage/cask/pkg/block"
)

var errLost = errors.New("the volume could not read these blocks when the backup was made")

// Reader reads one member of a point, and checks each block against its hash. It needs no Close.
// The Readers of a Series share its caches.
type Reader struct {
	series     *Series
	objects    *objects
	point      Point
	member     Member
	root       index.Root
	rootDamage error
}

// Open returns a Reader. The empty name selects the only member. It needs the private key of one of the point's
// recipients, and reads only the root of the index.
func (s *Series) Open(ctx context.Context, point, member string) (*Reader, error) {
	h, o, err := s.loadUnlocked(ctx)
	if err != nil {
		return nil, err
	}
	p := h.point(point)
	if p == nil {
		return nil, s.noPoint(point)
	}
	r := &Reader{series: s, objects: o, point: p.export()}
	var ok bool
	if r.member, ok = r.point.Member(member); !ok {
		return nil, fmt.Errorf("%w: point %s of series %s has no volume %.220q: name one of its %d volumes, such as %q",
			ErrNoPoint, point, s.name, member, len(p.Members), p.Members[0].Name)
	}
	if s.options.Keys.unwrapPrivate(h.ForRecipients[p.Recipients]) == nil {
		return nil, fmt.Errorf("%w: point %s of series %s: give the private key of a recipient that the store had when the backup was made", ErrKey, point, s.name)
	}
	if r.root, err = o.index.Root(ctx, p.member(r.member.Name).Root); errors.Is(err, ErrDamaged) {
		r.rootDamage, err = err, r.checkExists(ctx)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Point returns the point as it was when it was opened.
func (r *Reader) Point() Point { return r.point }

// Member returns the member.
func (r *Reader) Member() Member { return r.member }

// Size returns the size of the member in bytes.
func (r *Reader) Size() uint64 { return r.member.Size }

// checkExists tells damage from expiry.
func (r *Reader) checkExists(ctx context.Context) error {
	h, _, err := r.series.loadUnlocked(ctx)
	if errors.Is(err, ErrNoSeries) || err == nil && !h.hasPoint(r.point.Number) {
		return r.series.noPoint(r.point.Name)
	}
	return err
}

func (r *Reader) segment(ctx context.Context, n uint32) (index.Segment, error) {
	if r.rootDamage != nil {
		return index.Segment{Unknown: true}, nil //nolint:nilerr // reads report the damage
	}
	return r.objects.index.Segment(ctx, r.root, n)
}

func (r *Reader) view(ctx context.Context, n uint32) (index.View, error) {
	segment, err := r.segment(ctx, n)
	if err != nil {
		return index.View{}, err
	}
	return r.objects.index.CachedView(ctx, segment)
}

// ReadAt fills p from byte off. Neither needs alignment.
//
// If the backup lacks some of the bytes, it fills the others and returns a [*MediumError]. If the point has expired,
// the error is [ErrNoPoint]. After an error of the bucket, the read can be repeated.
func (r *Reader) ReadAt(ctx context.Context, p []byte, off uint64) error {
	if off > r.Size() || uint64(len(p)) > r.Size()-off {
		return fmt.Errorf("read of %d bytes at %d from a backup of %d bytes: %w", len(p), off, r.Size(), block.ErrRange)
	}
	read := &read{objects: r.objects, p: p, extent: block.Extent{Off: off, Len: uint64(len(p))}}
	byPart, err := read.plan(ctx, r)
	if err != nil {
		return err
	}
	if err := forEach(ctx, byPart, requestsInFlight, read.fromPart); err != nil || read.missing == nil {
		return err
	}
	if read.inBucket {
		if err := r.checkExists(ctx); err != nil {
			return err
		}
	}
	return &MediumError{Ranges: block.SetOf(read.missing...), Cause: read.cause}
}

// read is one call of ReadAt.
type read struct {
	objects *objects
	p       []byte
	extent  block.Extent

	mu       sync.Mutex
	missing  []block.Extent
	cause    error
	inBucket bool // some of it was stored once
}

// placed is an entry with the first byte of its block.
type placed struct {
	index.Entry
	off uint64
}

// plan fills what needs no part, and returns the other blocks by their parts.
func (r *read) plan(ctx context.Context, from *Reader) (byPart [][]placed, err error) {
	var view index.View
	positions := map[pack.ID]int{}
	first := r.extent.Off - r.extent.Off%BlockSize
	for off := first; off < r.extent.End() && r.extent.Len > 0; off += BlockSize {
		segment, n := index.Locate(off)
		if off == first || n == 0 {
			if view, err = from.view(ctx, segment); err != nil {
				return nil, err
			}
		}
		switch e := view.Find(n); {
		case e.Slot == index.Zero:
			r.fill(off, zeroBlock[:])
		case e.Slot == index.Lost && view.Damage != nil:
			r.fail(off, view.Damage)
		case e.Slot == index.Lost:
			r.fail(off, errLost)
		default:
			i, ok := positions[e.Frame.Object]
			if !ok {
				i, positions[e.Frame.Object], byPart = len(byPart), len(byPart), append(byPart, nil)
			}
			byPart[i] = append(byPart[i], placed{e, off})
		}
	}
	return byPart, nil
}

func (r *read) fromPart(ctx context.Context, blocks []placed) error {
	if first, last := blocks[0].Frame, blocks[len(blocks)-1].Frame; first != last { // a part is in the order of the volume
		defer r.objects.parts.Expect(first.Object, min(max(0, int64(last.Offset)-int64(first.Offset)), int64(len(r.p))))()
	}
	var content []byte
	var err error
	for i, b := range blocks {
		if err == nil || b.Frame != blocks[i-1].Frame { // a damaged frame is not read again
			content, err = r.objects.readBlock(ctx, b.Entry)
		}
		switch {
		case errors.Is(err, ErrDamaged):
			r.fail(b.off, err)
		case err != nil:
			return err
		case index.Sum(content) != b.Hash:
			r.fail(b.off, fmt.Errorf("a block in part %s has a wrong hash", b.Frame.Object))
		default:
			r.fill(b.off, content)
		}
	}
	return nil
}

// slot is the place of a block in a part.
type slot struct {
	frame  pack.Ref
	number uint8
}

// readBlock keeps the later blocks of a frame until they are read. After many small backups, the blocks of a frame are
// far apart in the volume, with those of hundreds of other parts between them.
func (o *objects) readBlock(ctx context.Context, e index.Entry) ([]byte, error) {
	if content, ok := o.ahead.Take(slot{e.Frame, e.Slot}); ok {
		return content, nil
	}
	frame, err := o.parts.Read(ctx, e.Frame)
	if err != nil {
		return nil, err
	}
	if len(frame) != int(e.Blocks)*BlockSize {
		return nil, fmt.Errorf("%w: a frame in part %s has %d bytes, not %d blocks", ErrDamaged, e.Frame.Object, len(frame), e.Blocks)
	}
	content := func(n uint8) []byte { return frame[int(n)*BlockSize:][:BlockSize] }
	for n := e.Slot + 1; n < e.Blocks; n++ {
		o.ahead.Add(slot{e.Frame, n}, bytes.Clone(content(n)), BlockSize+256)
	}
	return content(e.Slot), nil
}

// overlap returns the bytes of the read that are in the block at off.
func (r *read) overlap(off uint64) block.Extent {
	start := max(off, r.extent.Off)
	return block.Extent{Off: start, Len: min(off+BlockSize, r.extent.End()) - start}
}

func (r *read) fill(off uint64, content []byte) {
	e := r.overlap(off)
	copy(r.p[e.Off-r.extent.Off:][:e.Len], content[e.Off-off:])
}

func (r *read) fail(off uint64, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.missing, r.cause = append(r.missing, r.overlap(off)), cause
	r.inBucket = r.inBucket || !errors.Is(cause, errLost)
}
