//go:build linux

package mounter

import (
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// The process does not know when it will be killed. In Kubernetes' example of a graceful shutdown,
// critical pods get 10 s. Without one, systemd waits for 90 s.
const (
	maxStall    = 7 * time.Second
	maxWindDown = 45 * time.Second
	minProgress = 64 << 10 // bytes within maxStall: more than renewals of the lease take
)

type byteCount struct{ atomic.Int64 }

func (c *byteCount) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

// windDown writes the cache back again and again, and ends the mount before the process is killed.
// A hard mount without its relay would hang the node's shutdown.
func (k *kernelMount) windDown() {
	defer k.end()
	var flushes atomic.Int64
	go func() { // ends with life, or with the process
		for ; k.life.Err() == nil; <-time.After(time.Second) {
			k.writeBack()
			flushes.Add(1)
		}
	}()
	for deadline := time.After(maxWindDown); ; {
		flushed, sent := flushes.Load(), k.sent.Load()
		select {
		case <-k.life.Done():
			return
		case <-deadline:
			k.Log.Warn("the attach pod must stop, so I/O on the share fails now", "volume", k.Volume)
			return
		case <-time.After(maxStall):
		}
		if flushes.Load() == flushed && k.sent.Load() < sent+minProgress {
			k.Log.Warn("the attach pod must stop, and the share takes no writes: its I/O fails now", "volume", k.Volume)
			return
		}
	}
}

// writeBack returns when the server has answered, and has committed all cached writes.
func (k *kernelMount) writeBack() {
	k.nudging.Lock()
	defer k.nudging.Unlock()
	root, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", k.own.Fd()), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return // the mount has ended
	}
	defer unix.Close(root)
	_ = unix.Fstatfs(root, new(unix.Statfs_t))
	_ = unix.Syncfs(root) // the files report their errors
}
