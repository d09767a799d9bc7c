package kube

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// writerSet has the IDs that status.target.writers is known to list, and that no update in flight
// removes. Volume.mu guards it.
type writerSet struct {
	admissions uint64            // of writers, so far
	admittedAt map[string]uint64 // by ID: admissions after its last one; 0 if it had none
}

func (s *writerSet) add(ids []string) {
	for _, id := range ids {
		if _, listed := s.admittedAt[id]; !listed {
			s.admittedAt[id] = 0
		}
	}
}

// admitWriter admits a host of spec.writers, after its ID is published.
func (v *Volume) admitWriter(ctx context.Context, host v1alpha1.VolumeAttachment) error {
	if listed, err := v.admitListedWriter(host); listed || err != nil {
		return err
	}
	if err := v.lockPublishing(ctx); err != nil {
		return err
	}
	defer v.unlockPublishing()
	err := v.updateWriters(ctx, func(obj *v1alpha1.Volume) ([]string, error) {
		return append([]string{host.ID}, obj.Status.Target.Writers...), checkWriter(obj, host)
	})
	if err != nil {
		return err
	}
	_, err = v.admitListedWriter(host) // it is listed, because publishing is held
	return err
}

// admitListedWriter counts the admission of a host whose ID is published. It decides by the newest
// version, so a withdrawal that it does not see starts another Settle.
func (v *Volume) admitListedWriter(host v1alpha1.VolumeAttachment) (listed bool, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err := checkWriter(v.latest, host); err != nil {
		return false, err
	}
	if _, listed = v.writers.admittedAt[host.ID]; listed {
		v.writers.admissions++
		v.writers.admittedAt[host.ID] = v.writers.admissions
	}
	return listed, nil
}

// checkWriter compares a host with its node's entry in spec.writers.
func checkWriter(obj *v1alpha1.Volume, host v1alpha1.VolumeAttachment) error {
	switch w := obj.Spec.Writers.On(host.Node); {
	case w == nil:
		return fmt.Errorf("volume %s: %w: node %s is not one of its writers, and must be attached again", obj.Name, ErrNotAdmitted, host.Node)
	case w.ID != host.ID:
		return fmt.Errorf("volume %s is attached to node %s by attachment %s: %w: %s is an older one", obj.Name, w.Node, w.ID, ErrNotAdmitted, host.ID)
	case w.Fence != "":
		return fmt.Errorf("volume %s: %w: node %s was lost, and its attachment is %s", obj.Name, ErrNotAdmitted, w.Node, w.Fence)
	}
	return nil
}

// settleWriters publishes the writers that the spec admits, and drops the others unless they were
// admitted after the recheck began, when there had been so many admissions. publishing is held.
func (v *Volume) settleWriters(ctx context.Context, admissions uint64) error {
	v.mu.Lock()
	want := v.latest.Spec.Writers.Admitted()
	settled := slices.Equal(want, v.latest.Status.Target.Writers) && slices.Equal(want, slices.Sorted(maps.Keys(v.writers.admittedAt)))
	settled = settled || v.gone
	v.mu.Unlock()
	if settled {
		return nil
	}
	return v.updateWriters(ctx, func(obj *v1alpha1.Volume) ([]string, error) {
		ids := obj.Spec.Writers.Admitted()
		v.mu.Lock()
		defer v.mu.Unlock()
		// Before the update is sent: from now on Admit must publish these again.
		maps.DeleteFunc(v.writers.admittedAt, func(id string, at uint64) bool { return at <= admissions && !slices.Contains(ids, id) })
		return slices.AppendSeq(ids, maps.Keys(v.writers.admittedAt)), nil
	})
}

// updateWriters sets status.target.writers to what list returns for the version that is updated.
// publishing is held.
func (v *Volume) updateWriters(ctx context.Context, list func(*v1alpha1.Volume) ([]string, error)) error {
	var ids []string
	err := v.updateAsHolder(ctx, func(obj *v1alpha1.Volume) (err error) {
		if ids, err = list(obj); err != nil {
			return err
		}
		slices.Sort(ids)
		if ids = slices.Compact(ids); slices.Equal(ids, obj.Status.Target.Writers) {
			return errUnchanged
		}
		obj.Status.Target.Writers = ids
		return nil
	})
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.writers.add(ids)
	return nil
}

// writersDiffer includes the status, which an update without an answer may have changed.
func writersDiffer(a, b *v1alpha1.Volume) bool {
	return !slices.Equal(a.Spec.Writers, b.Spec.Writers) || !slices.Equal(a.Status.Target.Writers, b.Status.Target.Writers)
}
