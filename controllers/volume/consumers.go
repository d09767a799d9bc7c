package volume

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/pv"
)

// consumers looks for copies and pods that want the volume while no node has it. A drain
// moves the application, too: in between the volume is detached, and no time is
// worse for stopping its replicas.
func (g gatherer) consumers(ctx context.Context, s *Snapshot) error {
	if s.Volume.Spec.Attachment != nil || !s.drained() {
		return nil
	}
	var all v1alpha1.VolumeList
	if err := g.cache.List(ctx, &all); err != nil {
		return err
	}
	s.Consumed = slices.ContainsFunc(all.Items, func(v v1alpha1.Volume) bool {
		return v.Copying() && v.InUse() && v.Status.Source != nil && v.Status.Source.Volume == s.Volume.Name
	})
	namespace, claim, ok := strings.Cut(s.Volume.Spec.Claim, "/")
	if !ok || s.Consumed {
		return nil
	}
	var pods corev1.PodList
	// Version 0 is what the API server has in memory: recent enough, and cheap.
	err := g.api.List(ctx, &pods, &client.ListOptions{Namespace: namespace, Raw: &metav1.ListOptions{ResourceVersion: "0"}})
	s.Consumed = slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool { return consumes(&p, claim) })
	return err
}

// drained reports whether a node with a replica is being emptied.
func (s *Snapshot) drained() bool {
	p := &pass{Snapshot: s}
	for _, r := range s.Volume.Status.Replicas {
		if n := p.node(r.Node); n != nil && beingEmptied(n) {
			return true
		}
	}
	return false
}

// consumes reports whether a pod that has not ended names the claim, or has it made.
func consumes(p *corev1.Pod, claim string) bool {
	if p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed {
		return false
	}
	return slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return pv.ClaimOf(p, v) == claim })
}
