//go:build caskzfs

package datapath

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/cask-storage/cask/pkg/volume"
)

var errKilled = errors.New("the test has killed this target")

// mortalAuthority is a target's access to the record. A killed target changes nothing there.
type mortalAuthority struct {
	volume.Authority
	killed *atomic.Bool
}

// Load tells a killed target of a successor, so that it ends at once.
func (a mortalAuthority) Load(ctx context.Context) (volume.Record, error) {
	rec, err := a.Authority.Load(ctx)
	if a.killed.Load() {
		rec.Holder = "successor"
	}
	return rec, err
}

func (a mortalAuthority) CompareAndSwap(ctx context.Context, old, next volume.Record) error {
	if a.killed.Load() {
		return errKilled
	}
	return a.Authority.CompareAndSwap(ctx, old, next)
}

// killTarget does to replicas and record what the death of the target's process does, and starts
// the next target. The connections close with messages unsent, and the epoch is not given back.
func (v *testVolume) killTarget() {
	v.note("%s: kill the target", v.name)
	v.targetKilled.Store(true)
	cutOff := v.buildSettings()
	cutOff.Addresses = nil
	v.target.Configure(cutOff)
	v.await("the end of the target's connections", func() bool { return v.target.Status().InSync() == 0 || v.target.Status().Core.Err != nil })
	v.stopTarget()
	rec, err := v.authority.Load(v.t.Context())
	if v.must(err); rec.Holder == "" {
		v.fail("%s: the killed target has given its epoch back", v.name)
	}
	v.startNextTarget()
}

// killDuringWrites kills the target with requests in flight. No acknowledged write may be lost.
func (v *testVolume) killDuringWrites() {
	v.writeBatches()
	v.changeDuring(v.chooseBatch(), v.killTarget)
	v.openDevice()
}
