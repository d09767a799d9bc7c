package rescue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/recovery"
)

var errChanged = errors.New("its replicas or nodes have changed since the plan was made, so it was not revived")

// revive replaces the replication record, and restarts the target, which reads it only once.
func (j *Job) revive(ctx context.Context, plan *recovery.Volume) error {
	if plan.Loss != "" {
		if err := retry.RetryOnConflict(retry.DefaultBackoff, func() error { return j.replaceRecord(ctx, plan) }); err != nil {
			return err
		}
	}
	var targets corev1.PodList
	err := j.Client.List(ctx, &targets, client.InNamespace(j.System), client.MatchingLabels{v1alpha1.LabelVolume: plan.Name, v1alpha1.LabelRole: v1alpha1.RoleTarget})
	for i := range targets.Items {
		err = errors.Join(err, client.IgnoreNotFound(j.Client.Delete(ctx, &targets.Items[i])))
	}
	return err
}

// replaceRecord plans again, because a replica may have returned while the person was reading. The
// update then fails if the Volume has changed once more.
func (j *Job) replaceRecord(ctx context.Context, agreed *recovery.Volume) error {
	state, err := gather(ctx, j.Client)
	if err != nil {
		return err
	}
	plan, err := recovery.Decide(state, recovery.Options{Only: []string{agreed.Name}, Without: j.Without, AcceptLoss: true})
	if err != nil {
		return err
	}
	if len(plan.Volumes) != 1 {
		return errChanged
	}
	now := plan.Volumes[0]
	if now.Action != recovery.Revive || now.Loss != agreed.Loss || !slices.Equal(now.Object.Status.Voters, agreed.Object.Status.Voters) {
		return errChanged
	}
	for i := range state.Snapshots {
		if s := &state.Snapshots[i]; s.Spec.Volume == agreed.Name {
			if err := j.doubtSnapshot(ctx, s); err != nil {
				return fmt.Errorf("snapshot %s: %w", s.Name, err)
			}
		}
	}
	return j.Client.Status().Update(ctx, now.Object)
}

// doubtSnapshot lets the next target look a snapshot up again. The remaining replicas may lack it, and
// a later snapshot can then get its Seq.
func (j *Job) doubtSnapshot(ctx context.Context, s *v1alpha1.Snapshot) error {
	if !s.Taken() || s.DeletionTimestamp != nil {
		return nil
	}
	metav1.SetMetaDataAnnotation(&s.ObjectMeta, v1alpha1.AnnotationHandle, s.Handle()) // without it, it would be taken again
	if at := s.Status.TakenAt; at != nil {
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, v1alpha1.AnnotationTakenAt, at.UTC().Format(metav1.RFC3339Micro))
	}
	if err := j.Client.Update(ctx, s); err != nil {
		return err
	}
	s.Status.Seq = 0
	meta.SetStatusCondition(&s.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: "ContentUnknown",
		Message: "the volume is revived; wait until its target has found the snapshot", ObservedGeneration: s.Generation})
	return j.Client.Status().Update(ctx, s)
}
