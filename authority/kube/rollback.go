package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// rollbacks serves status.rollback, and keeps the condition Whole. The condition is written before
// the first write of a rollback, and removed after the last one is stable. While it is False, no
// host gets the volume and no snapshot is taken.
type rollbacks struct {
	v *Volume
	t target.Snapshotter
	// checked is set when the status is known to have no request that a target of v0.2.0 has
	// begun. Those write no condition, and keep no content for an undo.
	checked bool
}

// rollbackStep is the next thing to do about rollbacks.
type rollbackStep uint8

const (
	stepNone           rollbackStep = iota
	stepRefuse                      // end the request without a change of the content
	stepBegin                       // write the condition
	stepRun                         // roll back, and end the request
	stepUndo                        // go back to the content before an interrupted rollback
	stepMarkWhole                   // remove the condition
	stepMarkMixed                   // leave the decision to a user
	stepMarkMixedInUse              // the same, but hosts keep the volume
	stepDropUndo                    // the content from before a rollback is not needed
)

// nextRollbackStep decides by the Volume and the snapshots that its replicas have.
func nextRollbackStep(obj *v1alpha1.Volume, all []target.Snapshot, checked bool) rollbackStep {
	reason := obj.NotWholeReason()
	mark := findMixtureMark(all)
	hasUndo := mark != ""
	possible := obj.RollingBack() && rollbackRefusal(obj, all) == ""
	switch {
	case reason == v1alpha1.ReasonMixedContentInUse && hasUndo:
		return stepDropUndo // hosts may have written since it was taken
	case reason == v1alpha1.ReasonMixedContentInUse && !obj.InUse():
		return stepMarkMixed
	case possible && reason != "":
		return stepRun
	case possible && (hasUndo || !checked):
		return stepMarkMixed // until the rollback succeeds
	case possible:
		return stepBegin
	case reason == v1alpha1.ReasonRollingBack:
		return afterInterruption(obj, hasUndo)
	case obj.RollingBack():
		return stepRefuse
	case reason == "":
		return withoutCondition(obj, mark)
	}
	return stepNone
}

// afterInterruption handles a rollback that has begun, and whose request cannot be served any more.
func afterInterruption(obj *v1alpha1.Volume, hasUndo bool) rollbackStep {
	open := obj.Status.Rollback == nil || obj.RollingBack() // no one else has ended the request
	switch {
	case !hasUndo && !obj.Mixed():
		return stepMarkWhole
	case hasUndo && open:
		return stepUndo
	case obj.Spec.Attachment != nil || len(obj.Spec.Writers) > 0: // an earlier release has ended the request, and the host may have written
		return stepMarkMixedInUse
	}
	return stepMarkMixed
}

// withoutCondition looks for the traces of a rollback that the condition does not tell of.
func withoutCondition(obj *v1alpha1.Volume, mark string) rollbackStep {
	switch {
	case obj.Mixed() && obj.InUse():
		return stepMarkMixedInUse
	case obj.Mixed():
		return stepMarkMixed
	case mark == "":
		return stepNone
	case obj.Status.Rollback != nil && strings.HasPrefix(obj.Status.Rollback.Failed, mark): // a user has accepted this mixture
		return stepDropUndo
	}
	return stepMarkMixed // the status was lost during a rollback, or is from before it
}

// findMixtureMark returns the v1alpha1.MixtureMark of target.UndoSnapshot; empty if there is none.
func findMixtureMark(all []target.Snapshot) string {
	if undo, exists := findSnapshot(all, target.UndoSnapshot); exists {
		return v1alpha1.MixtureMark(uint64(undo.Seq))
	}
	return ""
}

// settle takes steps until none is left. After an error it must be called again.
func (r *rollbacks) settle(ctx context.Context) error {
	for {
		// This waits until the target serves. From then on no other one can end a rollback, so
		// the request that is read next is not one that a host has written after.
		all, err := r.t.Snapshots(ctx)
		if err != nil {
			return err
		}
		obj, err := r.v.read(ctx)
		if err != nil {
			return err
		}
		step := nextRollbackStep(obj, all, r.checked)
		if err := r.takeStep(ctx, step, obj, all); err != nil {
			return fmt.Errorf("rollback: %w", err)
		}
		r.checked = true
		if step == stepNone {
			return nil
		}
	}
}

func (r *rollbacks) takeStep(ctx context.Context, step rollbackStep, obj *v1alpha1.Volume, all []target.Snapshot) error {
	switch step {
	case stepRefuse:
		return r.record(ctx, obj, obj.NotWholeReason(), new(rollbackRefusal(obj, all)))
	case stepBegin:
		return r.record(ctx, obj, v1alpha1.ReasonRollingBack, nil)
	case stepRun:
		return r.run(ctx, obj, all)
	case stepUndo:
		undo, _ := findSnapshot(all, target.UndoSnapshot)
		err := r.t.RollBack(ctx, undo.SnapshotInfo)
		if errors.Is(err, block.ErrMedium) {
			return r.record(ctx, obj, v1alpha1.ReasonMixedContent, nil)
		}
		return err
	case stepMarkWhole:
		return r.record(ctx, obj, "", nil)
	case stepMarkMixed:
		return r.record(ctx, obj, v1alpha1.ReasonMixedContent, nil)
	case stepMarkMixedInUse:
		return r.record(ctx, obj, v1alpha1.ReasonMixedContentInUse, nil)
	case stepDropUndo:
		return r.t.DropSnapshot(ctx, target.UndoSnapshot)
	}
	return nil
}

// run serves the request. Content that was mixed before stays so unless the rollback succeeds.
func (r *rollbacks) run(ctx context.Context, obj *v1alpha1.Volume, all []target.Snapshot) error {
	if obj.NotWholeReason() != v1alpha1.ReasonRollingBack {
		// The snapshot may be left from an earlier rollback, and older than writes of hosts.
		if err := r.t.DropSnapshot(ctx, target.UndoSnapshot); err != nil {
			return err
		}
		if err := r.keepMixed(ctx, obj, nil); err != nil {
			return err
		}
	}
	wanted, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { // ends with wanted
		defer cancel()
		r.awaitWithdrawal(wanted)
	})
	failed, err := rollBackTo(wanted, r.t, obj, all)
	cancel()
	watching.Wait()
	if err != nil {
		return fmt.Errorf("to snapshot %s: %w", obj.Status.Rollback.Snapshot, err)
	}
	after := obj.DeepCopy()
	after.Status.Rollback.Failed = failed
	if failed != "" && after.Mixed() {
		return r.keepMixed(ctx, obj, &failed)
	}
	return r.record(ctx, obj, "", &failed)
}

// keepMixed records mixed content in the condition and, if there is room, as target.UndoSnapshot.
// That withholds the volume even if the status is lost.
func (r *rollbacks) keepMixed(ctx context.Context, obj *v1alpha1.Volume, result *string) error {
	_, err := r.t.TakeSnapshot(ctx, target.UndoSnapshot)
	if err != nil && !errors.Is(err, block.ErrNoSpace) && !errors.Is(err, target.ErrTooManySnapshots) {
		return err
	}
	return r.record(ctx, obj, v1alpha1.ReasonMixedContent, result)
}

// awaitWithdrawal returns when no rollback is requested any more, or when ctx ends. A rollback that
// waits for a replica would otherwise withhold the volume until that one returns.
func (r *rollbacks) awaitWithdrawal(ctx context.Context) {
	for {
		r.v.mu.Lock()
		requested, changed := r.v.latest.RollingBack(), r.v.changed
		r.v.mu.Unlock()
		if !requested {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// record sets the condition Whole to False for a reason, or removes it if that is empty. With a
// result it also ends the request of seen, unless that was withdrawn or replaced.
func (r *rollbacks) record(ctx context.Context, seen *v1alpha1.Volume, reason string, result *string) error {
	all, err := r.t.Snapshots(ctx)
	if err != nil {
		return err
	}
	v := r.v
	v.mu.Lock()
	holder := v.holder
	v.mu.Unlock()
	var news []metav1.Condition
	err = v.update(ctx, func(obj *v1alpha1.Volume) error {
		same := ptr.Equal(obj.Status.Rollback, seen.Status.Rollback)
		switch {
		case obj.Status.Holder != holder:
			return ErrSuperseded
		case result == nil && !same:
			return errors.New("the request has changed")
		case result != nil && same:
			obj.Status.Rollback.Ended, obj.Status.Rollback.Failed = true, cut(*result)
		}
		news = setWhole(obj, reason, findMixtureMark(all))
		return nil
	})
	if err != nil {
		return err
	}
	for _, c := range news {
		v.tell(ctx, seen, c)
	}
	return nil
}

// setWhole returns the condition if it deserves a warning.
func setWhole(obj *v1alpha1.Volume, reason, mark string) []metav1.Condition {
	switch reason {
	case "":
		meta.RemoveStatusCondition(&obj.Status.Conditions, v1alpha1.ConditionWhole)
	case v1alpha1.ReasonRollingBack:
		set(obj, []metav1.Condition{{Type: v1alpha1.ConditionWhole, Status: metav1.ConditionFalse, Reason: reason,
			Message: "a rollback has begun; hosts get the volume when it is finished or undone"}})
	default:
		mixed := obj.MixedCondition(reason)
		mixed.Message = mark + mixed.Message
		if news := set(obj, []metav1.Condition{mixed}); !obj.RollingBack() {
			return news
		}
	}
	return nil
}

func findSnapshot(all []target.Snapshot, name string) (target.Snapshot, bool) {
	if i := slices.IndexFunc(all, func(s target.Snapshot) bool { return s.Name == name }); i >= 0 {
		return all[i], true
	}
	return target.Snapshot{}, false
}

// rollbackRefusal says why the request cannot begin. It is empty if it can.
func rollbackRefusal(obj *v1alpha1.Volume, all []target.Snapshot) string {
	if obj.InUse() {
		return "the volume is in use, and nothing was changed; stop its pods first"
	}
	if _, exists := findSnapshot(all, obj.Status.Rollback.UID); !exists {
		return "the volume does not have the snapshot, and nothing was changed; choose another one"
	}
	if _, begun := findSnapshot(all, target.UndoSnapshot); !begun && isPast(obj.Status.Rollback.StartDeadline) {
		return fmt.Sprintf("the request has expired at %s, and may come from a backup; if you still want the rollback, "+
			"check your clock and request it again", obj.Status.Rollback.StartDeadline)
	}
	return ""
}

// isPast is false for an empty deadline: requests of v0.2.0 have none.
func isPast(deadline string) bool {
	at, err := time.Parse(time.RFC3339, deadline)
	return deadline != "" && (err != nil || time.Now().After(at))
}

// rollBackTo returns as failed what another try would not change.
func rollBackTo(ctx context.Context, t target.Past, obj *v1alpha1.Volume, all []target.Snapshot) (failed string, err error) {
	if failed := rollbackRefusal(obj, all); failed != "" {
		return failed, nil
	}
	to, _ := findSnapshot(all, obj.Status.Rollback.UID)
	err = t.RollBack(ctx, to.SnapshotInfo)
	unchanged, damaged := errors.Is(err, target.ErrNotRolledBack), errors.Is(err, block.ErrMedium)
	switch {
	case unchanged && damaged:
		return fmt.Sprintf("%v; no replica can read that part: choose another snapshot, or restore this one to a new claim", err), nil
	case unchanged && errors.Is(err, volume.ErrNoSnapshot):
		return fmt.Sprintf("%v; choose another one", err), nil
	case unchanged:
		return fmt.Sprintf("%v; a rollback needs room for one more snapshot while it runs: delete a snapshot or add space to the pool, and try again", err), nil
	case damaged:
		return fmt.Sprintf("%s: %v", v1alpha1.RolledBackInPart, err), nil
	}
	return "", err
}

// checkWhole returns an error while hosts must not see the content.
func checkWhole(obj *v1alpha1.Volume) error {
	switch obj.NotWholeReason() {
	case v1alpha1.ReasonRollingBack:
		return fmt.Errorf("volume %s is in the middle of a rollback; try again when that is finished or undone", obj.Name)
	case v1alpha1.ReasonMixedContent:
		return fmt.Errorf("volume %s: %w: %w; %s", obj.Name, ErrNotAdmitted, errMixed, obj.MixedRemedy())
	}
	return nil
}

var errMixed = errors.New("a rollback has left a mixture of old and new content")

// checkUnmixed returns an error if a snapshot would have a mixture. It relies on an earlier settle.
func (v *Volume) checkUnmixed() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.latest != nil && v.latest.Withheld() == v1alpha1.PhaseStandby {
		return fmt.Errorf("volume %s: %w", v.o.Volume, errStandby)
	}
	if v.latest == nil || !v.latest.Mixed() {
		return nil
	}
	return fmt.Errorf("volume %s: %w; %s", v.o.Volume, errMixed, v.latest.MixedRemedy())
}
