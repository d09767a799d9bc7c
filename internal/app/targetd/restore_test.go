package targetd

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/target"
)

func TestRestore(t *testing.T) {
	server := s3test.Start(t, s3test.Versity)
	for name, test := range map[string]func(*restoreRig, *rand.Rand){
		"faults": restoreWithFaults, "keys": restoreWithoutKey, "outage": restoreDuringOutage, "silence": restoreDuringSilence,
		"damage": restoreDamaged, "missing": restoreMissing, "other size": restoreOtherSize,
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "faults" && name != "damage" {
				t.Skip("long test: it waits for several probes")
			}
			t.Parallel() // they wait for the target's probes
			test(newRestoreRig(t, server), rand.New(rand.NewPCG(seedtest.Choose(t), 3)))
		})
	}
}

func randomVolume(rng *rand.Rand) []byte {
	data := make([]byte, testSize)
	seedtest.Fill(data, rng)
	clear(data[3<<20 : 9<<20+4096])
	return data
}

func readBlock(d block.Device, off uint64) ([]byte, error) {
	p := make([]byte, 8192)
	return p, blocktest.Do(d, &block.Request{Op: block.OpRead, Extent: block.Extent{Off: off, Len: uint64(len(p))}, Bufs: [][]byte{p}})
}

// The volume has an incremental backup with the host's writes over it, while answers are cut and
// both processes restart. The backup is deleted, but has not expired.
func restoreWithFaults(r *restoreRig, rng *rand.Rand) {
	want := randomVolume(rng)
	for _, point := range []string{"a", "b", "c"} {
		for range 40 {
			seedtest.Fill(want[rng.IntN(testSize/4096)*4096:][:4096], rng)
		}
		clear(want[rng.IntN(15)<<20:][:1<<19])
		r.backUp(point, want)
	}
	r.backUp("d", randomVolume(rng))
	r.must(r.series.Delete(r.Context(), "a", "c"))
	r.mountKey(r.identity)
	var requests atomic.Int64
	r.proxy.SetFaults(func(s3test.Request) s3test.Fault {
		faults := []s3test.Fault{s3test.Cut, s3test.Truncate, s3test.TruncateCleanly, s3test.Busy}
		if n := requests.Add(1); n%9 == 0 {
			return faults[n%4]
		}
		return s3test.Pass
	})
	volume := r.newVolume("c", testSize)
	for round := range 3 {
		d, stopTarget := r.startTarget(volume)
		stopMover := r.startMover("c", testSize)
		for range 1 + 10*round {
			off, data := rng.IntN(testSize/512-300)*512, make([]byte, (1+rng.IntN(300))*512)
			seedtest.Fill(data, rng)
			copy(want[off:], data)
			r.must(blocktest.Write(d, uint64(off), data))
		}
		if round == 2 {
			holds(r.T, d, want)
			waittest.For(r, "everything is copied", r.copied.Load)
		}
		stopMover()
		stopTarget()
	}
	d, _ := r.startTarget(volume)
	holds(r.T, d, want)
}

// A read waits through a missing and a wrong key. The mover needs no restart for the right one.
func restoreWithoutKey(r *restoreRig, rng *rand.Rand) {
	want := randomVolume(rng)
	r.backUp("a", want)
	r.startMover("a", testSize)
	d, _ := r.startTarget(r.newVolume("a", testSize))
	read := make(chan []byte, 1)
	go func() { // ends with the target
		p, _ := readBlock(d, 0)
		read <- p
	}()
	r.awaitHealth(target.ReasonSourceKeyMissing, "Secret private")
	other, err := age.GenerateX25519Identity()
	r.must(err)
	r.mountKey(other)
	r.awaitHealth(target.ReasonSourceKeyWrong, "private key")
	r.mountKey(r.identity)
	if !bytes.Equal(<-read, want[:8192]) {
		r.Error("the read has not waited for the key")
	}
	waittest.For(r, "everything is copied", r.copied.Load)
	holds(r.T, d, want)
}

// The manifest can be read, and the parts cannot: only the reads of the copy show that.
func restoreDuringOutage(r *restoreRig, rng *rand.Rand) {
	want := randomVolume(rng)
	d := r.restoreWithFault(want, s3test.Deny)
	r.acceptLoss(testSize) // an outage is no damage
	seedtest.Fill(want[:1<<20], rng)
	r.must(blocktest.Write(d, 0, want[:1<<20])) // it needs nothing from the backup
	r.awaitHealth(target.ReasonSourceUnreachable, "denied")
	r.proxy.SetFaults(nil)
	waittest.For(r, "everything is copied", r.copied.Load)
	holds(r.T, d, want)
}

// The store takes requests, and does not answer.
func restoreDuringSilence(r *restoreRig, rng *rand.Rand) {
	want := randomVolume(rng)
	d := r.restoreWithFault(want, s3test.Hang)
	r.awaitHealth(target.ReasonSourceUnreachable, "not at all")
	r.proxy.SetFaults(nil)
	holds(r.T, d, want)
}

// A lost part costs only its blocks, and they become zeroes only when the loss is accepted.
func restoreDamaged(r *restoreRig, rng *rand.Rand) {
	const bad = 10<<20 + 8192
	want := randomVolume(rng)
	r.backUp("a", want)
	seedtest.Fill(want[bad:][:8192], rng)
	for _, part := range r.backUp("b", want) {
		r.must(r.bucket.Delete(r.Context(), part))
	}
	r.mountKey(r.identity)
	r.startMover("b", testSize)
	d, _ := r.startTarget(r.newVolume("b", testSize))
	r.acceptLoss(8192) // less than a chunk
	r.awaitHealth(target.ReasonSourceDamaged, "10485760+65536")
	r.awaitHealth(target.ReasonSourceDamaged, "accept-loss=64Ki")
	if _, err := readBlock(d, bad); !errors.Is(err, block.ErrMedium) || r.copied.Load() {
		r.Fatalf("read of the lost block: %v", err)
	}
	r.acceptLoss(64 << 10)
	waittest.For(r, "everything is copied", r.copied.Load)
	clear(want[bad:][:8192])
	holds(r.T, d, want)
}

func restoreMissing(r *restoreRig, rng *rand.Rand) {
	r.backUp("a", randomVolume(rng))
	r.mountKey(r.identity)
	r.startMover("b", testSize)
	d, _ := r.startTarget(r.newVolume("b", testSize))
	r.awaitHealth(target.ReasonSourceGone, "backup:vault/old/b")
	if _, err := readBlock(d, 4<<20); err == nil || r.copied.Load() {
		r.Error("a backup that does not exist has content")
	}
}

func restoreOtherSize(r *restoreRig, rng *rand.Rand) {
	r.backUp("a", randomVolume(rng))
	r.mountKey(r.identity)
	r.startMover("a", testSize/2)
	r.startTarget(r.newVolume("a", testSize/2))
	r.awaitHealth(target.ReasonSourceInvalid, "another size")
}

// restoreWithFault backs content up and begins to restore it, while each request for a part has this fault.
func (r *restoreRig) restoreWithFault(content []byte, fault s3test.Fault) block.Device {
	r.backUp("a", content)
	r.mountKey(r.identity)
	r.proxy.SetFaults(func(q s3test.Request) s3test.Fault {
		if strings.Contains(q.Key, "/parts/") {
			return fault
		}
		return s3test.Pass
	})
	r.startMover("a", testSize)
	d, _ := r.startTarget(r.newVolume("a", testSize))
	return d
}
