package replicate

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/settings"
	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
)

// A Reader waits for a volume indefinitely. A put gives up, so that the status says why.
const (
	maxStall    = time.Minute
	listTimeout = 5 * time.Minute
)

func (m *mover) takeOver(ctx context.Context, o orders.Order) error {
	s, err := m.open()
	if err == nil {
		_, err = s.TakeOver(ctx, series.Takeover{Owner: o.Site, From: o.Takeover.From, Force: o.Takeover.Force})
	}
	return err
}

func (m *mover) put(ctx context.Context, o orders.Order) error {
	s, state, err := m.readState(ctx)
	if err != nil {
		return err
	}
	put := o.Put
	if newest, _ := state.Newest(); newest.Name != put.After && newest.Name != put.Point.ID {
		return fmt.Errorf("%w: its newest point is %q, not %q", series.ErrConflict, newest.Name, put.After)
	}
	request, err := m.buildRequest(o)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	for i, member := range put.Point.Members {
		reader, err := m.openLocal(put.Sources[i], member.Origin.Seq)
		if err != nil {
			return err
		}
		defer reader.Close()
		watching.Go(func() { watchStalls(ctx, reader, member.Claim(), cancel) }) // ends with ctx
		request.Members = append(request.Members, sourceOf(member, put.Sources[i], reader))
	}
	point, err := s.Write(ctx, request)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	m.env.Log.Debug("a point is stored", "point", point.Name, "changed", point.Stats.Changed, "uploaded", point.Stats.Uploaded)
	return nil
}

func (m *mover) buildRequest(o orders.Order) (series.Request, error) {
	p := o.Put.Point
	parsed, err := settings.StoreOf(m.env.Store.BackupStoreSpec)
	if err == nil && len(o.Put.Sources) != len(p.Members) {
		err = fmt.Errorf("%w: %d sources for %d members", series.ErrInvalid, len(o.Put.Sources), len(p.Members))
	}
	notes := map[string]string{noteHistory: p.History, noteNamespaces: strings.Join(p.Namespaces, ",")}
	if p.Idle {
		notes[noteIdle] = "true"
	}
	return series.Request{Name: p.ID, Time: p.Time, Notes: notes, Owner: o.Site, Release: o.Put.Release,
		Keep: max(1, o.Keep), KeepDeleted: min(parsed.KeepDeleted, o.KeepDeleted)}, err
}

func (m *mover) openLocal(l orders.Local, seq int64) (*snapshotio.Reader, error) {
	keys, err := peer.Given([]byte(l.Key))
	if err != nil {
		return nil, fmt.Errorf("key of volume %s: %w", l.Volume, err)
	}
	return snapshotio.NewReader(snapshotio.Options{Address: l.Address, Volume: l.Volume, Seq: history.Seq(seq), Keys: keys, Log: m.env.Log}), nil //nolint:gosec // it counts
}

func watchStalls(ctx context.Context, r *snapshotio.Reader, claim string, cancel context.CancelCauseFunc) {
	for sleep(ctx, maxStall/4) {
		if err := r.Stalled(maxStall); err != nil {
			cancel(fmt.Errorf("claim %s: its snapshot cannot be read: %w", claim, err))
		}
	}
}

// backgroundReader lets the reads of a point yield to the hosts of the volume.
type backgroundReader struct{ *snapshotio.Reader }

func (r backgroundReader) ReadAt(ctx context.Context, p []byte, off uint64) error {
	return r.Reader.ReadAt(snapshotio.InBackground(ctx), p, off)
}

func sourceOf(member orders.Member, from orders.Local, reader *snapshotio.Reader) series.Source {
	source := series.Source{Member: access.MemberOf(member.Origin, "", member.Bytes), Data: backgroundReader{reader}, Allocated: reader.Allocated}
	source.Name = member.Claim()
	span := store.Span{Since: history.Seq(from.BaseSeq), Snapshot: history.Seq(member.Origin.Seq)} //nolint:gosec // they count
	source.Changed = func(p series.Point, earlier series.Member) series.Lister {
		if from.Base == "" || p.Name != from.Base || earlier.Name != source.Name {
			return nil
		}
		return func(ctx context.Context, from uint64) (block.Set, uint64, error) {
			ctx, cancel := context.WithTimeout(ctx, listTimeout)
			defer cancel()
			page, err := reader.Changed(ctx, span, from)
			return page.Extents, page.Next, err
		}
	}
	return source
}
