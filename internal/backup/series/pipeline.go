package series

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/pkg/block"
)

const (
	chunkSize     = 256 << 10 // the longest read of a source
	pipelineDepth = 16        // steps
)

var (
	chunkBuffers = sync.Pool{New: func() any { return new([chunkSize]byte) }}
	zeroBlock    [BlockSize]byte
)

// chunk is adjacent blocks of one segment.
type chunk struct {
	extent  block.Extent // the last block of a volume may be short
	buffer  *[chunkSize]byte
	entries []index.Entry // without their frames
}

// chunksOf yields the blocks that are within a volume.
func chunksOf(blocks *index.Bitmap, segment uint32, size uint64) iter.Seq[*chunk] {
	return func(yield func(*chunk) bool) {
		for _, e := range blocks.AppendTo(nil, segment, block.Extent{Len: size}) {
			for off := e.Off; off < e.End(); off += chunkSize {
				if !yield(&chunk{extent: block.Extent{Off: off, Len: min(chunkSize, e.End()-off)}}) {
					return
				}
			}
		}
	}
}

// block returns a whole block. A short one ends with zeroes.
func (c *chunk) block(i int) []byte { return c.buffer[i*BlockSize:][:BlockSize] }

// read fills the buffer and the entries. After a medium error it reads each block alone.
func (c *chunk) read(ctx context.Context, source ReaderAt) error {
	data := c.buffer[:c.extent.Len]
	clear(c.buffer[len(data) : (len(data)+BlockSize-1)/BlockSize*BlockSize])
	chunkErr := source.ReadAt(ctx, data, c.extent.Off)
	for at := 0; at < len(data); at += BlockSize {
		err, off := chunkErr, c.extent.Off+uint64(at)
		if errors.Is(err, block.ErrMedium) && len(data) > BlockSize {
			err = source.ReadAt(ctx, data[at:min(at+BlockSize, len(data))], off)
		}
		var e index.Entry
		_, e.Block = index.Locate(off)
		switch content := c.block(at / BlockSize); {
		case errors.Is(err, block.ErrMedium):
			e.Slot = index.Lost
		case err != nil:
			return fmt.Errorf("read the snapshot at byte %d: %w", off, err)
		case bytes.Equal(content, zeroBlock[:]):
			e.Slot = index.Zero
		default:
			e.Hash = index.Sum(content)
		}
		c.entries = append(c.entries, e)
	}
	return nil
}

// pipeline reads chunks in parallel, and runs the steps that use them in order, on the goroutine that adds steps.
type pipeline struct {
	ctx     context.Context // of the reads
	cancel  context.CancelFunc
	readers sync.WaitGroup
	steps   []func() error
}

func newPipeline(ctx context.Context) *pipeline {
	ctx, cancel := context.WithCancel(ctx)
	return &pipeline{ctx: ctx, cancel: cancel}
}

// read starts to read a chunk, and adds the step that uses it.
func (p *pipeline) read(source ReaderAt, c *chunk, use func() error) error {
	c.buffer = chunkBuffers.Get().(*[chunkSize]byte)
	result := make(chan error, 1)
	p.readers.Go(func() { result <- c.read(p.ctx, source) })
	return p.then(func() error {
		defer chunkBuffers.Put(c.buffer)
		if err := <-result; err != nil {
			return err
		}
		return use()
	})
}

// then adds a step, and runs the oldest one if there are too many.
func (p *pipeline) then(step func() error) error {
	p.steps = append(p.steps, step)
	return p.runUntil(pipelineDepth)
}

// drain runs all steps.
func (p *pipeline) drain() error { return p.runUntil(0) }

func (p *pipeline) runUntil(left int) error {
	for len(p.steps) > left {
		step := p.steps[0]
		p.steps[0], p.steps = nil, p.steps[1:]
		if err := step(); err != nil {
			return err
		}
	}
	return p.ctx.Err()
}

// stop ends the reads, and waits for them.
func (p *pipeline) stop() {
	p.cancel()
	p.readers.Wait()
}
