package rescue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/rules/recovery"
)

const volumesAtOnce = 8

// carryOut goes on with the other volumes when one fails.
func (j *Job) carryOut(ctx context.Context, todo []*recovery.Volume) error {
	failures := make([]error, len(todo))
	var group errgroup.Group
	group.SetLimit(volumesAtOnce)
	for i, v := range todo {
		act := j.recoverVolume
		if v.Action == recovery.Revive {
			act = j.revive
		}
		group.Go(func() error { // ends with its requests; Wait waits
			if err := act(ctx, v); err != nil {
				failures[i] = fmt.Errorf("volume %s: %w", v.Name, err)
			}
			return nil
		})
	}
	if err := errors.Join(group.Wait(), errors.Join(failures...)); err != nil {
		return fmt.Errorf("%w\nRun the command again: it continues where it has stopped", err)
	}
	return j.awaitServing(ctx, todo)
}

func (j *Job) recoverVolume(ctx context.Context, plan *recovery.Volume) error {
	known, err := json.Marshal(plan.Known)
	if err != nil {
		return err
	}
	v := plan.Object.DeepCopy()
	if v.UID == "" {
		metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationReplicas, string(known))
		if err := j.Client.Create(ctx, v); err != nil {
			return err
		}
	}
	for _, s := range plan.Snapshots {
		if err := j.recoverSnapshot(ctx, s); err != nil {
			return fmt.Errorf("snapshot %s: %w", s.Name, err)
		}
	}
	if b := plan.Binding; b != nil {
		if err := j.createNamespace(ctx, b.Namespace); err != nil {
			return err
		}
		if err := claims.Bind(ctx, j.Client, v, *b); err != nil {
			return err
		}
	}
	var extents []string
	for _, r := range plan.Replicas {
		if r.Used {
			extents = append(extents, r.Extent)
		}
	}
	next := v.DeepCopy()
	if len(extents) > 0 { // else it only gets a claim
		// The choice begins with the object's UID, so it does not count for another one of this name.
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, v1alpha1.AnnotationReplicas, string(known))
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, v1alpha1.AnnotationAdopt, v.SearchKey()+":"+strings.Join(extents, ","))
	}
	if plan.Binding != nil { // an interrupted run may have had another name
		v.Spec.Claim = ""
	}
	return j.Client.Patch(ctx, next, client.MergeFrom(v))
}

func (j *Job) createNamespace(ctx context.Context, name string) error {
	return client.IgnoreAlreadyExists(j.Client.Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}))
}

func (j *Job) recoverSnapshot(ctx context.Context, s *recovery.Snapshot) error {
	if err := j.Client.Create(ctx, s.Object.DeepCopy()); client.IgnoreAlreadyExists(err) != nil {
		return err
	}
	namespace, name, named := strings.Cut(s.VolumeSnapshot, "/")
	if !named {
		return nil
	}
	if err := j.createNamespace(ctx, namespace); err != nil {
		return err
	}
	contentName := "recovered-" + s.Name
	snapshot := newSnapshotObject("VolumeSnapshot", name, map[string]any{"source": map[string]any{"volumeSnapshotContentName": contentName}})
	snapshot.SetNamespace(namespace)
	err := client.IgnoreAlreadyExists(j.Client.Create(ctx, snapshot))
	if meta.IsNoMatchError(err) {
		j.say("VolumeSnapshot %s is not created, because the cluster lacks that kind. The recovered snapshot has the handle %s.", s.VolumeSnapshot, s.Handle)
		return nil
	}
	if err == nil {
		err = j.Client.Get(ctx, client.ObjectKeyFromObject(snapshot), snapshot)
	}
	if err != nil {
		return err
	}
	if content, _, _ := unstructured.NestedString(snapshot.Object, "spec", "source", "volumeSnapshotContentName"); content != contentName {
		j.say("VolumeSnapshot %s exists, and is left as it is. The recovered snapshot has the handle %s.", s.VolumeSnapshot, s.Handle)
		return nil
	}
	spec := map[string]any{
		"driver": v1alpha1.DriverName, "deletionPolicy": "Retain", // the former policy is not known
		"source": map[string]any{"snapshotHandle": s.Handle}, "volumeSnapshotRef": map[string]any{"namespace": namespace, "name": name},
	}
	if s.VolumeMode != "" { // without it, a claim could have a node's kernel mount the snapshot of a block claim
		spec["sourceVolumeMode"] = string(s.VolumeMode)
	}
	return client.IgnoreAlreadyExists(j.Client.Create(ctx, newSnapshotObject("VolumeSnapshotContent", contentName, spec)))
}

func newSnapshotObject(kind, name string, spec map[string]any) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "snapshot.storage.k8s.io/v1", "kind": kind, "metadata": map[string]any{"name": name}, "spec": spec}}
}

func (j *Job) awaitServing(ctx context.Context, todo []*recovery.Volume) error {
	if j.Wait == 0 {
		return nil
	}
	j.say("The objects exist. Waiting until the volumes serve; they also start if you stop this command.")
	waiting := map[string]bool{}
	for _, v := range todo {
		waiting[v.Name] = true
	}
	err := wait.PollUntilContextTimeout(ctx, time.Second, j.Wait, true, func(ctx context.Context) (bool, error) {
		var all v1alpha1.VolumeList
		_ = j.Client.List(ctx, &all) // the next poll tries again
		for i := range all.Items {
			if v := &all.Items[i]; (members.Writes(v) || v.Status.Asleep()) && v.Status.Holder != v1alpha1.HolderRevived {
				delete(waiting, v.Name)
			}
		}
		return len(waiting) == 0, nil
	})
	if i := slices.IndexFunc(todo, func(v *recovery.Volume) bool { return waiting[v.Name] }); i >= 0 {
		return fmt.Errorf("not serving yet: %s; see kubectl cask explain %s: %w", count(len(waiting), "volume"), todo[i].Name, err)
	}
	return nil
}
