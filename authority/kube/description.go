package kube

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/description"
	"github.com/cask-storage/cask/pkg/volume"
)

// describeEvery is the least time between two descriptions. Each costs a transaction group.
const describeEvery = time.Second

// Describe gives keep the description of the volume, and each later one, until ctx ends. Run and
// Snapshots must be running.
func (v *Volume) Describe(ctx context.Context, keep func(volume.Description)) {
	var last []byte
	for ctx.Err() == nil {
		if err := v.listFirstSnapshots(ctx); err != nil {
			v.log.Warn("cannot list the Snapshots to describe the volume, trying again", "error", err)
			sleep(ctx, snapshotRetry)
			continue
		}
		if d := v.buildDescription(); !bytes.Equal(d.JSON, last) {
			last = d.JSON
			keep(d)
			sleep(ctx, describeEvery)
		}
		select {
		case <-ctx.Done():
		case <-v.redescribe:
		}
	}
}

// listFirstSnapshots does not wait for Snapshots, which begins when the target serves. Replicas
// need the description before that.
func (v *Volume) listFirstSnapshots(ctx context.Context) error {
	v.mu.Lock()
	listed := v.described != nil
	v.mu.Unlock()
	if listed {
		return nil
	}
	all, err := v.snapshots.listSnapshots(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelVolume + "=" + v.o.Volume})
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.described == nil {
		v.described = describeSnapshots(all.Items)
	}
	return nil
}

func describeSnapshots(all []v1alpha1.Snapshot) map[string]description.Snapshot {
	described := map[string]description.Snapshot{}
	for i := range all {
		if d, ok := description.SnapshotOf(&all[i]); ok {
			described[d.Name] = d
		}
	}
	return described
}

// buildDescription returns the zero value before the Volume has been read.
func (v *Volume) buildDescription() volume.Description {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.latest == nil {
		return volume.Description{}
	}
	d := description.Of(v.latest, slices.Collect(maps.Values(v.described)))
	return volume.Description{JSON: d.Encode(), Tag: description.Summary(v.latest)}
}

// noteSnapshots takes a new list of the volume's Snapshots in.
func (v *Volume) noteSnapshots(all []v1alpha1.Snapshot) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.described = describeSnapshots(all)
	v.describeSoon()
}

// noteSnapshot takes in what has happened since noteSnapshots.
func (v *Volume) noteSnapshot(e watch.Event) {
	s, ok := e.Object.(*v1alpha1.Snapshot)
	if !ok {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.described, s.Name)
	if d, ok := description.SnapshotOf(s); ok && e.Type != watch.Deleted {
		v.described[s.Name] = d
	}
	v.describeSoon()
}

func (v *Volume) describeSoon() {
	select {
	case v.redescribe <- struct{}{}:
	default:
	}
}
