package volume

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
)

// finalizerDrain on a replica's pod keeps a drain waiting when the budget cannot. The
// eviction API deletes a pod that is pending or has ended without looking at budgets, but a
// drain ends only when the evicted pods are gone.
const finalizerDrain = "cask.storage/drain"

// guardPods puts finalizerDrain on the pods that need it, and removes it from all others.
func (p *pass) guardPods() {
	var held, needed []string
	if p.stays() {
		for _, d := range p.drains() {
			// A stopped Deployment waits for its pod, so the replica could never start again. The node's guard holds the drain.
			stopped := p.Deployments[resources.ReplicaName(p.Volume.Name, d.Replica)].DeletionTimestamp != nil
			if d.Step > letOneGo && !stopped {
				held = append(held, d.Replica)
			}
		}
		if p.want.Initialized {
			needed = members.Needed(p.withoutStopped())
		}
	}
	for i := range p.Pods {
		pod := &p.Pods[i]
		id, terminating := pod.Labels[v1alpha1.LabelReplica], pod.DeletionTimestamp != nil
		unprotected := slices.Contains(needed, id) && !podReady(pod) && !terminating
		guard := pod.Spec.NodeName != "" && (unprotected || slices.Contains(held, id))
		switch has := controllerutil.ContainsFinalizer(pod, finalizerDrain); {
		case guard && !has && !terminating:
			next := pod.DeepCopy()
			controllerutil.AddFinalizer(next, finalizerDrain)
			p.plan.Update = append(p.plan.Update, next)
		case has && !guard:
			next := pod.DeepCopy()
			controllerutil.RemoveFinalizer(next, finalizerDrain)
			p.plan.Update = append(p.plan.Update, next)
		}
	}
}

// releasePods removes finalizerDrain from the pods of a Volume that no longer exists.
func (r *Reconciler) releasePods(ctx context.Context, volume string) error {
	var pods corev1.PodList
	if err := r.Client.List(ctx, &pods, client.InNamespace(r.Settings.Namespace), client.MatchingFields{indexVolume: volume}); err != nil {
		return fmt.Errorf("volume %s: list pods: %w", volume, err)
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		if !controllerutil.RemoveFinalizer(pod, finalizerDrain) {
			continue
		}
		if err := r.Client.Update(ctx, pod); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("volume %s: remove the finalizer of pod %s: %w", volume, pod.Name, err)
		}
	}
	return nil
}
