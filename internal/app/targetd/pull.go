package targetd

import (
	"context"
	"errors"
	"time"

	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

const listRetry = 250 * time.Millisecond

// pullable is content that can also be the standby of a Replication.
type pullable struct {
	content
	p process
}

// Pull implements target.Puller. The mover has the key that reads this volume's snapshots, so the
// target authenticates with the same one.
func (c pullable) Pull(ctx context.Context, pull target.Pull) (target.Pulled, error) {
	o := target.PullOptions{Pull: pull}
	if clone, is := c.content.(*copied); is {
		if err := clone.complete(ctx); err != nil {
			return target.Pulled{}, err
		}
		o.Head = clone.from.Head()
	}
	if pull.Address != "" {
		keys, err := c.p.Keys.ForOwnMover()
		if err != nil {
			return target.Pulled{}, err
		}
		reader := snapshotio.NewReader(snapshotio.Options{Address: pull.Address, Volume: c.p.Volume, Seq: pull.Point, Keys: keys, Log: c.p.Log, Remote: true})
		defer reader.Close()
		o.Source = patientSource{reader}
	}
	pulled, err := c.p.target.PullFrom(snapshotio.InBackground(ctx), o) // the mover bounds its memory by these reads
	pulled.Size -= min(pulled.Size, o.Head)
	return pulled, err
}

// patientSource waits for a mover or a store that is unavailable, so that a long pull does not
// begin again. The Reader does that for reads.
type patientSource struct{ *snapshotio.Reader }

// Changed implements target.PointSource.
func (s patientSource) Changed(ctx context.Context, in store.Span, from uint64) (volume.Page, error) {
	for {
		page, err := s.Reader.Changed(ctx, in, from)
		if err == nil || errors.Is(err, volume.ErrNoSnapshot) || errors.Is(err, block.ErrMedium) {
			return page, err
		}
		select {
		case <-ctx.Done():
			return page, errors.Join(ctx.Err(), err)
		case <-time.After(listRetry):
		}
	}
}
