package target

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/volume"
)

// lossy drops what is written while cut is set.
type lossy struct {
	io.Writer
	cut *atomic.Bool
}

func (w lossy) Write(p []byte) (int, error) {
	if w.cut.Load() {
		return len(p), nil
	}
	return w.Writer.Write(p)
}

// cuttable returns an address that leads to addr until cut is set. Then it is silent.
func cuttable(t *testing.T, addr string, cut *atomic.Bool) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); wg.Wait() })
	wg.Go(func() { // ends with l
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", addr)
			if err != nil {
				_ = in.Close()
				continue
			}
			wg.Go(func() { _, _ = io.Copy(lossy{in, cut}, out) })                                 // ends with out
			wg.Go(func() { _, _ = io.Copy(lossy{out, cut}, in); _, _ = in.Close(), out.Close() }) // ends with the target
		}
	})
	return l.Addr().String()
}

// TestStopWithoutReplicas: a target that has heard no replica knows nothing about older leases,
// even if the record had no holder. The record can be an old copy.
func TestStopWithoutReplicas(t *testing.T) {
	for name, restored := range map[string]bool{"the record is the newest": false, "the record is restored": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSetup(t, 3)
			first, end := s.target(t, "first")
			serving(t, first, 3)
			if err := end(); err != nil {
				t.Fatal(err)
			}
			backup, err := s.record.Load(t.Context()) // as of a sleeping volume
			if err != nil {
				t.Fatal(err)
			}

			var cut, always atomic.Bool
			always.Store(true)
			r0, r1, r2 := s.replicas[0].addr, s.replicas[1].addr, s.replicas[2].addr
			nowhere := cuttable(t, r0, &always)
			s.addrs = map[quorum.ReplicaID]string{"r0": r0, "r1": cuttable(t, r1, &cut), "r2": cuttable(t, r2, &cut)}
			old, _ := s.target(t, "old")
			serving(t, old, 3)
			if restored {
				s.restore(t, backup)
			}

			s.addrs = map[quorum.ReplicaID]string{"r0": nowhere, "r1": nowhere, "r2": nowhere}
			stopped, end := s.target(t, "stopped")
			<-stopped.Acquired()
			if err := end(); err != nil {
				t.Fatal(err)
			}

			got, want := make([]byte, 4096), bytes.Repeat([]byte{7}, 4096)
			if err := blocktest.Write(old.Device(0), 0, got); err != nil { // ends its rest
				t.Fatal(err)
			}
			time.Sleep(time.Duration(s.timing.Ping)) // the lease is the subject: a ping renews it
			cut.Store(true)
			s.addrs = map[quorum.ReplicaID]string{"r0": nowhere, "r1": r1, "r2": r2}
			s.timing.Grace = volume.Time(time.Millisecond)
			next, _ := s.target(t, "next")
			serving(t, next, 2)
			if err := blocktest.Write(next.Device(0), 0, want); err != nil {
				t.Fatal(err)
			}
			read := make(chan error, 1)
			go func() { read <- do(old, block.OpRead, 0, got) }() // ends with the target
			select {
			case err := <-read:
				if err == nil && !bytes.Equal(got, want) {
					t.Errorf("the old target read %x… after the next one had acknowledged %x…", got[:4], want[:4])
				}
			case <-time.After(time.Second): // it has no lease
			}
		})
	}
}
