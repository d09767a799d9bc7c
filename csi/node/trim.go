//go:build linux

package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/cask-storage/cask/csi/internal/mount"
	"github.com/cask-storage/cask/csi/internal/trim"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// A volume is trimmed in pieces, and an unmount waits for one piece at most. Each piece is
// followed by a pause that is as long as the piece took, for the volume's other requests.
const (
	trimLeast = 32 << 10 // bytes; replicas keep less, to write it again
	trimLook  = time.Minute
	trimWait  = 5 * time.Minute // for one piece; then the other volumes go on
)

var errTrimWaits = errors.New("the volume does not answer")

// trims has each mounted volume trimmed once in an interval, one at a time, until ctx is
// done. Without that, blocks that applications have freed keep their space in the replicas.
func (s *Server) trims(ctx context.Context) {
	if s.opt.TrimEvery <= 0 {
		return
	}
	plan := trim.Plan{Every: s.opt.TrimEvery, Random: rand.Int64N}
	tick := time.NewTicker(min(trimLook, s.opt.TrimEvery))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.trimNext(ctx, &plan)
		}
	}
}

func (s *Server) trimNext(ctx context.Context, plan *trim.Plan) {
	all, err := s.opt.Attacher.List(ctx)
	if err != nil {
		s.opt.Log.Warn("cannot look for volumes to trim; trying again in a minute", "err", err)
		return
	}
	var volumes []trim.Volume
	pieces := map[string]mount.Piece{}
	for _, info := range all {
		if p, ok := s.toTrim(info); ok {
			pieces[info.Spec.Volume] = p
			volumes = append(volumes, trim.Volume{Name: info.Spec.Volume, Away: !info.Link.Connected})
		}
	}
	volume, due := plan.Next(time.Now(), volumes)
	if !due {
		return
	}
	err = s.trim(ctx, volume, pieces[volume])
	switch {
	case err == nil:
		s.opt.Log.Debug("trimmed", "volume", volume)
	case ctx.Err() == nil && !errors.Is(err, mount.ErrNotMounted):
		s.opt.Log.Warn("cannot trim a volume: deleted files keep their space in its replicas until the next trim; "+
			"see kubectl cask explain and the kernel's log of this node", "volume", volume, "next", s.opt.TrimEvery, "err", err)
	}
}

// toTrim returns the first piece of a volume. It returns false for one that is left alone:
// raw block, read-only, or mounted with discard or nodiscard.
func (s *Server) toTrim(info agent.Info) (mount.Piece, bool) {
	if info.Spec.ReadOnly || info.Link.Lost || s.untrimmed.has(info.Spec.Volume) {
		return mount.Piece{}, false
	}
	device, err := s.mounts.DeviceOf(info.Device)
	if err != nil {
		return mount.Piece{}, false // it is being detached
	}
	places, err := s.mounts.Published(info.Device)
	if err != nil {
		return mount.Piece{}, false
	}
	for _, path := range places {
		m, mounted, err := s.mounts.At(path)
		if err == nil && mounted && m.Device == device && !m.ReadOnly && !m.Discards {
			return mount.Piece{Path: path, Device: device, Least: trimLeast}, true
		}
	}
	return mount.Piece{}, false
}

// trim trims a volume from p on.
func (s *Server) trim(ctx context.Context, volume string, p mount.Piece) error {
	for {
		began := time.Now()
		next, err := s.trimOne(ctx, volume, p)
		if err != nil || next == 0 {
			return err
		}
		p.Off = next
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Since(began)):
		}
	}
}

// trimOne trims one piece, and returns where the next one begins; 0: there is none.
func (s *Server) trimOne(ctx context.Context, volume string, p mount.Piece) (uint64, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, trimWait, errTrimWaits)
	defer cancel()
	var next uint64
	err := s.withoutUnmount(ctx, volume, func() (err error) {
		next, err = mount.Trim(p)
		return err
	})
	if err != nil {
		return 0, err
	}
	return next, nil
}
