package kube

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// snapshotAPI is what is needed of the API server for the Snapshots of one Volume.
type snapshotAPI interface {
	listSnapshots(ctx context.Context, which metav1.ListOptions) (*v1alpha1.SnapshotList, error)
	watchSnapshots(ctx context.Context, which metav1.ListOptions) (watch.Interface, error)
	// updateSnapshot writes the status, and gives s the new version.
	updateSnapshot(ctx context.Context, s *v1alpha1.Snapshot) error
}

// Waits of the Snapshots.
const (
	snapshotTime  = 2 * time.Minute  // for one that replicas must make room for
	snapshotRetry = 10 * time.Second // after an error
)

// Snapshots has t take and drop the snapshots of the volume that Snapshot objects ask for,
// until ctx ends.
func (v *Volume) Snapshots(ctx context.Context, t target.Snapshotter) {
	r := &rollbacks{v: v, t: t}
	_ = v.again(ctx, "the Snapshots", func(ctx context.Context) error { return v.followSnapshots(ctx, t, r) }) // Run reports ErrGone
}

// watchSnapshots returns some Snapshots, and a watch of what happens to them next.
func (v *Volume) watchSnapshots(ctx context.Context, which metav1.ListOptions) ([]v1alpha1.Snapshot, watch.Interface, error) {
	all, err := v.snapshots.listSnapshots(ctx, which)
	if err != nil {
		return nil, nil, err
	}
	which.ResourceVersion = all.ResourceVersion
	w, err := v.snapshots.watchSnapshots(ctx, which)
	return all.Items, w, err
}

// followSnapshots does what the present objects ask for, and then each that changes. It
// returns when the watch ends, and a while after an object that could not be served. A rollback
// comes first: no snapshot is taken or dropped in the middle of it.
func (v *Volume) followSnapshots(ctx context.Context, t target.Snapshotter, r *rollbacks) error {
	changed := v.Changed()
	if err := r.settle(ctx); err != nil {
		return err
	}
	all, w, err := v.watchSnapshots(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelVolume + "=" + v.o.Volume})
	if err != nil {
		return err
	}
	defer w.Stop()
	v.noteSnapshots(all)
	var retry <-chan time.Time
	serve := func(s *v1alpha1.Snapshot) {
		if err := v.snapshot(ctx, t, s); err != nil && retry == nil {
			v.log.Warn("snapshot failed, trying again", "snapshot", s.Name, "error", err)
			retry = time.After(snapshotRetry)
		}
	}
	for i := range all {
		serve(&all[i])
	}
	for err == nil {
		select {
		case <-ctx.Done():
			return nil
		case <-retry:
			return nil
		case <-changed:
			changed = v.Changed()
			err = r.settle(ctx)
		case e, ok := <-w.ResultChan():
			if !ok || e.Type == watch.Error {
				return nil
			}
			v.noteSnapshot(e)
			if s, is := e.Object.(*v1alpha1.Snapshot); is && e.Type != watch.Deleted {
				serve(s)
			}
		}
	}
	return err
}

// snapshot does what one object asks for.
func (v *Volume) snapshot(ctx context.Context, t target.Snapshotter, s *v1alpha1.Snapshot) error {
	if !slices.Contains(s.Finalizers, v1alpha1.FinalizerSnapshot) || s.Status.Released {
		return nil
	}
	if s.Spec.Pull != nil && wanted(s) && !s.LostStatus() {
		return v.pullSnapshot(ctx, t, s)
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotTime)
	defer cancel()
	switch {
	case s.Status.Releasing:
		if err := t.DropSnapshot(ctx, s.StoredName()); err != nil {
			return err
		}
		s.Status.Released = true
		setReady(s, metav1.ConditionFalse, "Deleted", "the volume no longer has the snapshot")
		return v.snapshots.updateSnapshot(ctx, s)
	case s.Taken():
		return v.compare(ctx, t, s)
	case s.LostStatus() && s.DeletionTimestamp == nil:
		return v.recoverSnapshot(ctx, t, s)
	case wanted(s) && !v.awaitsOperator(s):
		return v.takeSnapshot(ctx, t, s)
	}
	return nil
}

// wanted reports whether a snapshot is still to be taken. A group has one attempt.
func wanted(s *v1alpha1.Snapshot) bool {
	return s.DeletionTimestamp == nil && s.Status.Seq == 0 && (s.Spec.Group == nil || s.Status.Step != v1alpha1.StepEnded)
}

// compare answers AnnotationCompare.
func (v *Volume) compare(ctx context.Context, t target.Past, s *v1alpha1.Snapshot) error {
	since, wrong := strconv.ParseUint(s.Annotations[v1alpha1.AnnotationCompare], 10, 62)
	if have := s.Status.Difference; wrong != nil || have != nil && have.Since == signed(since) {
		return nil //nolint:nilerr // no valid request
	}
	s.Status.Difference = &v1alpha1.SnapshotDifference{Since: signed(since)}
	span := store.Span{Since: history.Seq(since), Snapshot: history.Seq(s.Status.Seq)} //nolint:gosec // it counts
	err := volume.Lister(t.Changed).Each(ctx, span, 0, func(changed block.Set) error {
		s.Status.Difference.Bytes += signed(changed.Bytes())
		return nil
	})
	if err != nil {
		return err
	}
	return v.snapshots.updateSnapshot(ctx, s)
}

func setReady(s *v1alpha1.Snapshot, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&s.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: status, Reason: reason,
		Message: cut(message), ObservedGeneration: s.Generation})
}

// reasonOf is the reason why a snapshot was not taken.
func reasonOf(err error) string {
	switch {
	case errors.Is(err, block.ErrNoSpace):
		return v1alpha1.ReasonNoRoom
	case errors.Is(err, target.ErrTooManySnapshots):
		return v1alpha1.ReasonTooManySnapshots
	case errors.Is(err, errMixed):
		return v1alpha1.ReasonMixedContent
	case errors.Is(err, errStandby):
		return v1alpha1.PhaseStandby
	case errors.Is(err, errInterrupted):
		return v1alpha1.ReasonGroupInterrupted
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, block.ErrFenced):
		return "VolumeSuspended"
	}
	return "Failed"
}
