package volume

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Passes of different volumes run at the same time. Room and turns belong to all
// volumes, so one pass at a time decides about them and records what it takes.

// decideAndRecord returns the plan for a volume, whose status it has written.
func (r *Reconciler) decideAndRecord(ctx context.Context, s *State) (Plan, error) {
	if !s.needsPlacement() {
		r.ledger.dequeue(s.Volume.Name)
		r.ledger.readTurns(s)
		plan, err := Decide(s, r.Settings)
		if err != nil {
			return Plan{}, err
		}
		if !plan.Turn && len(plan.roomOn) == 0 {
			return plan, r.recordStatus(ctx, s.Volume, plan)
		}
	}
	return r.allot(ctx, s)
}

// allot is decideAndRecord for a volume that may take room or a turn.
func (r *Reconciler) allot(ctx context.Context, s *State) (Plan, error) {
	r.allotting.Lock()
	defer r.allotting.Unlock()
	if err := r.ledger.catchUp(ctx, r.API); err != nil {
		return Plan{}, err
	}
	r.ledger.readTurns(s)
	plan, err := r.decideWithRoom(ctx, s)
	r.ledger.enqueue(s.Volume, plan.queuedOn)
	if r.applyResizes(ctx, plan.resizes); err != nil || plan.Status == nil {
		return plan, err
	}
	err = r.recordStatus(ctx, s.Volume, plan)
	if err == nil {
		r.ledger.expect(s.Volume)
	} else if !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) { // it may have been written
		r.ledger.distrust()
	}
	return plan, err
}

// decideWithRoom decides again until it has just read each node that it chooses. Each round reads
// at least one more node, or more of the recycle bin, so it ends.
func (r *Reconciler) decideWithRoom(ctx context.Context, s *State) (Plan, error) {
	g, now := r.newGatherer(), time.Now()
	r.census.forgetOldReadings(now)
	if s.Placing = s.needsPlacement(); s.Placing {
		if err := r.census.readAddresses(ctx, g, now); err != nil {
			return Plan{}, err
		}
	}
	for {
		r.ledger.read(func(t *tally) { s.Room = r.census.sumRoom(t, r.Settings) })
		plan, err := Decide(s, r.Settings)
		if err != nil {
			return plan, err
		}
		readMore, err := r.readReclaimable(ctx, s, plan)
		unread := r.census.listUnreadNodes(s.Volume, plan, now.Add(-maxAgeToChoose))
		if err != nil || len(unread) == 0 && !readMore {
			return plan, err
		}
		for _, node := range unread {
			if err := r.census.readNode(ctx, g, node); err != nil {
				return Plan{}, err
			}
		}
	}
}
