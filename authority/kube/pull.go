package kube

import (
	"context"
	"errors"
	"fmt"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

var (
	errStandby    = errors.New("the volume is a standby, and may be half written; restore a point of its Replication instead")
	errNotStandby = errors.New("only a detached standby volume is overwritten with a point")
)

// lastPull is what the target remembers of pulls. Volume.mu guards it.
type lastPull struct {
	writing bool // no host is admitted
	// The result for one Snapshot, so that a status that could not be written costs no second pull.
	uid    types.UID
	result target.Pulled
}

// pullSnapshot serves a Snapshot with spec.pull. It has no time limit, and stops when the object
// is deleted. s can be an old version.
func (v *Volume) pullSnapshot(ctx context.Context, t target.Snapshotter, s *v1alpha1.Snapshot) error {
	puller, can := t.(target.Puller)
	if !can {
		return errors.New("this target cannot pull points")
	}
	if err := v.refreshSnapshot(ctx, s); err != nil || !wanted(s) {
		return err
	}
	pulling, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { // ends with pulling
		defer cancel()
		v.awaitUnwanted(pulling, s.DeepCopy())
	})
	pulled, failure := v.pull(pulling, puller, s)
	cancel()
	watching.Wait()
	if err := v.refreshSnapshot(ctx, s); err != nil || !wanted(s) {
		return err
	}
	(&taking{own: s}).conclude(pulled.Snapshot, failure)
	switch {
	case failure == nil:
		s.Status.PulledBytes = new(signed(pulled.Fetched))
	case errors.Is(failure, block.ErrMedium), errors.Is(failure, volume.ErrNoSnapshot):
		setReady(s, metav1.ConditionFalse, v1alpha1.ReasonPointUnreadable, failure.Error())
	}
	return errors.Join(failure, v.snapshots.updateSnapshot(ctx, s))
}

// refreshSnapshot reads the newest version into s. An object that is gone counts as deleted.
func (v *Volume) refreshSnapshot(ctx context.Context, s *v1alpha1.Snapshot) error {
	all, err := v.snapshots.listSnapshots(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + s.Name})
	if err != nil {
		return err
	}
	for i := range all.Items {
		if all.Items[i].UID == s.UID {
			*s = all.Items[i]
			return nil
		}
	}
	s.DeletionTimestamp = new(metav1.Now())
	return nil
}

// awaitUnwanted returns when the Snapshot is deleted, the volume is no standby any more, or ctx
// ends. While the API server is unavailable, it goes on waiting.
func (v *Volume) awaitUnwanted(ctx context.Context, s *v1alpha1.Snapshot) {
	for wanted(s) && sleep(ctx, 2*minBackoff) {
		_ = v.refreshSnapshot(ctx, s) // s stays as it is
		v.mu.Lock()
		standby := v.latest != nil && v.latest.Withheld() == v1alpha1.PhaseStandby
		v.mu.Unlock()
		if !standby {
			return
		}
	}
}

func (v *Volume) pull(ctx context.Context, t target.Puller, s *v1alpha1.Snapshot) (result target.Pulled, err error) {
	v.mu.Lock()
	last := v.lastPull
	if last.uid == s.UID {
		v.mu.Unlock()
		return last.result, nil
	}
	v.lastPull = lastPull{writing: true} // before the Volume is read: Admit does the two in the other order
	v.mu.Unlock()
	defer func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.lastPull = (lastPull{}); err == nil {
			v.lastPull = lastPull{uid: s.UID, result: result}
		}
	}()
	obj, err := v.read(ctx)
	if err != nil {
		return result, err
	}
	if obj.Withheld() != v1alpha1.PhaseStandby || obj.InUse() {
		return result, errNotStandby
	}
	if obj.Mixed() {
		return result, fmt.Errorf("%w; %s", errMixed, obj.MixedRemedy())
	}
	p := s.Spec.Pull
	//nolint:gosec // the schema has minimums
	return t.Pull(ctx, target.Pull{Name: string(s.UID), Address: p.Address, Point: history.Seq(p.Point), Size: uint64(p.Bytes), Base: p.Base, Since: history.Seq(p.Since)})
}

// checkNotFenced returns an error while a Replication keeps all hosts from the volume.
func (v *Volume) checkNotFenced(obj *v1alpha1.Volume) error {
	if obj.Fenced() {
		return fmt.Errorf("volume %s: %w: %s", obj.Name, ErrNotAdmitted, obj.WhyWithheld())
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.lastPull.writing {
		return fmt.Errorf("volume %s is being overwritten with a point of its Replication; try again", obj.Name)
	}
	return nil
}
