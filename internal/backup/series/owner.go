package series

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"
)

// Takeover asks for a series.
type Takeover struct {
	Owner string
	// Force takes the series although its owner has not released it. What that owner has not stored by then is not in it.
	Force bool
	// From, unless it is empty, is the owner that the caller expects. With any other the takeover fails with ErrSuperseded.
	From  string
	Notes map[string]string
}

// TakeOver makes a new owner, and returns the state after that. Each write of the former owner that has not finished
// fails with [ErrSuperseded]. Of two takeovers at the same time, one fails. An owner can take back what it has released.
//
// All this needs a store with conditional writes: see bucket.Probe.
func (s *Series) TakeOver(ctx context.Context, t Takeover) (State, error) {
	owner := Owner{ID: t.Owner, Notes: t.Notes}
	if t.Owner == "" {
		return State{}, fmt.Errorf("%w: a takeover needs the name of the new owner", ErrInvalid)
	}
	if err := owner.check(); err != nil {
		return State{}, err
	}
	var from *string // the owner at the first attempt
	_, err := s.update(ctx, func(m *manifest, now time.Time) error {
		if from == nil {
			from = new(cmp.Or(t.From, m.Owner.ID))
		}
		switch {
		case m.Owner.ID == t.Owner && !m.Owner.Released:
			return errUnchanged
		case m.Owner.ID != *from:
			return m.superseded(*from)
		case !m.Owner.Released && !t.Force:
			return fmt.Errorf("%w: %s belongs to %q: release it there, or force the takeover", ErrNotReleased, s.name, m.Owner.ID)
		}
		m.handOver(owner, now)
		return nil
	})
	if err != nil {
		return State{}, err
	}
	h, err := s.repeat(ctx)
	if err != nil {
		return State{}, err
	}
	if err := h.checkOwner(t.Owner); err != nil {
		return State{}, err
	}
	return s.stateOf(h), nil
}

func (m *manifest) handOver(to Owner, now time.Time) {
	if from := m.Owner; from.ID != to.ID {
		handover := Handover{From: from.ID, To: to.ID, Forced: !from.Released, Time: now, Manifest: m.Number}
		for _, p := range m.Points {
			if p.Deleted.IsZero() {
				handover.Point = p.Name
			}
		}
		m.Handovers = slices.DeleteFunc(m.Handovers, func(h Handover) bool { return h.From == from.ID || h.From == to.ID })
		m.Handovers = append(m.Handovers[max(0, len(m.Handovers)+1-maxHandovers):], handover)
	}
	m.Owner, m.LastWrite, m.Draft = to, rand.Text(), nil
}

// checkOwner returns an error unless that owner may write.
func (m *manifest) checkOwner(owner string) error {
	switch {
	case m.Owner.ID != owner:
		return m.superseded(owner)
	case m.Owner.Released:
		return fmt.Errorf("%w: take %s over again before you write to it", ErrReleased, m.Series)
	}
	return nil
}

func (m *manifest) superseded(owner string) error {
	return fmt.Errorf("%w: %s belongs to %q, not to %q", ErrSuperseded, m.Series, m.Owner.ID, owner)
}
