package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/rules/backups"
)

const (
	pollInterval = time.Second
	lookInterval = 30 * time.Second // at most, between two reads of the whole state
	lookTimeout  = 15 * time.Second
	probeAgain   = 10 * time.Second

	firstMaintenance = 15 * time.Minute
	maintenanceEvery = 24 * time.Hour
	collectGrace     = time.Hour // far more than a write goes without a draft
)

// The notes of a point. They are frozen.
const (
	noteHistory    = "history"
	noteNamespaces = "namespaces" // separated by commas
	noteIdle       = "idle"       // present or absent
)

// ReasonNoConditionalWrites is the reason of a report whose store cannot decide between two sites.
const ReasonNoConditionalWrites = "NoConditionalWrites"

// followStore keeps the head in the report current. It reports none before the store has passed the probe.
func (m *mover) followStore(ctx context.Context) {
	for err := m.probe(ctx); err != nil; err = m.probe(ctx) {
		m.setHead(series.State{}, err)
		if !sleep(ctx, probeAgain) {
			return
		}
	}
	for looked := (time.Time{}); ; {
		if time.Since(looked) > lookInterval || m.mayHaveChanged(ctx) {
			m.look(ctx)
			looked = time.Now()
		}
		if !sleep(ctx, pollInterval) {
			return
		}
	}
}

func (m *mover) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*lookTimeout)
	defer cancel()
	b, err := m.env.OpenBucket()
	if err != nil {
		return err
	}
	features, err := bucket.Probe(ctx, b)
	if err == nil && !features.ConditionalWrites {
		return task.Fail(ReasonNoConditionalWrites, fmt.Errorf("BackupStore %s ignores If-None-Match, so two sites could both own the data; use another S3 service", m.env.Store.Name))
	}
	return err
}

func (m *mover) mayHaveChanged(ctx context.Context) bool {
	m.mu.Lock()
	s, manifest, known := m.series, m.manifest, m.report.Head != nil
	m.mu.Unlock()
	if s == nil || !known {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout/3)
	defer cancel()
	changed, err := s.MayHaveChanged(ctx, manifest)
	return changed || err != nil
}

// open returns the series. After an error it reads the Secrets again.
func (m *mover) open() (*series.Series, error) {
	m.mu.Lock()
	s := m.series
	m.mu.Unlock()
	if s != nil {
		return s, nil
	}
	if err := m.env.RequirePrivateKey(); err != nil {
		return nil, err
	}
	s, err := m.env.OpenSeries(m.task.Series)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.series = s
	return s, err
}

func (m *mover) readState(ctx context.Context) (*series.Series, series.State, error) {
	s, err := m.open()
	if err != nil {
		return nil, series.State{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	state, err := s.State(ctx)
	switch {
	case errors.Is(err, series.ErrNoSeries):
		return s, series.State{}, nil
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w: BackupStore %s has not answered for %v", bucket.ErrUnavailable, m.env.Store.Name, lookTimeout)
	case err == nil && !state.Authentic:
		err = fmt.Errorf("%w: series %s was written with other keys; give both sites the same recipients and private key", series.ErrKey, m.task.Series)
	}
	return s, state, err
}

func (m *mover) look(ctx context.Context) {
	select {
	case m.looking <- struct{}{}:
		defer func() { <-m.looking }()
	case <-ctx.Done():
		return
	}
	if _, state, err := m.readState(ctx); ctx.Err() == nil {
		m.setHead(state, err)
	}
}

func (m *mover) setHead(state series.State, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.report.Head, m.report.Reason, m.report.Message = headOf(state), "", ""
		m.manifest = state.Manifest + uint64(state.DamagedManifests) //nolint:gosec // it counts
		return
	}
	if m.report.Reason == "" {
		m.env.Log.Warn("cannot read the series; trying again", "series", m.task.Series, "err", err)
	}
	m.report.Head, m.report.Reason, m.report.Message = nil, task.ReasonOf(err), err.Error()
	if !errors.Is(err, bucket.ErrUnavailable) {
		m.series = nil
	}
}

//nolint:gosec // the series bounds its numbers and sizes
func headOf(state series.State) *orders.Head {
	head := &orders.Head{Owner: state.Owner.ID, Released: state.Owner.Released}
	for _, h := range state.Handovers {
		last, _ := state.Point(h.Point)
		head.Handovers = append(head.Handovers, orders.Handover{From: h.From, ID: last.Name, Number: int64(last.Number)})
	}
	p, exists := state.Newest()
	if !exists {
		return head
	}
	_, idle := p.Notes[noteIdle]
	head.Point = orders.Point{ID: p.Name, Number: int64(p.Number), History: p.Notes[noteHistory], Time: p.Time, Idle: idle,
		Namespaces: strings.Split(p.Notes[noteNamespaces], ",")}
	for _, member := range p.Members {
		claim := access.ClaimOf(member)
		claim.Name = member.Name
		head.Members = append(head.Members, orders.Member{Bytes: int64(member.Size), Origin: backups.Origin{Claim: claim}})
	}
	slices.SortFunc(head.Members, func(a, b orders.Member) int { return cmp.Compare(a.Claim(), b.Claim()) })
	return head
}

// maintain frees the space of expired points, while this site owns the series.
func (m *mover) maintain(ctx context.Context) {
	for wait := firstMaintenance; sleep(ctx, wait); {
		m.mu.Lock()
		s, owns := m.series, m.report.Head != nil && m.order.Site != "" && m.report.Head.Owner == m.order.Site
		m.mu.Unlock()
		failure := ""
		if wait = firstMaintenance; s != nil && owns {
			_, err := s.Collect(ctx, collectGrace)
			if err = errors.Join(err, s.RenewLocks(ctx)); err != nil {
				failure = "the data of expired points is not deleted, or locks are not renewed: " + err.Error()
			} else {
				wait = maintenanceEvery
			}
		}
		m.mu.Lock()
		m.unkept = failure
		m.mu.Unlock()
	}
}
