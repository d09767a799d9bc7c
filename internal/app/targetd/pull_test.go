package targetd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

const pointBlock = 8 << 10

// points has the content of each point, and lists exactly what differs. Point 0 is empty.
type points struct {
	all   [][]byte
	now   history.Seq
	reads atomic.Int32 // that succeed
}

func (s *points) ReadAt(_ context.Context, p []byte, off uint64) error {
	if s.reads.Add(-1) < 0 {
		return block.ErrMedium
	}
	copy(p, s.all[s.now][off:])
	return nil
}

func (s *points) Changed(_ context.Context, in store.Span, _ uint64) (page volume.Page, _ error) {
	for off := 0; off < len(s.all[0]); off += pointBlock {
		if !bytes.Equal(s.all[in.Since][off:off+pointBlock], s.all[in.Snapshot][off:off+pointBlock]) {
			page.Extents = append(page.Extents, block.Extent{Off: uint64(off), Len: pointBlock})
		}
	}
	return page, nil
}

// TestPull mixes pulls that end midway, writes of hosts, lost bases and restarts. Each pull that
// succeeds must give exactly its point, and leave the head of a clone alone.
func TestPull(t *testing.T) {
	const head, size = 1 << 20, 2 << 20
	rng := rand.New(rand.NewPCG(seedtest.Choose(t), 3))
	o := newTarget(t, frontend.NVMe)
	running := o.serve(t)
	defer func() { running.stop() }()
	scribble := func(p []byte) []byte {
		for range 20 {
			part := p[rng.IntN(len(p)/pointBlock)*pointBlock:][:pointBlock]
			if clear(part); rng.IntN(4) > 0 {
				seedtest.Fill(part, rng)
			}
		}
		return p
	}
	write := func(off int, p []byte) {
		if err := blocktest.Write(running.content.Device(0), uint64(off), p); err != nil {
			t.Fatal(err)
		}
	}
	want := scribble(make([]byte, head))
	write(0, want)
	source := &points{all: [][]byte{make([]byte, size)}}
	var base target.Pull
	for round := range 30 {
		source.all = append(source.all, scribble(bytes.Clone(source.all[round])))
		source.now++
		pull := target.PullOptions{Head: head, Source: source, Pull: target.Pull{Name: fmt.Sprint("p", round), Point: source.now, Size: size, Base: base.Name, Since: base.Point}}
		source.reads.Store(size)
		switch rng.IntN(8) {
		case 0, 1:
			source.reads.Store(int32(rng.IntN(10)))
		case 2: // also beyond the end of the point
			write(head+rng.IntN(3)*head, scribble(make([]byte, head)))
		case 3:
			pull.Base = "gone"
		case 4:
			running.stop()
			running = o.serve(t)
		case 5:
			if base.Name != "" {
				pull.Source, pull.Point = nil, base.Point
			}
		}
		got, err := running.target.PullFrom(t.Context(), pull)
		if errors.Is(err, block.ErrMedium) {
			continue
		}
		if err != nil || got.Name != pull.Name {
			t.Fatalf("round %d: %+v, %v", round, got, err)
		}
		holds(t, running.content.Device(0), bytes.Join([][]byte{want, source.all[pull.Point], make([]byte, head)}, nil))
		base = pull.Pull
	}
}
