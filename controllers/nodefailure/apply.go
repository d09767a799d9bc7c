package nodefailure

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func (r *Reconciler) apply(ctx context.Context, s *State, plan Plan) error {
	for _, w := range plan.Withdraw {
		if err := r.patchVolume(ctx, w.Volume, w.apply); err != nil {
			return fmt.Errorf("withdraw the attachment of volume %s: %w", w.Volume.Name, err)
		}
	}
	for _, c := range plan.Hosts {
		if err := r.patchVolume(ctx, c.Volume, c.apply); err != nil {
			return fmt.Errorf("change the node's entry in volume %s: %w", c.Volume.Name, err)
		}
	}
	for _, step := range []struct {
		due bool
		do  func(context.Context, *State, Plan) error
	}{
		{plan.Untaint, r.untaint}, {len(plan.Detach) > 0, r.clearVolumesInUse}, {len(plan.Delete) > 0, r.deletePods},
		{plan.Recall, r.announceRemovedNode}, {len(plan.Reattach) > 0, r.deleteRecords},
	} {
		if !step.due {
			continue
		}
		if err := step.do(ctx, s, plan); err != nil {
			return err
		}
	}
	for _, v := range plan.Restore {
		if err := r.patchVolume(ctx, v, restoreAttachment); err != nil {
			return fmt.Errorf("restore the attachment of volume %s: %w", v.Name, err)
		}
	}
	for _, v := range plan.Forget {
		if err := r.patchVolume(ctx, v, forgetAttachment); err != nil {
			return fmt.Errorf("forget the attachment of volume %s: %w", v.Name, err)
		}
	}
	r.recordEvents(s, plan)
	return nil
}

// deletePods force-deletes the planned pods, unless they have changed. It first marks them as
// Failed, as the pod garbage collector does: a Job may wait for that, and a pod with a finalizer
// then holds no volume.
func (r *Reconciler) deletePods(ctx context.Context, _ *State, plan Plan) error {
	for i := range plan.Delete {
		p := &plan.Delete[i]
		failed := p.DeepCopy()
		failed.Status.Phase = corev1.PodFailed
		failed.Status.Conditions = append(slices.DeleteFunc(failed.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget }),
			corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: "DeletionByCask",
				Message: "the node is not ready, and anything that this pod still writes there is rejected", LastTransitionTime: metav1.Now()})
		err := r.Client.Status().Patch(ctx, failed, client.MergeFromWithOptions(p, client.MergeFromWithOptimisticLock{}))
		if err == nil {
			err = r.Client.Delete(ctx, p, client.GracePeriodSeconds(0), client.Preconditions{UID: &p.UID})
		}
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete pod %s/%s: %w", p.Namespace, p.Name, err)
		}
	}
	return nil
}

// deleteRecords deletes the VolumeAttachments of revoked entries. It reads each Volume again,
// because the VolumeAttachment was read later, and may belong to a new entry.
func (r *Reconciler) deleteRecords(ctx context.Context, s *State, plan Plan) error {
	for _, a := range plan.Reattach {
		v := &v1alpha1.Volume{}
		err := r.API.Get(ctx, client.ObjectKeyFromObject(a.Volume), v)
		if entry := s.entryOf(v); err == nil && entry != nil && entry.Fence == v1alpha1.FenceRevoked {
			err = r.Client.Delete(ctx, a.Record, client.Preconditions{UID: &a.Record.UID})
		}
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete VolumeAttachment %s of volume %s: %w", a.Record.Name, a.Volume.Name, err)
		}
	}
	return nil
}

// clearVolumesInUse removes volumes from status.volumesInUse of the Node. The attach/detach
// controller reads that list (processVolumesInUse, verifyVolumeIsSafeToDetach).
func (r *Reconciler) clearVolumesInUse(ctx context.Context, s *State, plan Plan) error {
	next := s.Node.DeepCopy()
	next.Status.VolumesInUse = slices.DeleteFunc(next.Status.VolumesInUse, func(v corev1.UniqueVolumeName) bool { return slices.Contains(plan.Detach, v) })
	err := r.Client.Status().Patch(ctx, next, client.MergeFromWithOptions(s.Node, client.MergeFromWithOptimisticLock{}))
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("mark the volumes of node %s as no longer in use: %w", s.Node.Name, err)
	}
	return nil
}

// announceRemovedNode creates a Node with no volumes in use and deletes it again. The
// attach/detach controller reads that list when a Node is added and when it is deleted (nodeAdd,
// nodeDelete). The Node has no capacity, so no pod is scheduled there. If a kubelet registers in
// between, the Node has another resourceVersion and is not deleted.
func (r *Reconciler) announceRemovedNode(ctx context.Context, s *State, _ Plan) error {
	r.memory.recordRecall(s.Node.Name, s.Now)
	n := s.Node
	if n.UID == "" {
		n = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.Name, Annotations: map[string]string{
			annotationRecall: "exists only briefly, so that Kubernetes detaches the volumes of the node that was removed"}}}
		if err := r.Client.Create(ctx, n); err != nil {
			return fmt.Errorf("tell Kubernetes that removed node %s has nothing mounted: %w", s.Node.Name, err)
		}
	}
	err := r.Client.Delete(ctx, n, client.Preconditions{UID: &n.UID, ResourceVersion: &n.ResourceVersion})
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete Node %s, which should exist only briefly: %w", n.Name, err)
	}
	return nil
}

// patchVolume edits a Volume. It fails with a conflict if the Volume has changed since it was
// read. It updates v, so that one pass can edit a share twice.
func (r *Reconciler) patchVolume(ctx context.Context, v *v1alpha1.Volume, edit func(*v1alpha1.Volume) error) error {
	next := v.DeepCopy()
	if err := edit(next); err != nil {
		return err
	}
	if err := r.Client.Patch(ctx, next, client.MergeFromWithOptions(v, client.MergeFromWithOptimisticLock{})); err != nil {
		return client.IgnoreNotFound(err)
	}
	*v = *next
	return nil
}

func (w Withdrawal) apply(v *v1alpha1.Volume) error {
	text, err := json.Marshal(w.Kept)
	if err != nil {
		return err
	}
	if v.Annotations == nil {
		v.Annotations = map[string]string{}
	}
	v.Annotations[v1alpha1.AnnotationFenced] = string(text)
	v.Spec.Attachment = nil
	return nil
}

func restoreAttachment(v *v1alpha1.Volume) error {
	kept, ok := Kept(v)
	if !ok {
		return fmt.Errorf("annotation %s of volume %s cannot be read", v1alpha1.AnnotationFenced, v.Name)
	}
	v.Spec.Attachment = &kept.VolumeAttachment
	return forgetAttachment(v)
}

func forgetAttachment(v *v1alpha1.Volume) error {
	delete(v.Annotations, v1alpha1.AnnotationFenced)
	return nil
}

// untaint takes off the out-of-service taint that an older release put on.
func (r *Reconciler) untaint(ctx context.Context, s *State, _ Plan) error {
	next := s.Node.DeepCopy()
	next.Spec.Taints = slices.DeleteFunc(next.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService })
	delete(next.Annotations, v1alpha1.AnnotationTainted)
	if err := r.Client.Patch(ctx, next, client.MergeFromWithOptions(s.Node, client.MergeFromWithOptimisticLock{})); err != nil {
		return fmt.Errorf("remove the out-of-service taint of node %s: %w", s.Node.Name, err)
	}
	return nil
}
