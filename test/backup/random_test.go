package backup

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
)

var networkFaults = append([]s3test.Fault{s3test.CutUpload, s3test.CorruptUpload, s3test.LoseAnswer, s3test.SendTwice, s3test.Delay}, outages...)

// randomFaults mixes backups, growth, expiry, verification and restores, while one request in twelve fails.
func randomFaults(s *site) {
	rounds := 40
	if testing.Short() {
		rounds = 8
	}
	var mu sync.Mutex
	dice := rand.New(rand.NewPCG(s.random.Uint64(), 0))
	s.proxy.SetFaults(func(s3test.Request) s3test.Fault {
		mu.Lock()
		defer mu.Unlock()
		if dice.IntN(12) > 0 {
			return s3test.Pass
		}
		return networkFaults[dice.IntN(len(networkFaults))]
	})
	var kept []string
	for round := range rounds {
		mover := s.open(func(p *process) { p.config.Attempts = 2 })
		if s.random.IntN(4) == 0 {
			s.grow(recordSize * (1 + s.random.IntN(20)))
		}
		request := s.snapshot(fmt.Sprint("p", round))
		s.repeat(func() error { return errorOf(mover.Write(s.ctx, request)) })
		if kept = append(kept, request.Name); len(kept) > 3 {
			i := s.random.IntN(len(kept))
			s.repeat(func() error { return mover.Delete(s.ctx, kept[i]) })
			s.repeat(func() error { return errorOf(mover.Expire(s.ctx, 0)) })
			kept = slices.Delete(kept, i, i+1)
		}
		switch s.random.IntN(3) {
		case 0:
			s.repeat(func() error { return errorOf(mover.Collect(s.ctx, series.NoGrace)) })
		case 1:
			s.repeat(func() error { return s.verifyIntact(mover) })
		case 2:
			s.proxy.Deliver(s)
		}
		name := kept[s.random.IntN(len(kept))]
		s.repeat(func() error {
			got, err := s.read(mover, name)
			if err == nil && !bytes.Equal(got, s.points[name]) {
				return fmt.Errorf("point %s differs from its snapshot", name)
			}
			return err
		})
	}
	s.proxy.Deliver(s)
	s.wantPoints(kept...)
}

func (s *site) verifyIntact(mover *series.Series) error {
	report, err := mover.Verify(s.ctx, 1)
	if len(report.DamagedObjects)+report.DamagedManifests+report.Repaired > 0 {
		return fmt.Errorf("faults of the network count as damage: %+v", report)
	}
	return err
}

// repeat calls try again after an outage. Any other error fails the test.
func (s *site) repeat(try func() error) {
	s.Helper()
	err := try()
	for attempt := 0; attempt < 100 && errors.Is(err, bucket.ErrUnavailable); attempt++ {
		err = try()
	}
	must(s.T, err)
}
