//go:build caskzfs

package datapath

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/block/origin"
)

const (
	stepsPerClone = 8
	mapOffset     = 4096 // of a clone's map of copied chunks, after its head
)

var errInjected = fmt.Errorf("the test fails this write of the map: %w", block.ErrIO)

// cloneSource is the snapshot that a clone reads, as internal/app/targetd connects it.
type cloneSource struct {
	reader  *snapshotio.Reader
	size    uint64
	bad     block.Set   // chunks with a record that no replica of the source can read
	failMap atomic.Bool // the next write of the map fails
}

func (s *cloneSource) openClone(ctx context.Context, below block.Device) block.Device {
	return origin.New(ctx, origin.Config{Device: failingDevice{below, s}, Source: s.reader, Size: s.size})
}

// failingDevice fails a write of the map on command, after a pause in which other requests arrive.
type failingDevice struct {
	block.Device
	source *cloneSource
}

func (d failingDevice) Submit(r *block.Request) {
	if r.Op == block.OpWrite && r.Extent.Off == mapOffset && d.source.failMap.Swap(false) {
		time.AfterFunc(10*time.Millisecond, func() { r.Done(r, errInjected) })
		return
	}
	d.Device.Submit(r)
}

// headSize returns the bytes before what the host sees.
func (v *testVolume) headSize() uint64 {
	if v.source == nil {
		return 0
	}
	return origin.Head(v.source.size)
}

func (v *testVolume) needsBadSource(e block.Extent) bool {
	return v.source != nil && v.source.bad.Overlaps(e)
}

// serveSnapshot serves a snapshot over TCP until stop is called.
func (v *testVolume) serveSnapshot(s snapshot) (source *cloneSource, stop func()) {
	l, err := net.Listen("tcp", loopback+":0")
	v.must(err)
	log := v.newLogger("snapshots")
	server := snapshotio.Server{Volume: v.name, Read: v.target.ReadSnapshot, Changed: v.target.Changed, Allocated: v.target.Allocated, Log: log}
	ctx, cancel := context.WithCancel(v.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(ctx, l) }) // after an error the clone's reads fail the test
	source = &cloneSource{size: s.Size, reader: snapshotio.NewReader(snapshotio.Options{Address: l.Addr().String(), Volume: v.name, Seq: s.Seq, Log: log})}
	for _, e := range v.damage.listLost(v.allReplicas()) {
		from := e.Off / origin.Chunk * origin.Chunk
		source.bad = source.bad.With(block.Extent{Off: from, Len: (e.End() - from + origin.Chunk - 1) / origin.Chunk * origin.Chunk})
	}
	return source, func() { source.reader.Close(); cancel(); wg.Wait() }
}

// testClone is the whole life of a clone: it is used and has faults while it is incomplete. Then it
// is copied, and its own replicas must have all that the source could read.
func (v *testVolume) testClone() {
	if len(v.snapshots) == 0 {
		return
	}
	plan, s := planSteps(v.rng, cloneSteps(), stepsPerClone), v.chooseSnapshot()
	v.note("%s: clone %s", v.name, nameView(s.Seq))
	source, stop := v.serveSnapshot(s)
	defer stop()
	shape := v.shape
	shape.replicas = pick(v.rng, 1, 1, 1, 3)
	clone := v.createVolume(shape, s.image, source)
	clone.playSteps(plan)
	v.writeBatches()
	clone.checkHost(0, clone.live, block.Extent{Len: clone.live.size()})
	if !isLeftOut("head") {
		clone.checkHead()
	}
	clone.copyAll()
	clone.checkAll()
	clone.destroy()
}

// checkHead demands what docs/recovery.md recognizes a clone by, once it has data of its own.
func (v *testVolume) checkHead() {
	if len(v.load.written) == 0 || v.load.written[0].Off >= v.source.size {
		return
	}
	v.flush()
	head := make([]byte, sectorSize)
	v.must(blocktest.Read(v.target.Device(v.session), 0, head))
	if string(head[:8]) != "CASKCOPY" {
		v.fail("%s: an unfinished clone with data of its own begins with %q", v.name, head[:8])
	}
}

func (v *testVolume) checkCopyError(err error) {
	if damaged := errors.Is(err, block.ErrMedium) && len(v.source.bad) > 0; err != nil && !damaged {
		v.fail("%s: copy: %v", v.name, err)
	}
}

func (v *testVolume) copyAll() {
	v.note("%s: copy the rest", v.name)
	v.checkCopyError(v.callTarget(v.device.(*origin.Device).Copy))
}

// copySome copies while the host writes, and is interrupted.
func (v *testVolume) copySome() {
	v.note("%s: copy for a moment", v.name)
	ctx, cancel := context.WithCancel(v.t.Context())
	done, device := make(chan error, 1), v.device.(*origin.Device)
	go func() { done <- device.Copy(ctx) }()
	v.change(v.chooseBatch())
	cancel()
	if err := v.awaitAnswer(done); !errors.Is(err, context.Canceled) {
		v.checkCopyError(err)
	}
}

// failMapWrite fails a write of the map. The host repeats the requests that fail, and relies on
// the others.
func (v *testVolume) failMapWrite() {
	v.note("%s: the next write of the map fails", v.name)
	v.source.failMap.Store(true)
	for range 3 {
		v.change(v.chooseBatch())
	}
	v.source.failMap.Store(false)
	v.openDevice()
}
