package series

import (
	"context"
	"errors"
	"maps"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/pkg/block"
)

// memberWrite makes the index of one member. Its plan methods decide what to read, and run ahead of the steps in
// the pipeline that store it.
type memberWrite struct {
	*write
	origin
	source   Source
	record   *memberRecord
	position uint64 // of the member's first byte, for Progress

	startRoot, baseRoot index.Root
	root                index.Root // the result
	complete            bool       // the cursor lists all that is allocated, and the other blocks are zero
	cursor, allocated   *extentCursor
	pipeline            *pipeline
	frame               []byte // blocks that are not in a part yet
}

// directoryWrite is a directory that is being changed.
type directoryWrite struct {
	number   uint32
	segments index.Directory
	dirty    bool
}

func (w *write) writeMember(ctx context.Context, i int, o origin) error {
	m := &memberWrite{write: w, origin: o, source: w.request.Members[i], record: &w.members[i]}
	for _, before := range w.members[:i] {
		m.position += before.Size
	}
	m.pipeline = newPipeline(ctx)
	defer m.pipeline.stop()
	return m.run(ctx)
}

func (m *memberWrite) run(ctx context.Context) error {
	if err := m.loadRoots(ctx); err != nil {
		return err
	}
	for n := uint32(0); uint64(n)*index.DirectorySize < m.source.Size; n++ {
		if !m.needsDirectory(n) {
			continue
		}
		if err := m.planDirectory(ctx, n); err != nil {
			return err
		}
	}
	if err := m.pipeline.drain(); err != nil {
		return err
	}
	m.report(m.position + m.source.Size)
	if !m.inspect && m.startRoot != nil && m.record.Root == m.start && maps.Equal(m.root, m.startRoot) {
		m.record.Lost = m.root.Lost() * BlockSize
		return nil
	}
	return m.putRoot(ctx)
}

func (m *memberWrite) putRoot(ctx context.Context) (err error) {
	m.record.Lost = m.root.Lost() * BlockSize
	m.record.Root, err = m.index.PutJSON(ctx, m.root)
	return err
}

// loadRoots does without a root that is damaged, and compares everything then.
func (m *memberWrite) loadRoots(ctx context.Context) (err error) {
	m.startRoot, err = m.objects.index.Root(ctx, m.start)
	if m.baseRoot = m.startRoot; err == nil && m.changes != nil && m.base != m.start {
		m.baseRoot, err = m.objects.index.Root(ctx, m.base)
	}
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	m.cursor, m.allocated = &extentCursor{list: m.changes, size: m.source.Size}, &extentCursor{list: m.source.Allocated, size: m.source.Size}
	if m.source.Allocated == nil {
		m.allocated.list = listOf(block.Set{{Len: m.source.Size}})
	}
	if m.complete = err != nil || m.changes == nil; m.complete {
		m.cursor, m.baseRoot, m.unchanged = m.allocated, m.startRoot, false
	}
	m.root = index.Root{}
	maps.Copy(m.root, m.startRoot)
	return nil
}

func (m *memberWrite) needsDirectory(n uint32) bool {
	child, exists := m.startRoot[n]
	visitsAll := exists && (m.complete || m.inspect)
	return visitsAll || child.Lost > 0 || child != m.baseRoot[n] || m.cursor.mayHaveBefore(uint64(n+1)*index.DirectorySize)
}

func (m *memberWrite) planDirectory(ctx context.Context, n uint32) error {
	ref := m.startRoot[n].Ref
	start, err := m.objects.index.Directory(ctx, ref)
	if err != nil {
		return err
	}
	base, err := m.objects.index.Directory(ctx, m.baseRoot[n].Ref)
	if err != nil {
		return err
	}
	d := &directoryWrite{number: n, segments: index.Directory{}, dirty: m.isDamaged(ref.Object)}
	maps.Copy(d.segments, start)
	for i := range uint32(index.DirectorySegments) {
		s := &segmentWrite{memberWrite: m, directory: d, number: n*index.DirectorySegments + i, old: start[i]}
		if s.number >= index.Segments(m.source.Size) {
			break
		}
		if err := s.plan(ctx, base[i]); err != nil {
			return err
		}
	}
	return m.pipeline.then(func() error { return m.putDirectory(ctx, d) })
}

func (m *memberWrite) putDirectory(ctx context.Context, d *directoryWrite) error {
	if !d.dirty {
		return nil
	}
	d.dirty = false
	return m.index.PutDirectory(ctx, m.root, d.number, d.segments)
}

// maybeCheckpoint is called between two segments.
func (m *memberWrite) maybeCheckpoint(ctx context.Context, d *directoryWrite) error {
	if !m.checkpointIsDue() {
		return nil
	}
	if err := m.putDirectory(ctx, d); err != nil {
		return err
	}
	if err := m.putRoot(ctx); err != nil {
		return err
	}
	return m.checkpoint(ctx)
}
