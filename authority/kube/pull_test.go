package kube

import (
	"context"
	"errors"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
)

// puller does a pull by calling a function.
type puller struct {
	snapshotter
	pull func(context.Context) error
}

func (p *puller) Pull(ctx context.Context, _ target.Pull) (target.Pulled, error) {
	return target.Pulled{Snapshot: target.Snapshot{SnapshotInfo: store.SnapshotInfo{Seq: 7}}, Fetched: 5}, p.pull(ctx)
}

func withhold(value string) func(*v1alpha1.Volume) {
	return func(v *v1alpha1.Volume) { v.Labels = map[string]string{v1alpha1.LabelStandby: value} }
}

func newPull(change func(*v1alpha1.Volume)) (*fake, *objects, *Volume, *v1alpha1.Snapshot) {
	s := v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: "s", UID: "u", Finalizers: []string{v1alpha1.FinalizerSnapshot}},
		Spec: v1alpha1.SnapshotSpec{Pull: &v1alpha1.SnapshotPull{Point: 1}}}
	f, o := newFake(), &objects{all: map[string]v1alpha1.Snapshot{"s": s}, updated: make(chan struct{}, 1)}
	f.edit(change)
	v := open(f, "pod-1", "n0")
	v.snapshots = o
	return f, o, v, &s
}

// A Snapshot from a backup, or from an operator with an old view, must not overwrite a primary.
func TestOnlyStandbyIsOverwritten(t *testing.T) {
	for name, change := range map[string]func(*v1alpha1.Volume){
		"primary": func(*v1alpha1.Volume) {}, "superseded": withhold(v1alpha1.PhaseSuperseded), "demoting": withhold(v1alpha1.PhaseDemoting),
		"with a host": func(v *v1alpha1.Volume) { withhold(v1alpha1.PhaseStandby)(v); v.Status.Target.Attachment = "a" },
	} {
		_, _, v, s := newPull(change)
		err := v.snapshot(t.Context(), &puller{pull: func(context.Context) error { return nil }}, s)
		if !errors.Is(err, errNotStandby) || s.Taken() {
			t.Errorf("%s: %v, %+v", name, err, s.Status)
		}
	}
}

func TestPullIsRecorded(t *testing.T) {
	for failure, reason := range map[error]string{nil: "Taken", block.ErrMedium: v1alpha1.ReasonPointUnreadable, block.ErrNoSpace: v1alpha1.ReasonNoRoom} {
		_, o, v, s := newPull(withhold(v1alpha1.PhaseStandby))
		_ = v.snapshot(t.Context(), &puller{pull: func(context.Context) error { return failure }}, s)
		if got := o.all["s"].Status; got.Conditions[0].Reason != reason || (got.PulledBytes != nil) != (failure == nil) {
			t.Errorf("%v: %+v", failure, got)
		}
	}
}

func TestDeletionEndsPullAndNoHostComesBefore(t *testing.T) {
	f, o, v, s := newPull(withhold(v1alpha1.PhaseStandby))
	err := v.snapshot(t.Context(), &puller{pull: func(ctx context.Context) error {
		f.edit(func(v *v1alpha1.Volume) { v.Labels = nil })
		if obj, _ := f.get(ctx); v.checkNotFenced(obj) == nil {
			t.Error("a host is admitted during a pull")
		}
		f.edit(withhold(v1alpha1.PhaseStandby))
		o.edit("s", func(s *v1alpha1.Snapshot) { s.DeletionTimestamp = new(metav1.Now()) })
		<-ctx.Done()
		return ctx.Err()
	}}, s)
	if err != nil || s.Taken() {
		t.Errorf("%v, %+v", err, s.Status)
	}
}

func TestNoOtherSnapshotOfStandby(t *testing.T) {
	_, o, v, s := newPull(withhold(v1alpha1.PhaseStandby))
	o.edit("s", func(s *v1alpha1.Snapshot) { s.Spec.Pull = nil })
	s.Spec.Pull = nil
	_, err := v.read(t.Context())
	if err = errors.Join(err, v.snapshot(t.Context(), &snapshotter{}, s)); !errors.Is(err, errStandby) {
		t.Errorf("a snapshot of what may be a mixture: %v", err)
	}
}
