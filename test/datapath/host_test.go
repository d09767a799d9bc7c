//go:build caskzfs

package datapath

import (
	"context"
	"errors"
	"math/bits"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
)

// openDevice connects the host to the current target.
func (v *testVolume) openDevice() {
	if v.device != nil {
		v.must(v.device.Close())
	}
	v.session, _, _ = v.target.Session()
	v.device = v.target.Device(v.session)
	if v.source != nil {
		v.device = v.source.openClone(v.t.Context(), v.device)
	}
	v.limitDevice()
}

func (v *testVolume) submit(r *block.Request) <-chan error {
	done := make(chan error, 1)
	r.Done = func(_ *block.Request, err error) { done <- err }
	v.total.operations++
	v.device.Submit(r)
	return done
}

func (v *testVolume) awaitAnswer(done <-chan error) error {
	v.t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(10 * time.Millisecond):
		v.await("the answer to a request", func() bool { return len(done) > 0 })
		return <-done
	}
}

// mayRepeat reports whether a host repeats a request after this error, on a new connection.
func mayRepeat(err error) bool {
	return errors.Is(err, block.ErrFenced) || errors.Is(err, block.ErrClosed) || errors.Is(err, errInjected)
}

// changeDuring submits a batch, and calls fault while it is in flight. After fault, enough
// replicas for a write quorum must run.
func (v *testVolume) changeDuring(batch []change, fault func()) {
	v.note("%s: %v", v.name, batch)
	defer v.throttle()()
	answers := make([]<-chan error, len(batch))
	for i, c := range batch {
		answers[i] = v.submit(c.buildRequest())
	}
	fault()
	var failed []change
	for i, c := range batch {
		err := v.awaitAnswer(answers[i])
		v.set(c.extent, c.stamp)
		switch {
		case mayRepeat(err):
			v.note("%s: %v fails: %v", v.name, c, err)
			failed = append(failed, c)
		case err != nil:
			v.fail("%s: %v: %v", v.name, c, err)
		case c.fua:
			v.markStable(c.extent)
		}
	}
	v.awaitQuorum()
	if len(failed) > 0 {
		v.openDevice()
		v.change(failed)
	}
}

func (v *testVolume) change(batch []change) { v.changeDuring(batch, func() {}) }

func (v *testVolume) flush() {
	v.note("%s: flush", v.name)
	v.must(v.awaitAnswer(v.submit(&block.Request{Op: block.OpFlush})))
	v.markFlushed()
}

// readAsHost reads from a snapshot, or from the volume if seq is 0.
func (v *testVolume) readAsHost(seq history.Seq, e block.Extent) image {
	v.t.Helper()
	read := func(p []byte, off uint64) error {
		if seq != 0 {
			return v.callTarget(func(ctx context.Context) error { return v.target.ReadSnapshot(ctx, seq, p, off) })
		}
		return v.awaitAnswer(v.submit(&block.Request{Op: block.OpRead, Extent: block.Extent{Off: off, Len: uint64(len(p))}, Bufs: [][]byte{p}}))
	}
	got, err := readImage(read, e, v.record, func(err error) bool { return errors.Is(err, block.ErrMedium) })
	if err != nil {
		v.fail("%s: %s: %v", v.name, nameView(seq), err)
	}
	return got
}

// beginNewSession checks what a crash has left, and takes that as the volume's content.
func (v *testVolume) beginNewSession() {
	v.note("%s: the session has ended", v.name)
	if n := bits.OnesCount(uint(v.killed)); n < v.writeQuorum() {
		v.fail("%s: the session has ended, but only %d of %d replicas have lost their memory", v.name, n, v.replicas)
	}
	v.openDevice()
	if len(v.damage) > 0 {
		v.heal() // a read waits for the replica with the good copy
	}
	var unknown block.Set
	lost := 0
	for i, got := range v.readAsHost(0, block.Extent{Len: v.live.size()}) {
		switch {
		case got == unreadable && v.isLost(i):
			if len(v.older[i]) > 0 {
				unknown = unknown.With(v.findRecord(i))
			}
		case !v.maySurvive(i, got):
			v.fail("%s: after the crash the host reads %v at byte %d; want %v or one of %v", v.name, got, extentOf(i).Off, v.live[i], v.older[i])
		case got != v.live[i]:
			v.live[i] = got
			lost++
		}
	}
	v.note("%s: %d sectors have lost writes that were not flushed", v.name, lost)
	for _, e := range unknown {
		v.change([]change{{op: block.OpUnmap, extent: e}})
	}
	v.flush()
}
