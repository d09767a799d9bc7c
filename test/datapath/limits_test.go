//go:build caskzfs

package datapath

import (
	"github.com/cask-storage/cask/internal/app/targetd/limit"
	"github.com/cask-storage/cask/pkg/block"
)

// limitDevice puts the host of every second target behind a limiter. It takes no random numbers,
// so a seed has the same steps with and without it.
func (v *testVolume) limitDevice() {
	v.limiter = nil
	if v.source == nil && v.targets%2 == 0 {
		v.limiter = limit.New(block.Limits{})
		v.device = v.limiter.Wrap(v.device)
	}
}

// throttle makes the next writes wait, so that a fault finds them in the queue. Nothing is saved
// for a new limit.
func (v *testVolume) throttle() (end func()) {
	l := v.limiter
	if l == nil {
		return func() {}
	}
	l.Set(block.Limits{WriteIOPS: 1000})
	return func() { l.Set(block.Limits{}) }
}
