//go:build linux

package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// measureWait is how long a volume that does not answer can delay the report of the others.
const measureWait = time.Second

// ErrNotMeasured means: the volume is being unmounted, or does not answer. Try again later.
var ErrNotMeasured = errors.New("the file system cannot be measured now")

// Measurement is the fullness of one attachment. It is zero if no pod can write to a file system on it.
type Measurement struct {
	Fullness attachments.Fullness
	Err      error
}

// Measure returns one measurement for each attachment, in the same order.
func (s *Server) Measure(ctx context.Context, all []agent.Info) []Measurement {
	if len(all) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, measureWait, ErrNotMeasured)
	defer cancel()
	results := make([]Measurement, len(all))
	writable, err := mount.ListWritable()
	var wg sync.WaitGroup
	for i, info := range all {
		if results[i].Err = err; err == nil {
			wg.Go(func() { results[i] = s.measureOne(ctx, info, writable) }) // ends with ctx
		}
	}
	wg.Wait()
	return results
}

func (s *Server) measureOne(ctx context.Context, info agent.Info, writable map[mount.Device][]string) Measurement {
	device, err := s.mounts.DeviceOf(info.Device)
	paths := writable[device] // the staging path, then those of pods
	if err != nil || len(paths) < 2 || info.Link.Lost {
		return Measurement{}
	}
	if !info.Link.Connected {
		return Measurement{Err: ErrNotMeasured}
	}
	var f mount.Fullness
	// Not busy: under an I/O limit, a trim or the sync before a snapshot can hold that for minutes.
	err = withLock(ctx, &s.measuring, info.Spec.Volume, func() (err error) {
		f, err = mount.Measure(info.Device, paths[0])
		return err
	})
	if err != nil {
		return Measurement{Err: err}
	}
	return Measurement{Fullness: attachments.Fullness(f)}
}
